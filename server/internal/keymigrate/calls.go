package keymigrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// request is a call, in JSON, between the two primaries of a migration. Calls use the cluster bus,
// because a new primary does not have the credentials that MIGRATE was given. The response is a
// number, which is 0 except for opFence.
type request struct {
	Op    string
	Slot  uint16
	Token uint64   `json:",omitempty"`
	Names [][]byte `json:",omitempty"`
}

const (
	opFence   = "fence"   // to the target: reject the transfers begun so far, and return a token
	opErase   = "erase"   // to the target: delete keys
	opSync    = "sync"    // to the target: sync the deletions
	opRelease = "release" // to the source: confirm that the slot may change owner
)

var errRequest = errors.New("invalid key migration request")

func (m *Manager) call(term context.Context, to *cluster.Node, r *request) (token uint64, err error) {
	ctx, cancel := m.during(term, stepTimeout)
	defer cancel()
	b, err := json.Marshal(r)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return 0, err
	}
	if b, err = m.o.Cluster.CallKeyMigration(ctx, to.ID, b); err != nil {
		return 0, fmt.Errorf("node %s: %w", to.Endpoint(to.Port == 0), err)
	}
	err = json.Unmarshal(b, &token)
	return token, err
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
	token, err := uint64(0), errRequest
	switch r.Op {
	case opFence:
		token, err = m.raiseFence(from, r.Slot)
	case opErase:
		err = m.erase(from, &r)
	case opSync:
		err = m.syncErased(from, &r)
	case opRelease:
		err = m.release(r.Slot)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(token)
}
