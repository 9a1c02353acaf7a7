package epoch

import (
	"math"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// maxMembers limits the number of shards and the number of nodes per shard.
const maxMembers = 4096

// apply applies the request at the given log index. It depends only on its arguments, so every node
// reaches the same result. It does not modify t.
func apply(t *Table, index uint64, r *Request) (*Table, Result) {
	for i := range t.recent {
		if t.recent[i].id == r.ID {
			n := *t
			n.Version = index
			return &n, t.recent[i].result
		}
	}
	n := *t
	n.Version = index
	res := decide(&n, r)
	if res.Outcome != OK { // discard any changes that decide made to n
		n = *t
		n.Version = index
	}
	res.Version = index
	if r.Op != OpOpen {
		n.recent = append(slices.Clone(t.recent[max(0, len(t.recent)+1-maxRecent):]), recentResult{id: r.ID, result: res})
	}
	return &n, res
}

// configure returns a copy of t with the given voters.
func configure(t *Table, index uint64, voters []slotmap.NodeID) *Table {
	n := *t
	n.Version = index
	n.Voters = sorted(voters)
	return &n
}

// decide applies r to t. t is a shallow copy: its slices and pointers are shared and must not be
// modified in place.
func decide(t *Table, r *Request) Result {
	switch {
	case r.Op == OpOpen:
		return Result{}
	case r.Op == OpAdopt:
		return t.adopt(r)
	case !t.Formed() || t.YieldedTo != "":
		return Result{Outcome: NotFormed}
	}
	var res Result
	switch r.Op {
	case OpSlots:
		res = t.grantSlots(r)
	case OpPrimary:
		res = t.grantPrimary(r)
	case OpInSync:
		res = t.setInSync(r)
	case OpMember:
		res = t.join(r)
	case OpForget:
		res = t.forget(r)
	case OpDropped:
		res = t.dropped(r)
	case OpStandby:
		res = t.setStandby(r)
	case OpDissolve:
		return t.dissolve(r)
	default:
		return Result{Outcome: Malformed}
	}
	t.Granted = true
	return res
}

func (t *Table) adopt(r *Request) Result {
	if t.Formed() {
		return Result{Outcome: AlreadyFormed}
	}
	if r.Table == nil || !r.Table.Formed() || r.Table.YieldedTo != "" || r.Table.check() != nil {
		return Result{Outcome: Malformed}
	}
	version, voters := t.Version, t.Voters
	*t = *r.Table
	t.Version, t.Voters, t.recent = version, voters, nil
	t.Epoch = max(t.Epoch, r.Seen)
	t.clearPendingDrop() // the previous Raft group's last decisions may be lost
	return Result{Epoch: t.Epoch}
}

// allocateEpoch allocates the next epoch, which is greater than every claim seen.
func (t *Table) allocateEpoch(r *Request) (uint64, bool) {
	seen := max(t.Epoch, r.Seen)
	if seen == math.MaxUint64 {
		return 0, false
	}
	t.Epoch = seen + 1
	return t.Epoch, true
}

func (t *Table) grantSlots(r *Request) Result {
	var from, to *Shard
	number := uint32(0)
	if r.Shard != "" {
		if to = t.Shard(r.Shard); to == nil {
			return Result{Outcome: Unknown}
		}
		if to.Epoch != r.Expect {
			return Result{Outcome: Stale}
		}
		number = to.number
	}
	if len(r.Slots) == 0 {
		return Result{Outcome: Malformed}
	}
	if r.Node != "" {
		if from = t.ShardOf(r.Node); from == nil || from.Primary != r.Node || from.Epoch != r.Revision {
			return Result{Outcome: Stale}
		}
	}
	slots := *t.slots
	e, ok := t.allocateEpoch(r)
	if !ok {
		return Result{Outcome: Exhausted}
	}
	for _, at := range r.Slots {
		for s := int(at.First); s <= int(at.Last); s++ {
			was := slots[s]
			if was.epoch != at.Epoch {
				return Result{Outcome: Stale}
			}
			if was.shard != 0 && number != 0 && was.shard != number && !r.Released {
				return Result{Outcome: Owned}
			}
			slots[s] = slot{shard: number, epoch: e}
		}
	}
	before := t.slots
	t.slots = &slots
	t.updatePendingDrop(before, r, from, to)
	return Result{Epoch: e}
}

// change replaces a shard with a copy that the caller may modify, and returns the copy.
func (t *Table) change(id ShardID) *Shard {
	i, _ := t.find(id)
	s := t.Shards[i].clone()
	s.Revision = t.Version
	t.Shards = slices.Clone(t.Shards)
	t.Shards[i] = s
	return s
}

func (t *Table) grantPrimary(r *Request) Result {
	s := t.Shard(r.Shard)
	switch {
	case s == nil || !s.Has(r.Node):
		return Result{Outcome: Unknown}
	case s.Epoch != r.Expect:
		return Result{Outcome: Stale}
	case !s.Eligible(r.Node) && !r.Lossy:
		return Result{Outcome: NotInSync}
	}
	inSync := s.InSync
	switch {
	case !s.Eligible(r.Node):
		inSync = nil // the others may be behind or ahead of the new primary's log
	case r.Released && s.Strict && r.Node != s.Primary:
		inSync = with(inSync, s.Primary)
	}
	e, ok := t.allocateEpoch(r)
	if !ok {
		return Result{Outcome: Exhausted}
	}
	s = t.change(r.Shard)
	s.Primary, s.Epoch = r.Node, e
	// The rest of the in-sync set also holds every acknowledged write, and the new primary waits
	// for it from now on.
	s.InSync = without(inSync, r.Node)
	return Result{Epoch: e}
}

func (t *Table) setInSync(r *Request) Result {
	s := t.Shard(r.Shard)
	switch {
	case s == nil:
		return Result{Outcome: Unknown}
	case s.Epoch != r.Expect || s.Revision != r.Revision:
		return Result{Outcome: Stale}
	}
	set := sorted(r.InSync)
	for _, id := range set {
		if !s.Has(id) || id == s.Primary {
			return Result{Outcome: Unknown}
		}
	}
	s = t.change(r.Shard)
	s.InSync, s.Strict = set, r.Strict
	return Result{}
}

func (t *Table) join(r *Request) Result {
	if r.Node == "" || r.Shard == "" {
		return Result{Outcome: Malformed}
	}
	to := t.Shard(r.Shard)
	if to != nil && to.Has(r.Node) {
		return Result{}
	}
	from := t.ShardOf(r.Node)
	if r.Released && (from == nil || to == nil || from.Revision != r.Expect || to.Revision != r.Revision || from.Primary == r.Node) {
		return Result{Outcome: Stale}
	}
	if from != nil {
		if res := t.leave(from, r.Node); res.Outcome != OK {
			return res
		}
	}
	if to == nil {
		e, ok := t.allocateEpoch(r)
		if !ok || len(t.Shards) >= maxMembers || t.lastNumber == math.MaxUint32 {
			return Result{Outcome: Exhausted}
		}
		t.add(&Shard{ID: r.Shard, Primary: r.Node, Epoch: e, Members: []slotmap.NodeID{r.Node}, Revision: t.Version})
		return Result{Epoch: e}
	}
	if len(to.Members) >= maxMembers {
		return Result{Outcome: Exhausted}
	}
	s := t.change(r.Shard)
	s.Members = with(s.Members, r.Node)
	return Result{}
}

func (t *Table) forget(r *Request) Result {
	s := t.ShardOf(r.Node)
	if s == nil {
		return Result{}
	}
	return t.leave(s, r.Node)
}

// leave removes a node from its shard. The primary can only leave last, and only if the shard owns
// no slots. The shard is then deleted.
func (t *Table) leave(s *Shard, node slotmap.NodeID) Result {
	if node != s.Primary {
		c := t.change(s.ID)
		c.Members, c.InSync = without(c.Members, node), without(c.InSync, node)
		return Result{}
	}
	if len(s.Members) > 1 || t.SlotsOf(s.ID).Len() > 0 {
		return Result{Outcome: Owned}
	}
	t.Shards = slices.DeleteFunc(slices.Clone(t.Shards), func(x *Shard) bool { return x.ID == s.ID })
	return Result{}
}

func (t *Table) dissolve(r *Request) Result {
	switch {
	case t.Granted || t.Generation > 0:
		return Result{Outcome: AlreadyFormed}
	case r.Cluster == "" || r.Cluster == t.Cluster || !r.Released && r.Cluster > t.Cluster:
		return Result{Outcome: Malformed}
	}
	t.YieldedTo = r.Cluster
	return Result{}
}
