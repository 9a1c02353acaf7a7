package document

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
)

// verifier checks a spread document in one pass and in constant memory. It adds a hash for each
// reference and subtracts one for each page, so the sum is zero if they match one to one. It
// compares the index entries with the members of indexed objects in the same way.
type verifier struct {
	seed         maphash.Seed
	nextPage     uint64
	subs         uint64 // the sub-keys that have yet to be seen
	pages, names uint64
}

// pageSummary holds the properties of a page that a reference to it also records.
type pageSummary struct {
	number   uint64
	count    int
	kind     json.Kind
	treeLeaf bool
}

func verify(rec engine.Record) (engine.Verifier, error) {
	nextPage, value := splitMeta(&rec)
	if rec.ID == 0 {
		return nil, json.Validate(value, nil)
	}
	v := &verifier{seed: maphash.MakeSeed(), nextPage: nextPage, subs: rec.Count}
	return v, json.Validate(value, v.addReference)
}

func (v *verifier) addReference(to json.Value, _ int) error {
	v.pages += maphash.Comparable(v.seed, pageSummary{number: to.Page(), count: to.Len(), kind: to.Kind()})
	return nil
}

func (v *verifier) Sub(sub, value []byte) error {
	v.subs--
	switch {
	case len(sub) >= prefixLen && sub[0] == indexPrefix && len(value) == ordinalLen:
		v.names += maphash.Bytes(v.seed, sub[prefixLen:])
		return nil
	case len(sub) != prefixLen || sub[0] != pagePrefix:
		return fmt.Errorf("JSON document has the invalid sub-key %.32q", sub)
	}
	number := binary.BigEndian.Uint64(sub[1:])
	p := decodePage(number, value, nil)
	if p == nil || number >= v.nextPage {
		return fmt.Errorf("JSON page %d is malformed or was never allocated", number)
	}
	v.pages -= maphash.Comparable(v.seed, pageSummary{number, p.count, p.kind, p.level == treeLeaf})
	if p.inner() {
		return v.innerPage(p)
	}
	if err := json.Validate(value[1:], v.addReference); err != nil {
		return fmt.Errorf("JSON page %d: %w", number, err)
	}
	if p.level == treeLeaf && p.kind == json.Object {
		for c := p.leaf.Cursor(0); c.Next(); {
			v.names -= maphash.Bytes(v.seed, indexKey(0, c.Name)[prefixLen:])
		}
	}
	return nil
}

func (v *verifier) innerPage(p *page) error {
	for i, c := range p.children {
		v.pages += maphash.Comparable(v.seed, pageSummary{c.page, c.count, p.kind, p.level-1 == treeLeaf})
		if p.kind == json.Object && i > 0 && c.ordinal <= p.children[i-1].ordinal {
			return fmt.Errorf("the ordinals in JSON page %d do not ascend", p.number)
		}
	}
	return nil
}

func (v *verifier) End() error {
	switch {
	case v.subs != 0:
		return fmt.Errorf("JSON document's header is off by %d sub-keys", int64(v.subs))
	case v.pages != 0:
		return errors.New("JSON document's pages do not match its references")
	case v.names != 0:
		return errors.New("JSON document's member index does not match its objects")
	}
	return nil
}
