package epoch

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// ShardID identifies a shard: a primary and its replicas.
type ShardID = slotmap.NodeID

// Shard is a primary and its replicas. A Shard in a Table is immutable.
type Shard struct {
	ID ShardID
	// Primary is the node that may hold the shard's lease. It was granted the role at Epoch.
	Primary slotmap.NodeID
	Epoch   uint64
	// Members lists the primary and its replicas in ascending order.
	Members []slotmap.NodeID
	// Strict is set if only a node in InSync, or the primary itself, may be made primary, because
	// the others may lack writes that a failover must not lose.
	Strict bool
	// InSync lists the in-sync replicas in ascending order.
	InSync []slotmap.NodeID
	// Revision is the version of the table in which the shard last changed.
	Revision uint64
	// PendingDrop holds the slots that the shard has migrated away but whose data it has not yet
	// dropped. It is nil if there are none. See pending_drop.go.
	PendingDrop *slotmap.Set

	number uint32 // identifies the shard in Table.slots; never reused
}

// Has reports whether the node is the shard's primary or one of its replicas.
func (s *Shard) Has(id slotmap.NodeID) bool { return has(s.Members, id) }

// Eligible reports whether the node may be made the shard's primary.
func (s *Shard) Eligible(id slotmap.NodeID) bool {
	return s.Has(id) && (!s.Strict || id == s.Primary || has(s.InSync, id))
}

func (s *Shard) clone() *Shard {
	c := *s
	c.Members = slices.Clone(s.Members)
	c.InSync = slices.Clone(s.InSync)
	return &c
}

// slot records a slot's owner (a shard number, or 0 if unassigned) and the epoch of the grant.
type slot struct {
	shard uint32
	epoch uint64
}

// Table is the result of applying all grants up to Version: the owner of each slot and the primary
// of each shard. It is immutable.
type Table struct {
	// Cluster identifies the Raft group and is empty until one is formed. Generation counts its
	// forced recoveries.
	Cluster    slotmap.NodeID
	Generation uint64
	// Version is the index of the last Raft entry applied to the table.
	Version uint64
	// Epoch is the greatest epoch minted or adopted.
	Epoch uint64
	// Granted is set by the first grant after the claims were adopted. From then on the Raft group
	// cannot dissolve.
	Granted bool
	// YieldedTo is the Raft group that this one yielded to, if any. Once it is set, nothing more is
	// granted.
	YieldedTo slotmap.NodeID
	// Voters lists the Raft group's voters in ascending order.
	Voters []slotmap.NodeID
	// Shards is sorted by ID.
	Shards []*Shard
	// Standby is the cluster's role in a pair of clusters.
	Standby Standby

	slots      *[slotmap.Slots]slot
	lastNumber uint32
	recent     []recentResult // oldest first, at most maxRecent
}

// recentResult records the result of a request so that retries are idempotent.
type recentResult struct {
	id     RequestID
	result Result
}

// maxRecent is the number of results retained. Retries arrive within seconds, and the
// compare-and-set still guards against later ones.
const maxRecent = 256

var noSlots [slotmap.Slots]slot

// empty returns the table that applies before a Raft group is formed.
func empty() *Table { return &Table{slots: &noSlots} }

// Formed reports whether a Raft group exists.
func (t *Table) Formed() bool { return t.Cluster != "" }

// Newer reports whether t is of a later generation than o, or a later version of the same
// generation.
func (t *Table) Newer(o *Table) bool {
	if t.Generation != o.Generation {
		return t.Generation > o.Generation
	}
	return t.Version > o.Version
}

// Shard returns the shard with the given ID, or nil if there is none.
func (t *Table) Shard(id ShardID) *Shard {
	i, ok := t.find(id)
	if !ok {
		return nil
	}
	return t.Shards[i]
}

func (t *Table) find(id ShardID) (int, bool) {
	return slices.BinarySearchFunc(t.Shards, id, func(s *Shard, id ShardID) int { return strings.Compare(string(s.ID), string(id)) })
}

// ShardOf returns the shard that node is a member of, or nil if there is none.
func (t *Table) ShardOf(node slotmap.NodeID) *Shard {
	for _, s := range t.Shards {
		if s.Has(node) {
			return s
		}
	}
	return nil
}

// Owner returns the shard that owns slot s, or nil if it is unassigned, and the epoch of the grant.
func (t *Table) Owner(s uint16) (*Shard, uint64) {
	at := t.slots[s%slotmap.Slots]
	if at.shard == 0 {
		return nil, at.epoch
	}
	for _, sh := range t.Shards {
		if sh.number == at.shard {
			return sh, at.epoch
		}
	}
	return nil, at.epoch
}

// Runs calls fn, in slot order, for each run of slots with the same owner (nil if unassigned) and
// epoch.
func (t *Table) Runs(fn func(r slotmap.Range, owner *Shard, epoch uint64)) {
	shards := make(map[uint32]*Shard, len(t.Shards))
	for _, s := range t.Shards {
		shards[s.number] = s
	}
	for i := 0; i < slotmap.Slots; {
		at, n := t.slots[i], t.run(i)
		fn(slotmap.Range{First: uint16(i), Last: uint16(i + n - 1)}, shards[at.shard], at.epoch)
		i += n
	}
}

// run returns the number of consecutive slots starting at i that have the same owner and epoch.
func (t *Table) run(i int) int {
	n := 1
	for i+n < len(t.slots) && t.slots[i+n] == t.slots[i] {
		n++
	}
	return n
}

// SlotEpoch returns the epoch at which the slot was last granted or unassigned.
func (t *Table) SlotEpoch(s uint16) uint64 { return t.slots[s%slotmap.Slots].epoch }

// SlotsOf returns the slots that a shard owns.
func (t *Table) SlotsOf(id ShardID) *slotmap.Set {
	set := new(slotmap.Set)
	if s := t.Shard(id); s != nil {
		for i, at := range t.slots {
			if at.shard == s.number {
				set.Add(uint16(i))
			}
		}
	}
	return set
}

// Expect returns the slots with their current epochs, for use in a grant's compare-and-set.
func (t *Table) Expect(set *slotmap.Set) []SlotsAt {
	var out []SlotsAt
	for _, r := range set.Ranges() {
		for s := int(r.First); s <= int(r.Last); s++ {
			e := t.slots[s].epoch
			if n := len(out); n > 0 && int(out[n-1].Last)+1 == s && out[n-1].Epoch == e {
				out[n-1].Last = uint16(s)
				continue
			}
			out = append(out, SlotsAt{First: uint16(s), Last: uint16(s), Epoch: e})
		}
	}
	return out
}

// Owns reports whether all of the slots belong to the node's shard.
func (t *Table) Owns(node slotmap.NodeID, set *slotmap.Set) bool {
	s := t.ShardOf(node)
	if s == nil {
		return false
	}
	own := t.SlotsOf(s.ID)
	for i := range set {
		if set[i]&^own[i] != 0 {
			return false
		}
	}
	return true
}

// Founder describes a shard before the Raft group is formed, with the slots that its primary
// claims.
type Founder struct {
	Shard    ShardID
	Primary  slotmap.NodeID
	Replicas []slotmap.NodeID
	Epoch    uint64
	Slots    []slotmap.Range
	// Strict starts the replicas outside the in-sync set, until their primary awaits them.
	Strict bool
}

// Form builds a Raft group's first table, resolving conflicting claims as gossip does (see
// slotmap). A primary without an epoch is assigned one, because 0 is not a valid grant epoch.
func Form(cluster slotmap.NodeID, founders []Founder) (*Table, error) {
	t := empty()
	t.Cluster = cluster
	t.slots = new([slotmap.Slots]slot)
	claims := make([]slotmap.Claim, 0, len(founders))
	number := make(map[slotmap.NodeID]uint32)
	for _, f := range founders {
		t.Epoch = max(t.Epoch, f.Epoch)
	}
	for _, f := range founders {
		if t.Shard(f.Shard) != nil || f.Shard == "" || f.Primary == "" || number[f.Primary] != 0 {
			return nil, rejection(Malformed)
		}
		members := append([]slotmap.NodeID{f.Primary}, f.Replicas...)
		s := &Shard{ID: f.Shard, Primary: f.Primary, Epoch: f.Epoch, Members: sorted(members), Strict: f.Strict}
		if s.Epoch == 0 {
			t.Epoch++
			s.Epoch = t.Epoch
		}
		t.add(s)
		number[f.Primary] = s.number
		claims = append(claims, slotmap.Claim{Node: f.Primary, Epoch: f.Epoch, Slots: f.Slots})
	}
	m := slotmap.Fold(claims...)
	for i := range t.slots {
		s := uint16(i)
		if owner := m.Owner(s); owner != "" {
			t.slots[i] = slot{shard: number[owner], epoch: m.Epoch(s)}
		}
	}
	return t, t.check()
}

// add inserts a new shard into a table under construction.
func (t *Table) add(s *Shard) {
	t.lastNumber++
	s.number = t.lastNumber
	i, _ := t.find(s.ID)
	t.Shards = slices.Insert(slices.Clone(t.Shards), i, s)
}

// check verifies the table's invariants: each node is in at most one shard, primaries and in-sync
// replicas are members, slots belong to known shards, and no shard owns a slot that it has pending
// drop.
func (t *Table) check() error {
	numbers := map[uint32]*Shard{0: {}} // unassigned
	nodes := make(map[slotmap.NodeID]bool)
	for i, s := range t.Shards {
		if i > 0 && t.Shards[i-1].ID >= s.ID || numbers[s.number] != nil || s.number > t.lastNumber || s.ID == "" || !s.Has(s.Primary) {
			return errEncoding
		}
		numbers[s.number] = s
		for _, n := range s.Members {
			if nodes[n] || n == "" {
				return errEncoding
			}
			nodes[n] = true
		}
		for _, n := range s.InSync {
			if !s.Has(n) || n == s.Primary {
				return errEncoding
			}
		}
	}
	for i := 0; i < len(t.slots); { // by runs, because every node checks every table
		owner, n := numbers[t.slots[i].shard], t.run(i)
		if owner == nil {
			return errEncoding
		}
		for end := i + n; i < end; i++ {
			if owner.HasPendingDrop(uint16(i)) {
				return errEncoding
			}
		}
	}
	return nil
}

func has(ids []slotmap.NodeID, id slotmap.NodeID) bool {
	_, ok := slices.BinarySearch(ids, id)
	return ok
}

func sorted(ids []slotmap.NodeID) []slotmap.NodeID {
	out := slices.Clone(ids)
	slices.Sort(out)
	return slices.Compact(out)
}

func with(ids []slotmap.NodeID, id slotmap.NodeID) []slotmap.NodeID {
	return sorted(append(slices.Clone(ids), id))
}

func without(ids []slotmap.NodeID, id slotmap.NodeID) []slotmap.NodeID {
	out := slices.Clone(ids)
	return slices.DeleteFunc(out, func(x slotmap.NodeID) bool { return x == id })
}
