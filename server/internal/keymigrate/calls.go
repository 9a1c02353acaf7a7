package keymigrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// request is a call, in JSON, between the two primaries of a migration. Calls use the cluster bus,
// because a new primary does not have the credentials that MIGRATE was given. The response is a
// number unless the operation names another result.
type request struct {
	Op     string
	Slot   uint16
	Token  uint64          `json:",omitempty"`
	Names  [][]byte        `json:",omitempty"`
	Keys   []copiedKey     `json:",omitempty"`
	To     slotmap.NodeID  `json:",omitempty"` // the future owner, if it is not the sender
	Slots  []slotmap.Range `json:",omitempty"`
	Cursor uint64          `json:",omitempty"`
}

const (
	opFence   = "fence"   // to the target: reject the transfers begun so far, and return a token
	opErase   = "erase"   // to the target: delete keys
	opSync    = "sync"    // to the target: sync the deletions
	opClose   = "close"   // to the target: stop importing, and return the names of some keys
	opCopy    = "copy"    // to the target: store keys on the source
	opStore   = "store"   // to either side: store keys
	opRelease = "release" // to the source: confirm that the slot may change owner
	opReturn  = "return"  // to the source: take some keys back, and return whether none were left
	opSend    = "send"    // to the source: migrate some keys, and return whether none were left
	opFind    = "find"    // to any primary: return its number of keys in each of Slots
	opYield   = "yield"   // to any primary: move some keys of an unassigned slot, and return a cursor
	opGather  = "gather"  // to the sender of opYield: store keys, and return the names of the accepted
)

var errRequest = errors.New("invalid key migration request")

func (m *Manager) call(term context.Context, to *cluster.Node, r *request) (token uint64, err error) {
	err = m.ask(term, to, r, &token)
	return token, err
}

// ask makes a call, and decodes its response into result.
func (m *Manager) ask(term context.Context, to *cluster.Node, r *request, result any) error {
	ctx, cancel := m.during(term, stepTimeout)
	defer cancel()
	b, err := json.Marshal(r)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	if b, err = m.o.Cluster.CallKeyMigration(ctx, to.ID, b); err != nil {
		return fmt.Errorf("node %s: %w", to.Endpoint(to.Port == 0), err)
	}
	return json.Unmarshal(b, result)
}

// serve answers a call from another node.
func (m *Manager) serve(from slotmap.NodeID, b []byte) ([]byte, error) {
	var r request
	if err := json.Unmarshal(b, &r); err != nil || r.Slot >= slotmap.Slots {
		return nil, errRequest
	}
	if !m.addTask() {
		return nil, errNotPrimary
	}
	defer m.tasks.Done()
	result, err := m.perform(from, &r)
	if err != nil {
		return nil, err
	}
	return json.Marshal(result)
}

func (m *Manager) perform(from slotmap.NodeID, r *request) (any, error) {
	switch r.Op {
	case opFence:
		return m.raiseFence(from, r.Slot)
	case opErase:
		return 0, m.erase(from, r)
	case opSync:
		return 0, m.syncErased(from, r)
	case opClose:
		return m.closeImport(from, r.Slot)
	case opCopy:
		owner := m.o.Cluster.View().Owner(r.Slot)
		if owner == nil || owner.ID != from {
			return 0, errNotOwner
		}
		return 0, m.copyKeys(m.o.Host.PrimaryTerm(), owner, r)
	case opStore:
		return 0, m.storeKeys(from, r)
	case opRelease:
		return 0, m.serveRelease(r.Slot, cmp.Or(r.To, from))
	case opReturn:
		return m.serveReturn(from, r.Slot)
	case opSend:
		return m.serveSend(from, r.Slot)
	case opFind:
		return m.findKeys(r.Slots)
	case opYield:
		return m.yieldKeys(from, r.Slot, r.Cursor)
	case opGather:
		return m.storeGathered(r)
	}
	return 0, errRequest
}
