package engine

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

// A replica runs none of the data type's code that keeps a derived value up to date.
func TestReplicatedWriteDropsDerivedValues(t *testing.T) {
	t.Parallel()
	primary, o := openTest(t, "/a", testOptions(vfs.NewMem())), testOptions(vfs.NewMem())
	o.Follow = true
	replica := openTest(t, "/b", o)
	written, other := primary.Key("a"), primary.Key("b")
	for _, k := range []Key{written, other} {
		replica.NewTxn().SetDerived(k.Slot, 1, "derived", 10)
	}
	if err := primary.Update(func(tx *Txn) error { return tx.Put(written, keys.Header{Type: keys.TypeString}, nil) }, written); err != nil {
		t.Fatal(err)
	}
	catchUp(t, rand.New(rand.NewPCG(1, 1)), primary, replica)
	tx := replica.NewTxn()
	if stale, kept := tx.Derived(written.Slot, 1), tx.Derived(other.Slot, 1); stale != nil || kept == nil {
		t.Errorf("got %v in the written slot and %v in another, want only the latter", stale, kept)
	}
}
