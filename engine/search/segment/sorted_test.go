package segment

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/schema"
)

var sortedSchema = &schema.Schema{On: schema.OnJSON, Fields: []schema.Field{
	{Type: schema.Text, Sortable: true}, {Type: schema.Numeric}, {Type: schema.Numeric, Sortable: true, NoIndex: true},
}}

// sortableMemory returns documents whose ties range from none to several blocks.
func sortableMemory(r *rand.Rand, prefix string, n int) Part {
	m := NewMemory(sortedSchema)
	for i := range n {
		d := &schema.Document{Key: fmt.Appendf(nil, "%d%s", i, prefix), Fields: make([]schema.Values, 3)}
		text, number := "tie", 7.0
		if r.IntN(2) == 0 {
			start := []string{"", "tie", "\x00", "\xff", strings.Repeat("\xff", MaxSortedBytes-1)}[r.IntN(5)]
			text = start + []string{"", "\x00", "\x00\x00", "\x01", fmt.Sprint(r.IntN(500))}[r.IntN(5)]
			number = cmp.Or(randomNumber(r), 0) // analysis replaces -0
		}
		if r.IntN(10) > 0 {
			d.Fields[0].Sort, d.Fields[2].Sort = expr.StringValue(text), expr.NumberValue(number)
			d.Fields[1] = schema.Values{Sort: expr.NumberValue(number), Numbers: []float64{number}}
		}
		m.Add(d, 0)
	}
	return Part{Reader: m.Snapshot()}
}

func buildSorted(db *DB, id uint64, parts ...Part) *Disk {
	noError(db.Commit(Commit{Add: []*Built{must(db.Build(id, sortedSchema, parts, 0, nil))}}))
	return must(db.Open(id, sortedSchema))
}

// rewritten commits a copy of d in which edit has replaced the values. Nil omits a key.
func rewritten(d *Disk, id uint64, edit func(kind byte, value []byte) []byte) *Disk {
	w := &tableWriter{db: d.db}
	start, end := segmentSpan(d.id)
	noError(d.db.scan(start, end, func(key, value []byte) bool {
		if value = edit(key[9], bytes.Clone(value)); value != nil {
			w.set(append(segmentKey(nil, id, key[9]), key[10:]...), value)
		}
		return true
	}))
	noError(w.finish())
	noError(d.db.Commit(Commit{Add: []*Built{{ID: id, db: d.db, paths: w.paths}}}))
	return must(d.db.Open(id, d.schema))
}

func asLayout1(kind byte, value []byte) []byte {
	switch kind {
	case sortedKind, traitsKind:
		return nil
	case headerKind:
		value[0] = 1
	}
	return value
}

// checkSorted compares a cursor with the field's column.
func checkSorted(t *testing.T, d *Disk, field int, descending bool, start float64) {
	t.Helper()
	type entry struct {
		value expr.Value
		doc   uint32
	}
	sign := map[bool]int{false: 1, true: -1}[descending]
	c, columns := new(Seeker).Sorted(d, field, descending, start), d.Columns()
	var want []entry
	for doc := range d.Docs() {
		v := must(columns.Sort(field, doc))
		v.Str = v.Str[:min(len(v.Str), MaxSortedBytes)]
		if v.Kind != expr.Null && (field != 1 || c.Repeats() || sign*cmp.Compare(v.Num, start) >= 0) {
			want = append(want, entry{v, doc})
		}
	}
	slices.SortStableFunc(want, func(a, b entry) int { return sign * expr.Compare(a.value, b.value) })
	for i, e := range want {
		if doc, ok := c.Next(); !ok || doc != e.doc || expr.Compare(c.Value(), e.value) != 0 {
			t.Fatalf("field %d, descending %t from %v: entry %d is %d (%t, %v), want %v", field, descending, start, i, doc, ok, c.Err(), e)
		}
	}
	if _, ok := c.Next(); ok || c.Err() != nil {
		t.Fatalf("field %d: more than %d entries, or the error %v", field, len(want), c.Err())
	}
}

func TestSortCursor(t *testing.T) {
	t.Parallel()
	r, db := newRand(t), openDB(t, vfs.NewMem())
	flushed, empty := buildSorted(db, 1, sortableMemory(r, "a", 3000)), buildSorted(db, 2, sortableMemory(r, "b", 0))
	old := rewritten(buildSorted(db, 3, sortableMemory(r, "c", 2000)), 4, asLayout1)
	if s := new(Seeker); s.Sorted(old, 0, false, 0) != nil || !s.Sorted(old, 1, false, 0).Repeats() || s.Sorted(flushed, 1, false, 0).Repeats() {
		t.Error("only a segment of layout 2 has sorted lists and traits")
	}
	checkSorted(t, old, 1, true, 0)
	live := roaring.New()
	live.AddRange(500, 2900)
	merged := buildSorted(db, 5, Part{flushed, live}, Part{Reader: old}, Part{Reader: empty}, sortableMemory(r, "d", 50))
	for _, d := range []*Disk{flushed, empty, merged} {
		for field := range sortedSchema.Fields {
			checkSorted(t, d, field, false, math.Inf(-1))
			checkSorted(t, d, field, true, math.Inf(1))
		}
		for _, start := range []float64{7, 6.5, randomNumber(r), randomNumber(r)} {
			checkSorted(t, d, 1, false, start)
			checkSorted(t, d, 1, true, start)
		}
	}
}

func TestCorruptSortedList(t *testing.T) {
	t.Parallel()
	r, db := newRand(t), openDB(t, vfs.NewMem())
	intact := buildSorted(db, 0, sortableMemory(r, "", 600))
	for round := range 6 {
		d := rewritten(intact, uint64(1+round), func(kind byte, value []byte) []byte {
			if kind == sortedKind && round == 0 {
				return value[:len(value)-1]
			} else if kind == sortedKind {
				value[r.IntN(min(len(value), 1<<(3*round)))] = byte(r.Uint32())
			}
			return value
		})
		for _, descending := range []bool{false, true} {
			c := new(Seeker).Sorted(d, 0, descending, 0)
			for _, ok := c.Next(); ok; _, ok = c.Next() {
				c.Value()
			}
			if err := c.Err(); !errors.Is(err, ErrCorrupt) && (err != nil || round == 0) {
				t.Errorf("round %d: %v", round, err)
			}
		}
	}
}
