package server

import (
	"hash/maphash"
	"math"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// These admission checks apply to the source of a key-by-key migration. Package keymigrate states
// the invariants that they maintain.

// awaitNoDuplicates delays a request that would modify a key, or be redirected for it, while the
// target may have a duplicate of that key.
func (x *executor) awaitNoDuplicates(view *cluster.View, c *conn, n *footprint) (redirect string, v verdict) {
	for i := range n.keys {
		k := &n.keys[i]
		if k.db != 0 || view.Migrating(k.slot) == nil {
			continue
		}
		exists := x.has(k)
		if exists && !n.write {
			continue
		}
		if duplicated, wait := x.node.Migrations.Duplicated(k.slot, k.name, exists); duplicated {
			return delayOrTryAgain(c, wait)
		}
	}
	return "", proceed
}

var keyNamesSeed = maphash.MakeSeed()

// awaitRedirect delays an ASK redirect until a write on the target would survive a failover of this
// node. A read in a transaction counts as a write, because the client moves the whole transaction.
func (x *executor) awaitRedirect(c *conn, n *footprint, ask string) (redirect string, v verdict) {
	if !n.write && n.flags&command.ReadOnly != 0 && !c.InMulti {
		return ask, proceed
	}
	var names uint64
	for i := range n.keys {
		names += maphash.Bytes(keyNamesSeed, n.keys[i].name)
	}
	slot, off := n.keys[0].slot, x.txn.Barrier()
	if x.written[slot/64]&(1<<(slot%64)) != 0 {
		off = math.MaxUint64 // uncommitted writes have no offset yet
	}
	if ok, wait := x.node.Migrations.MayRedirect(&c.asked, slot, names, off); !ok {
		return delayOrTryAgain(c, wait)
	}
	return ask, proceed
}

func delayOrTryAgain(c *conn, wait <-chan struct{}) (redirect string, v verdict) {
	if wait == nil {
		return resp.ErrSlotMoving, proceed
	}
	return "", c.suspend(wait, gateGrace)
}
