package index

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"testing"

	"github.com/cairndb/cairn/engine"
)

func TestSynonymUpdatesAreIncremental(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{})
	e := n.entry(0, "i", plain)
	n.done(n.m.Put(n.ctx, e))
	replica := stoppedNode(t, Options{})
	replica.follow = true
	n.copyTo(replica)
	replica.start()
	withGroup := func(e Entry, group string, terms ...string) Entry {
		synonyms := map[string][]string{}
		maps.Copy(synonyms, e.Synonyms)
		synonyms[group], e.Synonyms = terms, synonyms
		e.Version.Counter++
		return e
	}
	expect := func(when string, m *Manager) {
		t.Helper()
		if got := m.Entries(); !reflect.DeepEqual(got, []Entry{e}) {
			t.Fatalf("%s: got %.300v", when, fmt.Sprint(got))
		}
	}
	const groups = 300
	start := n.s.End()
	for i := range groups {
		e = withGroup(e, fmt.Sprint(i%250), fmt.Sprint("sofa", i), fmt.Sprint("couch", i))
		n.done(n.m.Put(n.ctx, e))
		expect("after an update", n.m)
	}
	if written := n.s.End() - start; written > groups*250 {
		t.Errorf("each update has written %d bytes", written/groups)
	}

	// The second entry lacks the other groups, so it is written as a whole.
	added, replaced := withGroup(e, "new", "term"), Entry{Name: "i", Args: e.Args, Version: Version{Counter: 1000}}
	txn := n.s.NewTxn()
	txn.LockWorld()
	n.must(n.m.PutLocked(txn, added, replaced))
	if got, _ := n.m.Entry(0, "i"); !reflect.DeepEqual(got, replaced) {
		t.Errorf("got %+v", got)
	}
	txn.Discard()
	expect("after a rollback", n.m)

	_, _, err := replica.s.ApplyReplicated(n.ctx, n.rawLog(replica.s.End(), n.s.End()))
	n.must(err)
	expect("on a replica", replica.m)
	n.restart()
	expect("after a restart", n.m)
	if len(n.m.catalog.updates) == 0 {
		t.Error("the test needs stored updates")
	}
	other := newNode(t, Options{})
	n.must(MergeCatalog(other.s, n.s))
	expect("after a merge", other.m)

	n.update((*engine.Txn).FlushAll)
	n.must(n.s.Catalog(func(uint8, string, []byte) error { return errors.New("FLUSHALL has left a key in the catalog") }))
}
