package document

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
)

// tinyLimits make small documents split and merge pages on several levels.
var tinyLimits = limits{inline: 128, page: 64, child: 24, root: 16, fanout: 4}

// fixture is a store with one document.
type fixture struct {
	*engine.Store
	t      testing.TB
	fs     *vfs.MemFS
	key    engine.Key
	limits *limits
}

func newFixture(t testing.TB, l *limits) *fixture {
	fs := vfs.NewMem()
	s, err := engine.Open("data", engine.Options{
		FS: fs, CacheBytes: 4 << 20, MemTableBytes: 4 << 20, FreeSpaceReserve: 1, Verify: types.Verify,
	})
	must(t, err)
	f := &fixture{Store: s, t: t, fs: fs, key: s.Key("doc"), limits: l}
	t.Cleanup(func() { must(t, s.Close()) })
	return f
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func parse(t testing.TB, text string) json.Value {
	t.Helper()
	v, err := json.Parse([]byte(text))
	must(t, err)
	return v
}

// at returns the location with these names and indexes.
func at(steps ...any) (l json.Location) {
	for _, s := range steps {
		if name, ok := s.(string); ok {
			l = append(l, json.Step{Name: []byte(name)})
		} else {
			l = append(l, json.Step{Index: s.(int)})
		}
	}
	return l
}

// repeated returns n items that are separated by commas. format receives the index of each.
func repeated(format string, n int) string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(items, ",")
}

// update runs fn and saves its edits, and returns the size of the transaction.
func (f *fixture) update(fn func(d *Document) error) (writes, bytes int) {
	f.t.Helper()
	must(f.t, f.Update(func(t *engine.Txn) error {
		t.WriteInParts(16 * f.limits.page)
		d, err := Open(t, f.key)
		if err != nil {
			return err
		}
		d.limits = f.limits
		err = fn(d)
		_, read := t.Size()
		err = cmp.Or(err, d.Save())
		writes, bytes = t.Size()
		bytes -= read
		return err
	}, f.key))
	return writes, bytes
}

func (f *fixture) set(text string) {
	f.t.Helper()
	f.update(func(d *Document) error { return d.Set(nil, parse(f.t, text)) })
}

func (f *fixture) view(fn func(d *Document)) {
	f.t.Helper()
	must(f.t, f.View(func(t *engine.Txn) error {
		d, err := Open(t, f.key)
		if err != nil {
			return err
		}
		fn(d)
		return d.Err()
	}, f.key))
}

func (f *fixture) text() (text string) {
	f.t.Helper()
	f.view(func(d *Document) { text = d.Root().String() })
	return text
}

// check verifies the store, including the document's pages and the counts in its header.
func (f *fixture) check() {
	f.t.Helper()
	report, err := f.Check(f.t.Context())
	must(f.t, err)
	must(f.t, report.Err())
}
