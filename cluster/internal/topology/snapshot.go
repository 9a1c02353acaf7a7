package topology

import "github.com/cairndb/cairn/cluster/slotmap"

// View builds the routing snapshot.
func (t *Table) View() *View {
	v := &View{
		enabled: true, up: t.up.ok, readsWhenDown: t.set.AllowReadsWhenDown && !t.duplicates.lost, crossSlot: t.set.AllowCrossSlot,
		assigned: t.owners.Assigned(), currentEpoch: t.currentEpoch, synced: t.logEpoch != 0, withdrawn: t.duplicates.lost,
		storeMissing: t.StoreMissing() && !t.set.IsCache(),
	}
	if v.exclusion = t.Exclusion(); v.exclusion != "" {
		v.up, v.readsWhenDown = false, false
	}
	v.nodes = t.Nodes()
	index := make(map[slotmap.NodeID]uint16, len(v.nodes))
	for i, n := range v.nodes {
		index[n.ID] = uint16(i + 1)
	}
	v.selfIndex = index[t.self]
	v.self = v.nodes[v.selfIndex-1]
	for r, owner := range t.owners.All() {
		for slot, at := r.First, index[owner]; slot <= r.Last; slot++ {
			v.owner[slot] = at
		}
	}
	v.mark(t)
	return v
}

// WithMarks returns a copy of was with the current SETSLOT marks.
func (t *Table) WithMarks(was *View) *View {
	v := *was
	v.mark(t)
	return &v
}

func (v *View) mark(t *Table) {
	v.migrating, v.importing, v.pendingDrop = v.resolve(t.marked(false)), v.resolve(t.marked(true)), nil
	v.primaryMayMigrate = t.isReplica(t.self) && (len(t.migrating) > 0 || t.grantsEpoch() < t.marksEpoch)
	if left := t.PendingDrop(); left.Len() > 0 {
		v.pendingDrop = left
	}
}

func (v *View) resolve(marks map[uint16]slotmap.NodeID) map[uint16]*Node {
	if len(marks) == 0 {
		return nil
	}
	out := make(map[uint16]*Node, len(marks))
	for slot, id := range marks {
		if n := v.Node(id); n != nil {
			out[slot] = n
		}
	}
	return out
}

// Nodes returns all known nodes, sorted by ID.
func (t *Table) Nodes() []*Node {
	sets := t.owners.Sets()
	out := make([]*Node, 0, len(t.peers))
	for _, id := range t.ids() {
		p := t.peers[id]
		n := &Node{
			ID: id, IP: p.IP, Hostname: p.Hostname, Port: p.Port, BusPort: p.BusPort, TLSPort: p.TLSPort, Zone: p.Zone,
			ShardID: t.shardID(p), Epoch: t.epochOf(p), Primary: t.PrimaryOf(id), Offset: p.Offset, Created: p.created,
			Myself: id == t.self, Fail: p.failed, Suspected: (p.suspected || p.connRefused) && !p.failed, Connected: p.gossipAlive || id == t.self,
			PongReceived: p.lastAnswer, NoFailover: p.NoFailover, Unlinked: p.Unlinked, Unsynced: p.Unsynced,
			MaxFormat: max(1, int(p.MaxFormat)), Storage: p.Storage.known(), oldRelease: p.oldRelease(), Identifies: p.Identifies,
		}
		if !n.Connected {
			n.PingSent = p.silentSince
		}
		if set := sets[id]; set != nil {
			n.Slots = set.Ranges()
		}
		n.Host = t.host(p)
		out = append(out, n.seal())
	}
	return out
}

// host returns the host that clients should connect to (cluster-preferred-endpoint-type). An empty
// host means the one that they are already connected to.
func (t *Table) host(p *peer) string {
	switch t.set.Endpoint {
	case EndpointHostname:
		if p.Hostname == "" {
			return "?"
		}
		return p.Hostname
	case EndpointUnknown:
		return ""
	default:
		return p.IP
	}
}
