package topology

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

// TestCandidate simulates node a of shard 1, whose other members are b and c. d is the primary of
// shard 2. Commands:
//
//	table version=2 primary=b epoch=3 [shard=2] [strict] [insync=(a)]
//	                                      deliver a table; shard is a's
//	data from=2 | data lost               set the epoch that a's log continues
//	link up | syncing | none              set the replication link's state
//	peer b failed | refuses | unclean | fine
//	stay | acks                           set cluster-replica-no-failover, or replication-acks
//	offer epoch=2 [shard=2]               request a's offer
//	role                                  print the desired role
//	regrant epoch=2                       print the request made if no grant follows a promise
//	failover force [unclean]
func TestCandidate(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/candidate", func(t *testing.T, path string) {
		w := newCandidate(t)
		datadriven.RunTest(t, path, w.run)
	})
}

type candidate struct {
	tab  *Table
	link *replication.LinkStatus
}

func newCandidate(t *testing.T) *candidate {
	t.Helper()
	tab := New(Record{ID: digitID("a"), Shard: digitID("1"), BusPort: 1}, Settings{NodeTimeout: short}, 0)
	tab.grouped = true
	for i, name := range []string{"b", "c", "d"} {
		if !tab.accept(&Record{ID: digitID(name), Version: 1, IP: "host", Port: i + 1, BusPort: 1}, 0) {
			t.Fatal("record was not accepted")
		}
		tab.answered(digitID(name), 0)
	}
	return &candidate{tab: tab}
}

func (w *candidate) run(t *testing.T, d *datadriven.TestData) string {
	args := make(map[string]string)
	for _, arg := range d.CmdArgs {
		args[arg.Key] = ""
		if len(arg.Vals) > 0 {
			args[arg.Key] = arg.Vals[0]
		}
	}
	at := func(key string) uint64 { return uint64(number(t, args[key])) }
	has := func(key string) bool { _, ok := args[key]; return ok }
	shard := func() slotmap.NodeID {
		if has("shard") {
			return digitID(args["shard"])
		}
		return digitID("1")
	}
	switch d.Cmd {
	case "table":
		g := w.group(t, shard(), digitID(args["primary"]), at("epoch"))
		g.Version = at("version")
		if s := g.Shard(shard()); has("strict") {
			s.Strict, s.InSync = true, digitIDs([]string{args["insync"]})
		}
		if !w.tab.IsNewer(g) {
			return "not newer"
		}
		w.tab.Learn(g, 0)
		return ""
	case "data":
		w.tab.logEpoch = 0
		if has("from") {
			w.tab.logEpoch = at("from")
		}
	case "link":
		w.setLink(args)
	case "peer":
		p := w.tab.peers[digitID(d.CmdArgs[0].Key)]
		p.failed, p.connRefused, p.Unclean = has("failed"), has("refuses"), has("unclean")
	case "stay":
		w.tab.set.ReplicaNoFailover = true
	case "acks":
		w.tab.set.ReplicationAcks = 1
	case "offer":
		switch {
		case !w.tab.Willing(shard(), replication.Status{Link: w.link}):
			return "unwilling"
		case w.tab.Promise(shard(), at("epoch")) != nil:
			return "too late"
		}
		return fmt.Sprintf("promised %d, has the log of %d", w.tab.promised, w.tab.logEpoch)
	case "role":
		return w.role()
	case "regrant":
		if r := w.tab.Regrant(at("epoch")); r != nil {
			return fmt.Sprintf("%s again, if its epoch is %d", digits([]slotmap.NodeID{r.Node}), r.Expect)
		}
		return "nothing"
	case "failover":
		mode := map[string]FailoverMode{"manual": FailoverManual, "force": FailoverForce, "takeover": FailoverTakeover}[d.CmdArgs[0].Key]
		if err := w.tab.MayFailover(mode, has("unclean")); err != nil {
			return err.Error()
		}
		return "yes"
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return ""
}

// group returns a table in which a is a member of the given shard.
func (w *candidate) group(t *testing.T, shard, primary slotmap.NodeID, at uint64) *epoch.Table {
	t.Helper()
	founders := []epoch.Founder{{Shard: digitID("1"), Primary: digitID("b"), Epoch: 1, Slots: ranges("0-8191")}, {Shard: digitID("2"), Primary: digitID("d"), Epoch: 1, Slots: ranges("8192-16383")}}
	for i := range founders {
		f := &founders[i]
		members := []slotmap.NodeID{digitID("b"), digitID("c")}
		if f.Shard == digitID("2") {
			members = []slotmap.NodeID{digitID("d")}
		}
		if f.Shard == shard {
			f.Primary, f.Epoch = primary, at
			members = append(members, digitID("a"))
		}
		for _, id := range members {
			if id != f.Primary {
				f.Replicas = append(f.Replicas, id)
			}
		}
	}
	g, err := epoch.Form(digitID("f"), founders)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func (w *candidate) setLink(args map[string]string) {
	w.link = nil
	for state := range args {
		switch state {
		case "up":
			w.link = &replication.LinkStatus{Up: true}
		case "syncing":
			w.link = &replication.LinkStatus{Syncing: true}
		}
	}
}

func (w *candidate) role() string {
	p := w.tab.DesiredRole()
	switch {
	case p.Halted:
		return fmt.Sprintf("halted since epoch %d", p.Epoch)
	case p.Primary == "":
		return fmt.Sprintf("lead at epoch %d", p.Epoch)
	}
	return fmt.Sprintf("follow %s at %s:%d, epoch %d", digits([]slotmap.NodeID{p.Primary}), p.Host, p.Port, p.Epoch)
}
