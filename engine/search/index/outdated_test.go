package index

import (
	"errors"
	"testing"

	"github.com/cairndb/cairn/engine/search/segment"
)

// relabel rewrites the manifest of a closed manager, as if an earlier release had built its index.
func (n *node) relabel(e Entry) {
	n.t.Helper()
	db, err := n.m.openDB(false)
	n.must(err)
	b, err := db.Manifest()
	n.must(err)
	man, err := decodeManifest(b)
	n.must(err)
	man.indexes[0].id = identityOf(name{e.DB, e.Name}, e.Args)
	n.must(errors.Join(db.Commit(segment.Commit{Manifest: man.encode()}), db.Close()))
}

func TestOutdatedIndexAnswersWhileItIsRebuilt(t *testing.T) {
	t.Parallel()
	const keys = 20
	n := newNode(t, Options{smallDB: 1})
	e := n.entry(0, "x", "FILTER @absent||@t SCHEMA t TEXT")
	n.done(n.m.Put(n.ctx, e))
	n.fill(0, keys, "old")
	n.verify()
	n.must(n.m.Close())
	n.relabel(e)
	n.must(n.s.Close())

	rebuilding, resume := make(chan struct{}), make(chan struct{})
	n.o.fault = func(string) {
		select {
		case rebuilding <- struct{}{}:
			<-resume
		case <-resume:
		}
	}
	n.start()
	select {
	case <-rebuilding: // the follower is adding the first document, and holds the manager's mutex
		next := n.m.indexes[n.m.catalog.resolve(name{0, "x"}).id]
		if !n.m.mayUsePrevious(next, AllFields) || next.previous.docs() != keys || !next.previous.stale.IsEmpty() {
			t.Error("the outdated index is not available during the rebuild")
		}
	case <-n.ctx.Done():
		t.Error("the outdated index is not rebuilt")
	}
	close(resume)
	n.verify()
	n.restart()
	n.verify()
}
