package index

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// expireSoon makes the keys a:from up to a:to-1 expire in a millisecond.
func (n *node) expireSoon(from, to int) {
	n.t.Helper()
	n.update(func(t *engine.Txn) (err error) {
		for i := from; i < to && err == nil; i++ {
			k := n.key(0, fmt.Sprint("a:", i))
			r, _, getErr := t.Get(k)
			r.ExpireAt = n.now.Load() + 1
			err = errors.Join(getErr, t.Put(k, r.Header, r.Value))
		}
		return err
	})
}

// listsExpired reports whether a view of an idle index reads the store's expired keys. That is the
// only step that then checks the context.
func (n *node) listsExpired(key string) bool {
	n.t.Helper()
	n.view(0, key).Release()
	ctx, cancel := context.WithCancel(n.ctx)
	cancel()
	v, err := n.m.View(ctx, 0, key)
	if err == nil {
		v.Release()
	}
	return err != nil
}

func TestExpiredKeysConcernOnlyTheirIndex(t *testing.T) {
	t.Parallel()
	n := indexedNode(t, Options{})
	n.define(0, "ones", "PREFIX 1 a:1 SCHEMA t TEXT")
	n.expireSoon(20, 30)
	n.verify()
	n.now.Add(2)
	for range 2 {
		if n.verify(); !n.listsExpired("i") || n.listsExpired("ones") {
			t.Error("only the index of the expired keys must list them")
		}
		n.restart()
	}

	// The follower has not seen this expiry time when the query starts.
	n.expireSoon(10, 11)
	n.now.Add(2)
	n.verify()
	n.update(func(t *engine.Txn) error {
		t.IgnoreExpiry(true)
		_, err := t.Delete(n.key(0, "a:10"))
		return err
	})
	if n.verify(); n.listsExpired("ones") {
		t.Error("the index still lists expired keys after its own were deleted")
	}
}

func TestViewDoesNotWaitForDeletions(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{Memory: minMemory, minExpiredBytes: 1})
	n.define(0, "i", plain)
	n.fill(0, 400, "first")
	n.restart()
	n.fill(400, 600, "in memory")
	n.expireSoon(5, 595)
	n.now.Add(2)
	n.verify()
	if info, err := n.m.Info(n.ctx, 0, "i"); err != nil || info.Docs != 10 {
		t.Errorf("got %+v and error %v", info, err)
	}
}

func TestManifestWithoutExpiryTimes(t *testing.T) {
	t.Parallel()
	b := (&manifest{indexes: []storedIndex{{unverified: oneSlot(1), stale: oneSlot(1)}}}).encode()
	b[0] = 1
	if man, err := decodeManifest(b[:len(b)-2]); err != nil || man.indexes[0].expiry != anyExpiry {
		t.Errorf("got %+v and error %v", man, err)
	}
}
