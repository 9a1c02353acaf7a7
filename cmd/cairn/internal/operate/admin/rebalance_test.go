package admin

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/seeds"
)

// divided returns shards that share all slots in the given proportions; the last may get none.
func divided(parts ...int) []*shardLoad {
	var shards []*shardLoad
	next := 0
	for i, n := range parts {
		s := &shardLoad{ID: string(rune('a' + i)), addr: string(rune('A' + i))}
		for range n {
			s.slots = append(s.slots, next)
			next++
		}
		shards = append(shards, s)
	}
	return shards
}

func TestRebalancePlans(t *testing.T) {
	t.Parallel()
	even := new([keys.Slots]int64)
	for i := range even {
		even[i] = 10
	}
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	skewed := new([keys.Slots]int64)
	for i := range skewed {
		skewed[i] = int64(rng.IntN(1000))
	}
	skewed[17] = 200_000
	none := new([keys.Slots]int64)
	for name, tc := range map[string]struct {
		shards []*shardLoad
		load   *[keys.Slots]int64
		within float64 // of the mean
		still  bool
	}{
		"already balanced":      {divided(8192, 8192), even, 0.01, true},
		"a new node":            {divided(8192, 8192, 0), even, 0.01, false},
		"all slots on one node": {divided(16384, 0, 0, 0), even, 0.01, false},
		"no keys":               {divided(16384, 0), none, 0, false},
		"one very large slot":   {divided(5000, 5000, 6384), skewed, 0.05, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := planRebalance(tc.shards, tc.load, "keys", 0.02)
			if (p.slots == 0) != tc.still {
				t.Fatalf("plan moves %d slots", p.slots)
			}
			seen := map[int]bool{}
			total := int64(0)
			for _, m := range p.moves {
				for _, slot := range m.slots {
					if seen[slot] || m.from == m.to {
						t.Fatalf("invalid move of slot %d from %s to %s (duplicate: %v)", slot, m.from.addr, m.to.addr, seen[slot])
					}
					seen[slot] = true
				}
			}
			for _, s := range tc.shards {
				total += p.after[s.addr]
			}
			mean := float64(total) / float64(len(tc.shards))
			for _, s := range tc.shards {
				if d := float64(p.after[s.addr]) - mean; d > mean*tc.within || -d > mean*tc.within {
					t.Errorf("%s: got load %d, want about %.0f", s.addr, p.after[s.addr], mean)
				}
				if n := len(s.slots) + p.gain(s); tc.load == none && n != keys.Slots/len(tc.shards) {
					t.Errorf("%s: got %d slots, want an equal share", s.addr, n)
				}
			}
		})
	}
}

// TestRebalancePlansWithFewHashTags checks that a new shard does not get all empty slots, and with
// them all future keys.
func TestRebalancePlansWithFewHashTags(t *testing.T) {
	t.Parallel()
	for _, tags := range []int{1, 2, 4, 8, 10, 14, 22} {
		load := new([keys.Slots]int64)
		for i := range tags {
			load[i*keys.Slots/tags+100] = 1000
		}
		shards := divided(8192, 8192, 0)
		if p := planRebalance(shards, load, "keys", 0.02); p.gain(shards[2]) > 8192 {
			t.Errorf("%d tags:\n%v", tags, p)
		}
	}
}

// TestRebalancePlansByLoad checks that the heaviest slots move, no more than necessary, and no idle
// ones.
func TestRebalancePlansByLoad(t *testing.T) {
	t.Parallel()
	load := new([keys.Slots]int64)
	for slot := range 100 {
		load[slot] = 100
	}
	for slot := 1000; slot < 1004; slot++ {
		load[slot] = 10_000
	}
	p := planRebalance(divided(5000, 5000, 6384, 0), load, ByLoad, 0.1)
	if p.slots != 3+75 {
		t.Errorf("plan moves %d slots", p.slots)
	}
	for _, m := range p.moves {
		for _, slot := range m.slots {
			if load[slot] == 0 {
				t.Errorf("plan moves idle slot %d", slot)
			}
		}
	}
	for addr, got := range p.after {
		if got < 12_400 || got > 12_600 {
			t.Errorf("%s: got load %d, want a quarter of 50000", addr, got)
		}
	}
	hotSlot := new([keys.Slots]int64)
	hotSlot[7] = 1000
	for _, rest := range []int64{0, 10, 50} {
		hotSlot[8], hotSlot[16000] = rest, 10
		p := planRebalance(divided(8192, 8192), hotSlot, ByLoad, 0.1)
		for _, m := range p.moves {
			if slices.Contains(m.slots, 7) {
				t.Errorf("plan needlessly moves the slot that has nearly all load: %v", m.slots)
			}
		}
	}
}

// TestRebalancePlansToDrain checks that a drained shard distributes all slots evenly, including
// idle ones, receives none, and stays empty in a second run.
func TestRebalancePlansToDrain(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	some := new([keys.Slots]int64)
	for slot := range some {
		some[slot] = int64(rng.IntN(1000))
	}
	for name, tc := range map[string]struct {
		parts []int
		drain []int
		by    string
		load  *[keys.Slots]int64
	}{
		"by keys":                         {[]int{5461, 5462, 5461}, []int{2}, "keys", some},
		"by bytes":                        {[]int{5461, 5462, 5461}, []int{0}, "bytes", some},
		"by slots":                        {[]int{4096, 4096, 4096, 4096}, []int{1}, "slots", ones()},
		"by load":                         {[]int{5461, 5462, 5461}, []int{1}, ByLoad, some},
		"by load, no load":                {[]int{5461, 5462, 5461}, []int{1}, ByLoad, new([keys.Slots]int64)},
		"two":                             {[]int{4096, 4096, 4096, 4096}, []int{0, 3}, "keys", some},
		"two, one already empty":          {[]int{4096, 12288, 0, 0}, []int{0, 3}, "keys", some},
		"one shard remains":               {[]int{8192, 8192}, []int{0}, "keys", some},
		"remaining shards are unbalanced": {[]int{9000, 1000, 6384}, []int{2}, "keys", some},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shards := divided(tc.parts...)
			for _, i := range tc.drain {
				shards[i].drain = true
			}
			p := planRebalance(shards, tc.load, tc.by, 0.02)
			applyPlan(t, p)
			highest, lowest, total := int64(0), totalLoad(tc.load), 0
			for _, s := range shards {
				total += len(s.slots)
				if s.drain {
					if len(s.slots) != 0 || p.after[s.addr] != 0 {
						t.Errorf("drained shard %s: got %d slots and load %d, want 0", s.addr, len(s.slots), p.after[s.addr])
					}
					continue
				}
				highest, lowest = max(highest, p.after[s.addr]), min(lowest, p.after[s.addr])
				if even := keys.Slots / (len(shards) - len(tc.drain)); tc.load != some && (len(s.slots) < even-1 || len(s.slots) > even+1) {
					t.Errorf("%s: got %d slots, want an equal share", s.addr, len(s.slots))
				}
			}
			if total != keys.Slots || highest-lowest > highest/25 {
				t.Errorf("got %d slots with loads from %d to %d, want all slots and balanced loads", total, lowest, highest)
			}
			if again := planRebalance(shards, tc.load, tc.by, 0.05); again.slots != 0 {
				t.Errorf("second plan is not empty:\n%s", again.String())
			}
			if text := p.next(); strings.Count(text, "cairn cluster remove") != len(tc.drain) {
				t.Errorf("want one remove command per drained shard, got:\n%s", text)
			}
		})
	}
}

func ones() *[keys.Slots]int64 {
	load := new([keys.Slots]int64)
	for slot := range load {
		load[slot] = 1
	}
	return load
}

// applyPlan applies a plan's moves to its shards.
func applyPlan(t *testing.T, p *Plan) {
	t.Helper()
	for _, m := range p.moves {
		if m.to.drain {
			t.Errorf("plan moves %d slots to drained shard %s", len(m.slots), m.to.addr)
		}
		before := len(m.from.slots)
		m.from.slots = slices.DeleteFunc(m.from.slots, func(slot int) bool { _, moves := slices.BinarySearch(m.slots, slot); return moves })
		if before-len(m.from.slots) != len(m.slots) {
			t.Errorf("%s does not own all %d slots that move to %s", m.from.addr, len(m.slots), m.to.addr)
		}
	}
	for _, m := range p.moves {
		m.to.slots = append(m.to.slots, m.slots...)
		slices.Sort(m.to.slots)
	}
}

// TestRebalancePlansNoSwaps checks that no slots move both ways between two shards, and that an
// applied plan leaves little to do, however uneven the slots are.
func TestRebalancePlansNoSwaps(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range 20 {
		load := new([keys.Slots]int64)
		for range 1 + rng.IntN(3000) {
			load[rng.IntN(keys.Slots)] += int64(1 + rng.IntN(20))
		}
		load[rng.IntN(keys.Slots)] += totalLoad(load)
		shards := divided(8192, 8192)
		p := planRebalance(shards, load, "keys", 0.02)
		if len(p.moves) > 1 {
			t.Errorf("plan moves slots in both directions:\n%s", p.String())
		}
		applyPlan(t, p)
		if again := planRebalance(shards, load, "keys", 0.02); again.slots != 0 {
			t.Errorf("second plan is not empty:\n%s%s", p.String(), again.String())
		}
	}
}

func TestMarkDrained(t *testing.T) {
	t.Parallel()
	const nodes = "a 10.0.0.1:1@2 myself,master - 0 0 1 connected 0-8191\n" +
		"b 10.0.0.2:1@2 master - 0 0 2 connected 8192-16383\n" +
		"r 10.0.0.3:1@2 slave b 0 0 2 connected\n" +
		"gone 10.0.0.4:1@2 master,fail - 0 0 3 connected\n"
	answers := []NodeState{{Addr: "localhost:1", nodes: parseNodes(nodes, "localhost:1")}}
	for _, tc := range []struct{ drain, drained, err string }{
		{"", "", ""},
		{"b", "b", ""},
		{"10.0.0.2:1", "b", ""},
		{"localhost:1", "a", ""},
		{"a,b", "", "cannot drain all primaries"},
		{"c", "", "no such node"},
		{"b,10.0.0.9:1", "", "no such node"},
		{"10.0.0.3:1", "", ""}, // a replica has no slots to give
		{"gone", "", "does not respond"},
	} {
		a, b := &shardLoad{ID: "a"}, &shardLoad{ID: "b"}
		c := &Rebalance{}
		if tc.drain != "" {
			c.Drain = strings.Split(tc.drain, ",")
		}
		switch err := c.markDrained(answers, []*shardLoad{a, b}); {
		case (err != nil) != (tc.err != "") || err != nil && !strings.Contains(err.Error(), tc.err):
			t.Errorf("--drain %s: %v", tc.drain, err)
		case err == nil && (a.drain != (tc.drained == "a") || b.drain != (tc.drained == "b")):
			t.Errorf("--drain %s drains a: %v, b: %v", tc.drain, a.drain, b.drain)
		}
		if tc.drained != "b" {
			continue
		}
		r := &shardLoad{ID: "r"} // promoted in place of b
		if err := c.markDrained(answers, []*shardLoad{a, r}); err != nil || !r.drain || a.drain {
			t.Errorf("after a failover: %v, %v, %v", err, a.drain, r.drain)
		}
	}
}

func TestDeltas(t *testing.T) {
	t.Parallel()
	before, after := new([keys.Slots]int64), new([keys.Slots]int64)
	before[1], after[1] = 5, 12
	before[2], after[2] = 9, 4 // the node was restarted
	before[3] = 7              // the slot is gone
	after[4] = 3
	if got := Deltas(before, after); [5]int64(got[:5]) != [5]int64{0, 7, 4, 0, 3} || totalLoad(got) != 14 {
		t.Errorf("%v", got[:5])
	}
}

func TestRebalanceTexts(t *testing.T) {
	t.Parallel()
	load := new([keys.Slots]int64)
	load[3] = 5 << 20
	for unit, want := range map[string]string{
		"keys":  "A  8 slots (5242880 keys)\n",
		"bytes": "A  8 slots (5.0 MiB)\n",
		"slots": "A  8 slots\n",
		"load":  "A  8 slots (5.243s of commands)\n",
	} {
		if got := planRebalance(divided(8), load, unit, 1).String(); got != want {
			t.Errorf("%s: %q", unit, got)
		}
	}
	p := planRebalance(divided(8, 0), load, "bytes", 0.02)
	if text := p.String(); !strings.Contains(text, "A  8 slots (5.0 MiB) → ") || !strings.Contains(text, "from A to B\n") {
		t.Errorf("%s", text)
	}
}

func TestReadLoads(t *testing.T) {
	t.Parallel()
	load := new([keys.Slots]int64)
	read := func(reply, metric string) error {
		t.Helper()
		v, err := wire.ReadValue(bufio.NewReader(strings.NewReader(reply)))
		if err != nil {
			t.Fatal(err)
		}
		return readLoads(load, v, metric)
	}
	const entry = "*2\r\n:%d\r\n*4\r\n$9\r\nkey-count\r\n:7\r\n$12\r\nstored-bytes\r\n:70\r\n"
	if err := read("*2\r\n"+fmt.Sprintf(entry, 3)+fmt.Sprintf(entry, 16383), "stored-bytes"); err != nil || load[3] != 70 || load[16383] != 70 {
		t.Errorf("%d, %d, %v", load[3], load[16383], err)
	}
	for _, reply := range []string{"*1\r\n:3\r\n", "*1\r\n" + fmt.Sprintf(entry, 16384), "*1\r\n" + fmt.Sprintf(entry, -1), "*1\r\n*2\r\n:3\r\n*1\r\n$12\r\nstored-bytes\r\n"} {
		if read(reply, "stored-bytes") == nil {
			t.Errorf("invalid reply %q was accepted", reply)
		}
	}
	if read("*1\r\n"+fmt.Sprintf(entry, 3), "cpu-usec") == nil {
		t.Error("missing metric was accepted")
	}
}

func TestPlanReportsShardDifferences(t *testing.T) {
	t.Parallel()
	rich := func() shardTraits {
		return shardTraits{backups: true, replicas: 1, settings: map[string]string{"replication-acks": "1"}, libraries: map[string]string{"lib": "v1"}}
	}
	for name, c := range map[string]struct {
		change func(*shardTraits)
		want   string
	}{
		"equal":             {func(*shardTraits) {}, ""},
		"older release":     {func(s *shardTraits) { s.settings = nil }, ""},
		"no backups":        {func(s *shardTraits) { s.backups = false }, "makes no backups"},
		"no replica":        {func(s *shardTraits) { s.replicas = 0 }, "has no replica"},
		"fewer acks":        {func(s *shardTraits) { s.settings["replication-acks"] = "0" }, "has replication-acks 0, but the keys that move there had 1"},
		"missing library":   {func(s *shardTraits) { clear(s.libraries) }, `copy function library "lib"`},
		"different library": {func(s *shardTraits) { s.libraries["lib"] = "v2" }, `different version of function library "lib"`},
		"no permission":     {func(s *shardTraits) { s.libraries, s.librariesErr = nil, errors.New("NOPERM") }, "none are copied: NOPERM"},
	} {
		from, to := &shardLoad{addr: "a", shardTraits: rich()}, &shardLoad{addr: "b", shardTraits: rich()}
		c.change(&to.shardTraits)
		move := &slotMove{from: from, to: to}
		p := &Plan{moves: []*slotMove{move, move}}
		p.compareShards()
		if refused := p.Err() != nil; refused != slices.Contains([]string{"no backups", "different library", "no permission"}, name) {
			t.Errorf("%s: got %v", name, p.Err())
		}
		text := fmt.Sprint(p, p.Err())
		if n := len(p.warnings) + len(p.losses) + len(p.copies); n != min(len(c.want), 1) || !strings.Contains(text, c.want) {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}
