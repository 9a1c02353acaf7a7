package epoch

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// nodeState is the answer to callClaim. 1.0.0-rc.1 sends only the first two fields.
type nodeState struct {
	// recovering is the node's claim (recover_claim.go).
	recovering bool
	// table has only the Cluster, Generation and Version of the node's table.
	table Table
	// forgetful is set if the node has no voter's log, and so has also forgotten its promises.
	forgetful    bool
	longestLease time.Duration
	// member, term and log are zero if the node has no Raft log.
	member identity
	term   uint64
	log    logEnd
}

// answerState reads the claim first, because a recovery publishes its table before clearing it.
func (g *Group) answerState() []byte {
	b := appendVersion([]byte{answerDone, bit(g.recovering.Load(), 1)}, g.Table())
	m := g.member()
	b = binary.AppendUvarint(append(b, bit(m != nil && m.isVoter(), 1)), uint64(g.longestLease()))
	if m == nil {
		return b
	}
	w := m.verified.position()
	b = m.id.cluster.Append(b)
	for _, n := range []uint64{m.id.generation, w.Term, w.LastTerm, w.LastIndex} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func (g *Group) askState(ctx context.Context, id slotmap.NodeID) (*nodeState, error) {
	b, err := g.peers.call(ctx, id, callClaim, nil)
	if err != nil {
		return nil, err
	}
	d := newDecoder(b)
	code := d.Byte()
	s := &nodeState{recovering: d.Byte() == 1, table: Table{Cluster: d.id(), Generation: d.Uvarint(), Version: d.Uvarint()}}
	if d.Len() > 0 {
		s.forgetful, s.longestLease = d.Byte() != 1, d.duration()
	}
	if d.Len() > 0 {
		s.member = identity{cluster: d.id(), generation: d.Uvarint()}
		s.term, s.log = d.Uvarint(), logEnd{term: d.Uvarint(), index: d.Uvarint()}
	}
	if code != answerDone || d.Failed() {
		return nil, errEncoding
	}
	return s, nil
}

// describes reports whether t is a table of this identity's Raft group.
func (id identity) describes(t *Table) bool {
	return t.Cluster == id.cluster && t.Generation == id.generation
}
