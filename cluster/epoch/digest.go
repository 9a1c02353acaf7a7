package epoch

import (
	"context"
	"encoding/binary"
	"hash/crc64"
	"sync"

	"github.com/cairndb/cairn/cluster/slotmap"
)

var ecma = crc64.MakeTable(crc64.ECMA)

// Digest returns a checksum that is equal on all nodes whose tables have the same cluster,
// generation and version. It is never 0. Nodes of different releases compare it, so neither its
// definition nor the effect of an existing request may change.
func (t *Table) Digest() uint64 { return crc64.Checksum(appendTable(nil, t, false), ecma) | 1 }

// stamp identifies a table of a known Raft group. The zero stamp means unknown.
type stamp struct{ version, digest uint64 }

func stampOf(t *Table) stamp { return stamp{t.Version, t.Digest()} }

func (s stamp) append(b []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, s.version), s.digest)
}

func (d *decoder) stamp() stamp { return stamp{d.Uvarint(), d.Uvarint()} }

// keptDigests is the number of versions by which a node may lag and still compare its table.
const keptDigests = 256

// digestHistory holds the digests of the last tables that a member has computed from its own log.
// A table that it has copied from another node would not be independent evidence.
type digestHistory struct {
	mu     sync.Mutex
	stamps [keptDigests]stamp
}

func (h *digestHistory) add(s stamp) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stamps[s.version%keptDigests] = s
}

// at returns the digest of a version, or 0 if it is unknown.
func (h *digestHistory) at(version uint64) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s := h.stamps[version%keptDigests]; s.version == version {
		return s.digest
	}
	return 0
}

// disputes reports whether this voter must deny a lease to a primary because of its table.
func (g *Group) disputes(m *member, theirs stamp) bool {
	if theirs.digest == 0 {
		return false
	}
	t := g.Table()
	if digest := m.fsm.digests.at(theirs.version); digest != 0 {
		return digest != theirs.digest
	}
	// A primary that is too far behind for a comparison has to catch up in any case. One that is
	// ahead is compared at its next renewal.
	return theirs.version < t.Version || theirs.version == t.Version && theirs.digest != t.Digest()
}

// ownDigest returns the digest that this node's member has computed for a version, or 0.
func (g *Group) ownDigest(cluster slotmap.NodeID, generation, version uint64) uint64 {
	if m := g.memberOf(cluster, generation); m != nil {
		return m.fsm.digests.at(version)
	}
	return 0
}

// askDigest returns a voter's digest for the version of t, or 0 if it is unknown.
//
// The request is a callFollow for any table, followed by cluster(20) generation version (uvarints).
func (g *Group) askDigest(ctx context.Context, voter slotmap.NodeID, t *Table) uint64 {
	if voter == g.o.Self {
		return g.ownDigest(t.Cluster, t.Generation, t.Version)
	}
	b, _ := g.peers.call(ctx, voter, callFollow, appendVersion(followRequest(empty()), t))
	if d := newDecoder(b); d.Byte() == answerDigest {
		return d.Uvarint()
	}
	return 0
}

func (g *Group) answerDigest(d *decoder) []byte {
	digest := g.ownDigest(d.id(), d.Uvarint(), d.Uvarint())
	if d.Failed() {
		return nil
	}
	return binary.AppendUvarint([]byte{answerDigest}, digest)
}
