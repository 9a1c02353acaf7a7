package aggregate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine/search/expr"
)

// groupStep is GROUPBY with its reducers.
//
// Its partial result is a sorted run of records, each of bounded size, so that even one group may
// exceed the memory limit. A group has one summary record, and one record for each distinct element
// that a reducer such as COUNT_DISTINCT or QUANTILE has seen:
//
//	key     part    payload
//	values  0       the states of all reducers
//	values  1 + i   an element of reducer i, and its number of occurrences
//
// Records that differ only in their states or occurrences are folded when runs are merged.
type groupStep struct {
	by       []string
	reducers []*reducer
}

// The columns of a record.
const (
	recordKey = iota
	recordPart
	recordElement // null in a summary
	recordPayload
	recordColumns
)

// maxExpansion limits the groups that one row joins through lists in its key.
const maxExpansion = 1 << 16

func (g *groupStep) ordering() ordering {
	return ordering{
		compare: func(a, b expr.Row) int {
			if c := expr.Compare(a[recordKey].Value, b[recordKey].Value); c != 0 {
				return c
			}
			return cmp.Or(cmp.Compare(a[recordPart].Value.Num, b[recordPart].Value.Num),
				expr.Compare(a[recordElement].Value, b[recordElement].Value))
		},
		fold: func(into, from expr.Row) {
			dst, src := &into[recordPayload].Value, from[recordPayload].Value
			dst.Num += src.Num
			if into[recordPart].Value.Num == 0 {
				g.foldStates(dst.List, src.List)
			}
		},
		valid: func(r expr.Row) bool {
			if len(r) != recordColumns || len(r[recordKey].Value.List) != len(g.by) {
				return false
			}
			part, states := r[recordPart].Value.Num, r[recordPayload].Value.List
			return part >= 1 && part <= float64(len(g.reducers)) ||
				part == 0 && len(states) == len(g.reducers) && !slices.ContainsFunc(states, malformedState)
		},
	}
}

func (g *groupStep) foldStates(into, from []expr.Value) {
	for i, r := range g.reducers {
		s := decodeState(into[i])
		r.merge(&s, decodeState(from[i]))
		into[i] = s.encode()
	}
}

func (g *groupStep) run(in Source, r *run) Source {
	return g.combine([]Source{g.partial(in, r)}, r)
}

func (g *groupStep) partial(in Source, r *run) Source {
	return g.partialCounted(in, nil, r)
}

// partialCounted is like partial. If count is not nil, it returns the number of rows for which the
// latest one stands.
func (g *groupStep) partialCounted(in Source, count func() int, r *run) Source {
	t := &groupTable{step: g, count: count, spill: r.newSpill(g.ordering(), math.MaxInt)}
	t.reset()
	release := func() error { return errors.Join(t.close(), in.Close()) }
	return deferred(release, func(ctx context.Context) (Source, error) {
		if err := each(ctx, in, func(row expr.Row) error { return t.addRow(ctx, row) }); err != nil {
			return nil, err
		}
		return t.finish(ctx, t.drain())
	})
}

// groupTable accumulates records in memory, and spills them all when it is full.
type groupTable struct {
	step  *groupStep
	count func() int
	spill
	groups   map[string]*group
	elements map[string]expr.Row // records by encoded key, part and element
	bytes    int
	key      []expr.Value
	scratch  []byte
}

type group struct {
	key    expr.Value
	states []state
}

// The estimated memory of a record with its entry in a map, and of an encoded state.
const (
	recordBytes = 400
	stateBytes  = 280
)

func (t *groupTable) addRow(ctx context.Context, row expr.Row) error {
	t.key = t.key[:0]
	combinations := 1
	for _, name := range t.step.by {
		v, _ := row[1:].Get(name)
		t.key = append(t.key, v)
		if combinations *= max(1, len(v.List)); combinations > maxExpansion {
			return fmt.Errorf("ERR GROUPBY expands one row into more than %d groups", maxExpansion)
		}
	}
	if err := t.step.checkRetained(row, t.env.RowBytes); err != nil {
		return err
	}
	return t.expand(ctx, row, 0)
}

// checkRetained limits each reducer that retains values to an equal share of rowBytes, because the
// summary of a group must fit in one record, which spilling cannot split.
func (g *groupStep) checkRetained(row expr.Row, rowBytes int) error {
	for _, r := range g.reducers {
		if r.kind != reduceDistinct && r.kind != reduceList && r.kind != reduceFirst && r.kind != reduceSample {
			continue
		}
		v, _ := row[1:].Get(r.property)
		rank, _ := row[1:].Get(r.by.name)
		if v.Bytes()+rank.Bytes()+row[0].Value.Bytes() > rowBytes/len(g.reducers)/max(1, r.size) {
			return fmt.Errorf("ERR REDUCE could make a row larger than %d bytes", rowBytes)
		}
	}
	return nil
}

// expand adds the row to one group for each combination of items from the lists in t.key[from:].
func (t *groupTable) expand(ctx context.Context, row expr.Row, from int) error {
	for i := from; i < len(t.key); i++ {
		list := t.key[i]
		if list.Kind != expr.List {
			continue
		}
		for _, item := range itemsOrNull(list) {
			t.key[i] = item
			if err := errors.Join(ctx.Err(), t.expand(ctx, row, i+1)); err != nil {
				return err
			}
		}
		t.key[i] = list
		return nil
	}
	return t.add(ctx, row)
}

func (t *groupTable) spillIfFull(ctx context.Context) error {
	if t.fits(t.bytes) {
		return nil
	}
	return t.write(ctx, fromRows(t.drain()))
}

func itemsOrNull(list expr.Value) []expr.Value {
	if len(list.List) == 0 {
		return []expr.Value{{}}
	}
	return list.List
}

func (t *groupTable) add(ctx context.Context, row expr.Row) error {
	t.scratch = appendValue(t.scratch[:0], expr.ListValue(t.key))
	g := t.groups[string(t.scratch)]
	if g == nil {
		g = &group{expr.ListValue(slices.Clone(t.key)), make([]state, len(t.step.reducers))}
		t.groups[string(t.scratch)] = g
		t.bytes += recordBytes + len(t.scratch) + g.key.Bytes() + len(g.states)*stateBytes
	}
	count := 1
	if t.count != nil {
		count = t.count()
	}
	for i, r := range t.step.reducers {
		v, _ := row[1:].Get(r.property)
		t.bytes += r.merge(&g.states[i], r.observeAll(row, v, count))
	}
	// Each element record repeats the group key, so the elements of one row may exceed the memory
	// limit. A spill removes g from the table, so the states must be updated first.
	for i, r := range t.step.reducers {
		v, _ := row[1:].Get(r.property)
		for _, element := range r.elements(v) {
			t.addElement(g, i+1, element)
			if err := t.spillIfFull(ctx); err != nil {
				return err
			}
		}
	}
	return t.spillIfFull(ctx)
}

// addElement requires that t.scratch holds the encoded key of g.
func (t *groupTable) addElement(g *group, part int, element expr.Value) {
	keyLength := len(t.scratch)
	t.scratch = appendValue(append(t.scratch, byte(part>>8), byte(part)), element)
	if r := t.elements[string(t.scratch)]; r != nil {
		r[recordPayload].Value.Num++
	} else {
		t.elements[string(t.scratch)] = record(g.key, part, element, expr.NumberValue(1))
		t.bytes += recordBytes + len(t.scratch) + element.Bytes()
	}
	t.scratch = t.scratch[:keyLength]
}

func record(key expr.Value, part int, element, payload expr.Value) expr.Row {
	return expr.Row{{Value: key}, {Value: expr.NumberValue(float64(part))}, {Value: element}, {Value: payload}}
}

func (t *groupTable) reset() {
	t.groups, t.elements, t.bytes = map[string]*group{}, map[string]expr.Row{}, 0
}

// drain empties the table, and returns its records in order.
func (t *groupTable) drain() []expr.Row {
	records := make([]expr.Row, 0, len(t.groups)+len(t.elements))
	for _, g := range t.groups {
		states := make([]expr.Value, len(g.states))
		for i, s := range g.states {
			states[i] = s.encode()
		}
		records = append(records, record(g.key, 0, expr.Value{}, expr.ListValue(states)))
	}
	for _, r := range t.elements {
		records = append(records, r)
	}
	t.reset()
	slices.SortFunc(records, t.compare)
	return records
}

// combine returns one row for each group, in order of key.
func (g *groupStep) combine(shards []Source, r *run) Source {
	records := merge(shards, g.ordering())
	var current *groupResult
	return renumber(stream{close: records.Close, next: func(ctx context.Context) (expr.Row, bool, error) {
		for {
			rec, ok, err := records.Next(ctx)
			if err != nil {
				return nil, false, err
			}
			previous := current
			switch {
			case !ok:
				current = nil
			case rec[recordPart].Value.Num == 0:
				current = g.newResult(rec)
			case current == nil:
				return nil, false, errMalformed
			default:
				if err := current.add(rec, max(r.env.Memory, minListBytes)); err != nil {
					return nil, false, err
				}
				continue
			}
			if previous != nil {
				return previous.row(), true, nil
			}
			if !ok {
				return nil, false, nil
			}
		}
	}})
}

// minListBytes is the size that the lists of one group may always reach, even if the memory limit
// is lower.
const minListBytes = 1 << 20

// groupResult is a group whose element records are being read.
type groupResult struct {
	step      *groupStep
	key       []expr.Value
	states    []state
	listBytes int
}

func (g *groupStep) newResult(summary expr.Row) *groupResult {
	res := &groupResult{step: g, key: summary[recordKey].Value.List}
	for _, v := range summary[recordPayload].Value.List {
		res.states = append(res.states, decodeState(v))
	}
	return res
}

func (res *groupResult) add(rec expr.Row, limit int) error {
	i := int(rec[recordPart].Value.Num) - 1
	r := res.step.reducers[i]
	res.listBytes += r.collect(&res.states[i], rec[recordElement].Value, rec[recordPayload].Value.Num)
	if res.listBytes > limit {
		return fmt.Errorf("ERR the TOLIST results of one group exceed %d bytes; see search-memory", limit)
	}
	return nil
}

func (res *groupResult) row() expr.Row {
	row := make(expr.Row, 1, 2+len(res.key)+len(res.states))
	for i, name := range res.step.by {
		row = append(row, expr.Column{Name: name, Value: res.key[i]})
	}
	for i, r := range res.step.reducers {
		row = append(row, expr.Column{Name: r.as, Value: r.result(res.states[i])})
	}
	return row
}
