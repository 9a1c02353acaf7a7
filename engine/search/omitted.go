package search

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
)

// omittedWarning accompanies a result that Query.AllowPartial has permitted.
const omittedWarning = "Some keys could not be indexed; the results are partial"

// checkOmitted fails if the index lacks a valid key that the query could match. The keys in handled
// have expired, or are evaluated directly.
func (x *run) checkOmitted(handled [][]byte) error {
	for _, o := range x.view.Omitted {
		var err error
		switch {
		case x.q.Slots != nil && !x.q.Slots.Has(o.Slot):
		case o.Key == nil:
			err = x.omit(fmt.Sprintf("slot %d", o.Slot), o.Reason, "repair the node")
		case !containsName(handled, o.Key):
			err = x.omitKey(o.Key, o.Reason)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// omitKey returns an error unless the query may disregard a key that cannot be indexed.
func (x *run) omitKey(name []byte, reason error) error {
	if len(x.q.InKeys) > 0 && !containsName(x.q.InKeys, name) {
		return nil
	}
	remedy := "shrink, rewrite or delete the key, or restart with more total-memory"
	if errors.Is(reason, schema.ErrShapeLimit) {
		if !x.usesShapes {
			return nil
		}
		remedy = "simplify the shape or delete the key"
	}
	return x.omit(fmt.Sprintf("key %.256q", name), reason, remedy)
}

// omitTruncated returns an error unless the query may disregard a truncated word or tag.
func (x *run) omitTruncated(field int, term string) error {
	f := &x.schema.Fields[field]
	return x.omit(fmt.Sprintf("the end of the term %.32q... in the field %.128q", term, f.Name),
		fmt.Errorf("it has %d bytes or more", f.MaxTermBytes()), "shorten the term, or search by prefix")
}

func hasShapeCondition(q *query.Query) (found bool) {
	query.Walk(q.Root, func(n query.Node) bool {
		_, isShape := n.(*query.Shape)
		found = found || isShape
		return !found
	})
	return found
}

func (x *run) omit(what string, reason error, remedy string) error {
	if x.q.AllowPartial {
		x.partial = true
		return nil
	}
	// The reason is not wrapped, because its sentinels mean something else to the callers.
	return fmt.Errorf("ERR the result would be incomplete, because %s cannot be indexed (%v): %s; "+
		"set search-partial-results to search without it", what, reason, remedy)
}

func (x *run) warnings() []string {
	if x.partial {
		return []string{omittedWarning}
	}
	return nil
}

func containsName(names [][]byte, name []byte) bool {
	return slices.ContainsFunc(names, func(other []byte) bool { return bytes.Equal(other, name) })
}
