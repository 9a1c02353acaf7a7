package policy

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// Three members have over 10^19 states, but each decision reads only a few traits of each member.
// A test declares those traits, and enumerates all their combinations. The declaration is checked
// in both directions: every declared trait must change some answer, and random values of the other
// traits must change none.

// A trait is a field of Member. Level 0 is its best value. Numbers and zones are only compared, so
// one value for each member produces every relation between them.
type trait struct {
	name   string
	levels int
	set    func(m *Member, level int)
}

var (
	down       = trait{"Down", 2, func(m *Member, l int) { m.Down = l > 0 }}
	silent     = trait{"Silent", 2, func(m *Member, l int) { m.Silent = l > 0 }}
	leaving    = trait{"Leaving", 2, func(m *Member, l int) { m.Leaving = l > 0 }}
	noData     = trait{"NoData", 2, func(m *Member, l int) { m.NoData = l > 0 }}
	unlinked   = trait{"Unlinked", 2, func(m *Member, l int) { m.Unlinked = l > 0 }}
	behind     = trait{"Behind", 2, func(m *Member, l int) { m.Behind = l > 0 }}
	ahead      = trait{"Ahead", 2, func(m *Member, l int) { m.Ahead = l > 0 }}
	diverged   = trait{"Diverged", 2, func(m *Member, l int) { m.Diverged = l > 0 }}
	lagging    = trait{"Lagging", 2, func(m *Member, l int) { m.Lagging = l > 0 }}
	unclean    = trait{"Unclean", 2, func(m *Member, l int) { m.Unclean = l > 0 }}
	term       = trait{"Term", 3, func(m *Member, l int) { m.Term = uint64(3 - l) }}
	offset     = trait{"Offset", 3, func(m *Member, l int) { m.Offset = uint64(3 - l) }}
	storage    = trait{"Storage", 4, func(m *Member, l int) { m.Storage = Storage(l) }}
	nearlyFull = trait{"NearlyFull", 2, func(m *Member, l int) { m.NearlyFull = l > 0 }}
	repairing  = trait{"Repairing", 2, func(m *Member, l int) { m.Repairing = l > 0 }}
	differs    = trait{"Differs", 2, func(m *Member, l int) { m.Differs = l > 0 }}
	noFailover = trait{"NoFailover", 2, func(m *Member, l int) { m.NoFailover = l > 0 }}
	unwilling  = trait{"Unwilling", 2, func(m *Member, l int) { m.Unwilling = l > 0 }}
	priority   = trait{"Priority", 3, func(m *Member, l int) { m.Priority = uint64(1 + l) }}
	zone       = trait{"Zone", 4, func(m *Member, l int) { m.Zone = [...]string{"", "x", "y", "z"}[l] }}
	host       = trait{"Host", 4, func(m *Member, l int) { m.Host = [...]string{"", "x", "y", "z"}[l] }}

	allTraits = []trait{
		down, silent, leaving, noData, unlinked, behind, ahead, diverged, lagging, unclean, term, offset,
		storage, nearlyFull, repairing, differs, noFailover, unwilling, priority, zone, host,
	}
)

// first limits a trait to n levels, where more would only repeat the same relations.
func (tr trait) first(n int) trait { return trait{tr.name, n, tr.set} }

func (tr trait) is(other trait) bool { return tr.name == other.name }

// flawless returns a member with all traits at level 0. The primary has the ID "p".
func flawless(id string) Member {
	return Member{ID: id, Primary: id == "p", Term: 3, Offset: 3, Priority: 1}
}

func TestEveryFieldIsATrait(t *testing.T) {
	t.Parallel()
	for field := range reflect.TypeFor[Member]().Fields() {
		if field.Name != "ID" && field.Name != "Primary" && !slices.ContainsFunc(allTraits, trait{name: field.Name}.is) {
			t.Errorf("%s is not enumerated", field.Name)
		}
	}
}

// reads lists traits of the primary "p", and of the replicas "a" and "b".
type reads map[string][]trait

// A decision is a question about one member, the subject.
type decision struct {
	subject string
	reads   reads
	// fixed traits stay at level 0 unless they are read, because another decision covers them.
	fixed reads
	// monotonic is set if a flaw of the subject must never turn a no into a yes.
	monotonic bool
	// decide returns the answer, and the property that it violates, or "".
	decide func(shard []Member, subject *Member) (yes bool, violation string)
}

// A variable is a trait of one member.
type variable struct {
	trait
	member int
}

// run checks the decision with every subset of the three members that includes its subject.
func (d decision) run(t *testing.T, name string) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
		for _, ids := range []string{"p", "a", "pa", "ab", "pab"} {
			if strings.Contains(ids, d.subject) {
				s := d.newSpace(strings.Split(ids, ""))
				s.checkNeighbors(t, s.enumerate(t, rng))
			}
		}
	})
}

// A space holds the states of a shard. The digits of a state's number are the levels of read.
type space struct {
	decision
	shard        []Member
	read, unread []variable
	size         int
}

func (d decision) newSpace(ids []string) *space {
	s := &space{decision: d, size: 1}
	for i, id := range ids {
		s.shard = append(s.shard, flawless(id))
		for _, tr := range d.reads[id] {
			s.read, s.size = append(s.read, variable{tr, i}), s.size*tr.levels
		}
		for _, tr := range allTraits {
			if !slices.ContainsFunc(d.reads[id], tr.is) && !slices.ContainsFunc(d.fixed[id], tr.is) {
				s.unread = append(s.unread, variable{tr, i})
			}
		}
	}
	return s
}

func (s *space) state(n int) []Member {
	for _, v := range s.read {
		v.set(&s.shard[v.member], n%v.levels)
		n /= v.levels
	}
	return s.shard
}

func memberByID(shard []Member, id string) *Member {
	for i := range shard {
		if shard[i].ID == id {
			return &shard[i]
		}
	}
	return nil
}

func (s *space) answer(t *testing.T, shard []Member) bool {
	yes, violation := s.decide(shard, memberByID(shard, s.subject))
	if violation != "" {
		t.Fatalf("%s:\n%+v", violation, shard)
	}
	return yes
}

// enumerate returns the answer for every state. It then changes the unread traits and the order of
// the members: in a sample of the states, or ten times in each state in a soak run.
func (s *space) enumerate(t *testing.T, rng *rand.Rand) []bool {
	answers := make([]bool, s.size)
	for n := range answers {
		answers[n] = s.answer(t, s.state(n))
	}
	t.Logf("%d members: %d states", len(s.shard), s.size)
	other := slices.Clone(s.shard)
	for i := range soak.Size(10_000, max(10*s.size, 200_000)) {
		n := soak.Size(rng.IntN(s.size), i%s.size)
		copy(other, s.state(n))
		for range 1 << rng.IntN(7) { // sometimes few, because one flaw can mask another
			v := s.unread[rng.IntN(len(s.unread))]
			v.set(&other[v.member], rng.IntN(v.levels))
		}
		rng.Shuffle(len(other), func(a, b int) { other[a], other[b] = other[b], other[a] })
		if s.answer(t, other) != answers[n] {
			t.Fatalf("the answer depends on an undeclared trait or on the order of the members:\n%+v\n%+v", s.shard, other)
		}
	}
	return answers
}

// checkNeighbors compares the answers for all states that differ by one level of one trait.
func (s *space) checkNeighbors(t *testing.T, answers []bool) {
	stride := 1
	for _, v := range s.read {
		id, matters := s.shard[v.member].ID, v.levels == 1
		for n := stride; n < s.size; n++ {
			if answers[n] == answers[n-stride] || n/stride%v.levels == 0 {
				continue
			}
			matters = true
			// Corrupt and unwritable storage are different faults, of which neither is worse.
			worse := !v.is(storage) || Storage(n/stride%v.levels) != StorageUnwritable
			if s.monotonic && id == s.subject && worse && answers[n] {
				t.Fatalf("%s gains from a worse %s:\n%+v", id, v.name, s.state(n))
			}
		}
		if !matters && len(s.shard) == 3 {
			t.Errorf("%s of %s never changes the answer", v.name, id)
		}
		stride *= v.levels
	}
}
