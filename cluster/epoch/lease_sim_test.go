package epoch

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// simulation simulates holders and voters. Clocks drift by up to 5%. Messages are delayed, lost,
// duplicated and reordered. Voters restart, receive Raft entries late, and are added and removed.
type simulation struct {
	*rand.Rand
	failed string
	now    time.Duration // real time
	lease  time.Duration
	ids    []slotmap.NodeID
	rate   map[slotmap.NodeID]float64

	tables  []*Table // by version - 1; the last is committed
	logged  map[slotmap.NodeID]uint64
	applied map[slotmap.NodeID]uint64
	voters  map[slotmap.NodeID]*Voter
	holders map[slotmap.NodeID]*Holder

	changed      time.Duration // time of the last configuration change
	removedEarly time.Duration // time of the last change within a lease of the previous one
	replaced     time.Duration // time of the last primary replacement
	unassignedAt time.Duration
	renewals     []sim[Renewal]
	promises     []sim[Promise]
	releases     []sim[Renewal]
	served       int
}

type sim[M any] struct {
	from, to slotmap.NodeID
	round    uint64
	body     M
}

var sequences = flag.Int("sequences", soak.Size(150, 300), "number of random event sequences in the lease simulation")

const contested = 7 // the slot that is unassigned and granted again

func newSimulation(seed uint64) *simulation {
	w := &simulation{
		Rand: rand.New(rand.NewPCG(seed, 0)), now: time.Hour, lease: time.Second, rate: map[slotmap.NodeID]float64{}, logged: map[slotmap.NodeID]uint64{}, applied: map[slotmap.NodeID]uint64{},
		voters: map[slotmap.NodeID]*Voter{}, holders: map[slotmap.NodeID]*Holder{},
	}
	tab, err := Form("00000000000000000000000000000000000000cc", []Founder{
		{Shard: sid(0), Primary: nid(0), Replicas: []slotmap.NodeID{nid(2)}, Epoch: 1, Slots: []slotmap.Range{{First: 0, Last: 8000}}},
		{Shard: sid(1), Primary: nid(1), Replicas: []slotmap.NodeID{nid(3)}, Epoch: 2, Slots: []slotmap.Range{{First: 8001, Last: slotmap.Slots - 1}}},
	})
	if err != nil {
		panic(err)
	}
	for i := range 6 {
		w.ids = append(w.ids, nid(i))
	}
	w.tables = []*Table{configure(tab, 1, w.ids[:3])}
	for _, id := range w.ids {
		w.rate[id] = []float64{0.95, 1, 1.05}[w.IntN(3)]
		w.logged[id], w.applied[id] = 1, 1
		w.voters[id] = NewVoter(w.lease, w.clock(id)-2*w.lease)
		w.holders[id] = NewHolder(id, w.lease, uint64(len(w.voters)))
		w.holders[id].Learn(w.tables[0])
	}
	return w
}

func (w *simulation) clock(id slotmap.NodeID) time.Duration {
	return time.Duration(float64(w.now) * w.rate[id])
}
func (w *simulation) table() *Table { return w.tables[len(w.tables)-1] }
func (w *simulation) draw(ids []slotmap.NodeID) slotmap.NodeID {
	return ids[w.IntN(len(ids))]
}

// commit appends an entry to the logs of some quorum. The other voters receive it later.
func (w *simulation) commit(next *Table) {
	order := slices.Clone(next.Voters)
	w.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	w.tables = append(w.tables, next)
	for _, id := range order[:majority(len(order))] {
		w.logged[id] = next.Version
	}
}

func (w *simulation) request(r Request) {
	r.ID = NewRequestID()
	next, res := apply(w.table(), w.table().Version+1, &r)
	if res.Outcome != OK {
		w.fail("%+v: %v", r, res.Outcome)
	}
	w.commit(next)
}

// since reports whether a full lease has passed since at, even on the slowest clock.
func (w *simulation) since(at time.Duration) bool { return float64(w.now-at) > float64(w.lease)/0.95 }

func (w *simulation) fail(format string, args ...any) {
	if w.failed == "" {
		w.failed = fmt.Sprintf(format, args...)
	}
}

// step performs one random event.
func (w *simulation) step() {
	switch w.IntN(17) {
	case 0, 1, 2:
		w.now += []time.Duration{1, 100, 300, 450, 870, 970, 1060}[w.IntN(7)] * time.Millisecond
	case 3, 4, 5:
		w.renew(w.draw(w.ids[:4]))
	case 6:
		w.deliver(1 + w.IntN(8))
	case 7:
		w.release(w.draw(w.ids[:4]))
	case 8:
		w.holders[w.draw(w.ids[:4])].Resume()
	case 9:
		w.restart(w.draw(w.ids))
	case 10:
		w.learn(w.draw(w.ids))
	case 11:
		w.learnAll()
	case 12:
		w.primary()
	case 13:
		w.reconfigure()
	case 14:
		w.slot()
	case 15: // the usual event after a grant
		w.primary()
		w.learnAll()
		for _, s := range w.table().Shards {
			w.renew(s.Primary)
		}
	case 16:
		w.leave()
	}
	w.check()
}

func (w *simulation) release(id slotmap.NodeID) {
	voters := w.holders[id].table.Voters
	r, ok := w.holders[id].Release()
	if !ok {
		return
	}
	for _, v := range voters {
		w.releases = append(w.releases, sim[Renewal]{id, v, r.Round, r})
	}
}

// renew sends a round of renewals, most of which are answered immediately.
func (w *simulation) renew(id slotmap.NodeID) {
	w.holders[id].lease = w.lease / time.Duration(1+w.IntN(4)/3*3) // w.lease is the longest
	r, ok := w.holders[id].Begin(w.clock(id))
	if !ok {
		return
	}
	for _, v := range w.holders[id].table.Voters {
		m := sim[Renewal]{id, v, r.Round, r}
		if w.IntN(4) == 0 {
			w.renewals = append(w.renewals, m)
			continue
		}
		w.ask(m)
		p := w.promises[len(w.promises)-1]
		w.promises = w.promises[:len(w.promises)-1]
		w.holders[id].Answered(v, p.round, p.body)
	}
}

func (w *simulation) ask(m sim[Renewal]) {
	p := w.voters[m.to].Renew(w.clock(m.to), w.tables[w.applied[m.to]-1], w.logged[m.to], m.body)
	w.promises = append(w.promises, sim[Promise]{m.to, m.from, m.round, p})
}

func (w *simulation) deliver(n int) {
	for range min(n, len(w.renewals)) {
		w.ask(take(w.Rand, &w.renewals))
	}
	for range min(n, len(w.promises)) {
		m := take(w.Rand, &w.promises)
		w.holders[m.to].Answered(m.from, m.round, m.body)
	}
	for range min(n, len(w.releases)) {
		m := take(w.Rand, &w.releases)
		w.voters[m.to].Release(m.body)
	}
}

// take picks a random message, which may be delivered again.
func take[M any](r *rand.Rand, from *[]sim[M]) sim[M] {
	i := r.IntN(len(*from))
	m := (*from)[i]
	if r.IntN(8) > 0 {
		*from = slices.Delete(*from, i, i+1)
	}
	return m
}

// restart either makes a voter forget its promises, or shuts it down cleanly and replays its log.
func (w *simulation) restart(id slotmap.NodeID) {
	if w.IntN(2) == 0 {
		w.voters[id] = NewVoter(w.lease, w.clock(id))
		return
	}
	v, err := decodePromises(appendPromises(nil, w.voters[id]), w.lease)
	if err != nil {
		panic(err)
	}
	w.voters[id], w.applied[id] = v, 1+w.Uint64N(w.applied[id])
}

func (w *simulation) learn(id slotmap.NodeID) {
	last := w.table().Version
	w.logged[id] = w.laterVersion(w.logged[id], last)
	w.applied[id] = w.laterVersion(w.applied[id], w.logged[id])
	w.holders[id].Learn(w.tables[w.laterVersion(w.holders[id].table.Version, last)-1])
}

// laterVersion returns a later version, usually the latest.
func (w *simulation) laterVersion(from, to uint64) uint64 {
	if w.IntN(3) > 0 {
		return to
	}
	return from + w.Uint64N(to-from+1)
}

// learnAll delivers newer tables to most nodes.
func (w *simulation) learnAll() {
	for _, id := range w.ids {
		if w.IntN(4) > 0 {
			w.learn(id)
		}
	}
}

// primary grants a new primary without the voters' agreement, because mutual exclusion must not
// depend on that agreement.
func (w *simulation) primary() {
	if !w.since(w.removedEarly) {
		return
	}
	w.replaced = w.now
	s := w.table().Shards[w.IntN(2)]
	w.request(Request{Op: OpPrimary, Shard: s.ID, Node: w.draw(s.Members), Expect: s.Epoch})
}

func (w *simulation) reconfigure() {
	id, t, changedRecently := w.draw(w.ids), w.table(), !w.since(w.changed)
	switch {
	case !has(t.Voters, id) && len(t.Voters) < MaxVoters && !changedRecently:
		w.commit(configure(t, t.Version+1, with(t.Voters, id)))
	case has(t.Voters, id) && len(t.Voters) > 1 && (!changedRecently || w.since(w.replaced)):
		w.commit(configure(t, t.Version+1, without(t.Voters, id)))
		if changedRecently {
			w.removedEarly = w.now
		}
	default:
		return
	}
	w.changed = w.now
}

// leave removes some voters in quick succession.
func (w *simulation) leave() {
	for range w.IntN(4) {
		w.reconfigure()
	}
}

func (w *simulation) slot() {
	t := w.table()
	owner, _ := t.Owner(contested)
	switch {
	case owner != nil:
		w.request(Request{Op: OpSlots, Slots: t.Expect(one(contested))})
		w.unassignedAt = w.now
	case w.since(w.unassignedAt):
		to := t.Shards[w.IntN(2)]
		w.request(Request{Op: OpSlots, Shard: to.ID, Expect: to.Epoch, Slots: t.Expect(one(contested))})
	}
}

func (w *simulation) check() {
	in := make(map[ShardID]slotmap.NodeID)
	serves := slotmap.NodeID("")
	for _, id := range w.ids {
		h := w.holders[id]
		if h.shard == nil || w.clock(id) >= h.Until() {
			continue
		}
		w.served++
		if other := in[h.shard.ID]; other != "" {
			w.fail("%s and %s both hold the lease of %s", other, id, h.shard.ID)
		}
		in[h.shard.ID] = id
		if owner, _ := h.table.Owner(contested); owner != nil && owner.ID == h.shard.ID {
			if serves != "" {
				w.fail("%s and %s serve the same slot", serves, id)
			}
			serves = id
		}
	}
}

func TestLeasesAreMutuallyExclusive(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	served := 0
	for range *sequences {
		seed := seeds.Next(t)
		w := newSimulation(seed)
		for range 200 {
			w.step()
		}
		if w.failed != "" {
			t.Fatalf("seed %d: %s", seed, w.failed)
		}
		served += w.served
	}
	if served == 0 {
		t.Error("no node ever served: the simulation proves nothing")
	}
	t.Logf("observed %d held leases", served)
}
