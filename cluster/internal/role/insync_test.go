package role

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/fixture"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestInSync simulates a primary f with replicas a, b and c. Times are in milliseconds. Commands:
//
//	shard [epoch=2] [insync=(a,b)] [alone]     deliver the shard's next revision
//	grant                                      commit the outstanding request
//	acks 1 | acks 0 [anylag]                   set replication-acks
//	step [at=10] [end=100] [unleased] [wait] a=(100,lag300,stopping) ...
//
// A step lists the replicas with their synced offsets and their states: lagN, down, barred,
// stopping and nomarks. The others are down, and lack old writes.
func TestInSync(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/insync", func(t *testing.T, path string) {
		m, in := inSync{}, inSyncInputs{leaveLag: leaveLag}
		shard := epoch.Shard{ID: fixture.ID("1"), Primary: fixture.ID("f"), Epoch: 1}
		learn := func() {
			shard.Revision++
			m.learn(new(shard))
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "acks":
				in.acks, in.anyLag = number(t, d.CmdArgs[0].Key), d.HasArg("anylag")
			case "shard":
				if shard.Members = digitIDs([]string{"a", "b", "c", "f"}); d.HasArg("alone") {
					shard.Members = shard.Members[3:]
				}
				d.MaybeScanArgs(t, "epoch", &shard.Epoch)
				if arg, ok := d.Arg("insync"); ok {
					shard.InSync, shard.Strict = digitIDs(arg.Vals), true
				}
				learn()
			case "grant":
				shard.InSync, shard.Strict = m.requested.InSync, m.requested.Strict
				learn()
			case "step":
				parseStep(t, d, &in)
				m.step(&in)
				out := fmt.Sprintf("await [%s], %d in sync", digits(m.awaited()), m.size())
				if m.requested != nil {
					out += fmt.Sprintf(", request [%s]", digits(m.requested.InSync))
				}
				return out
			default:
				t.Fatalf("unknown command %s", d.Cmd)
			}
			return ""
		})
	})
}

func parseStep(t *testing.T, d *datadriven.TestData, in *inSyncInputs) {
	t.Helper()
	if arg, ok := d.Arg("at"); ok {
		in.now = time.Duration(number(t, arg.Vals[0])) * time.Millisecond
	}
	d.MaybeScanArgs(t, "end", &in.end)
	in.leased, in.demanded, in.replicas = !d.HasArg("unleased"), d.HasArg("wait"), make(map[slotmap.NodeID]replica)
	for _, name := range []string{"a", "b", "c"} {
		r := replica{Lacks: true, Lag: time.Hour}
		if arg, ok := d.Arg(name); ok {
			has := func(state string) bool { return slices.Contains(arg.Vals, state) }
			r = replica{barred: has("barred"), stopping: has("stopping"), lacksMarks: has("nomarks")}
			r.Linked, r.Synced = !has("down"), uint64(number(t, arg.Vals[0]))
			for _, state := range arg.Vals {
				if ms, ok := strings.CutPrefix(state, "lag"); ok {
					r.Lacks, r.Lag = true, time.Duration(number(t, ms))*time.Millisecond
				}
			}
		}
		in.replicas[fixture.ID(name)] = r
	}
}

// TestSlowReplicaDoesNotFlap simulates a replica that catches up whenever it is outside the set.
func TestSlowReplicaDoesNotFlap(t *testing.T) {
	t.Parallel()
	a, m := fixture.ID("a"), inSync{}
	shard := epoch.Shard{Primary: fixture.ID("f"), Members: digitIDs([]string{"a", "f"}), Strict: true}
	in := inSyncInputs{leaveLag: leaveLag, leased: true}
	// removals runs for a minute, and returns how often the replica has left the set.
	removals := func(lag time.Duration) (n int) {
		for end := in.now + time.Minute; in.now < end; in.now += inSyncInterval {
			r := replica{Linked: true}
			if shard.Eligible(a) {
				r.Lacks, r.Lag = true, lag
			}
			in.replicas = map[slotmap.NodeID]replica{a: r}
			m.learn(new(shard))
			if m.step(&in); m.requested != nil {
				n += max(0, len(shard.InSync)-len(m.requested.InSync))
				shard.InSync, shard.Revision = m.requested.InSync, shard.Revision+1
			}
		}
		return n
	}
	first := removals(leaveLag)
	for range 5 {
		if n := removals(leaveLag); n < 1 || n > 2 {
			t.Fatalf("got %d removals in a minute, want 1 or 2", n)
		}
	}
	if n := removals(0) + removals(0); n != 0 || !shard.Eligible(a) {
		t.Fatalf("a fast replica was removed %d times; in the set: %v", n, shard.Eligible(a))
	}
	if n := removals(leaveLag); n < first {
		t.Errorf("got %d removals after a steady period, want %d as in the first minute", n, first)
	}
}

func number(t *testing.T, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func digitIDs(names []string) (ids []slotmap.NodeID) {
	for _, s := range names {
		if s != "" {
			ids = append(ids, fixture.ID(s))
		}
	}
	slices.Sort(ids)
	return ids
}

func digits(ids []slotmap.NodeID) string {
	var out []string
	for _, id := range ids {
		out = append(out, string(id[:1]))
	}
	return strings.Join(out, ",")
}
