package topology

import (
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestAdoption simulates a cluster on which all nodes agree. The primaries share the slots, except
// those listed in "none". "tick" prints which replicas want to migrate where.
//
//	cluster a=(1,2) b=(3) c= …   primaries and their replicas; resets all but the orphan timers
//	silent 3 b                   toggle these nodes between failed and responsive
//	corrupt 3 b                  set the nodes whose storage is corrupt
//	hosts x=(a,1) | zones x=(b)  set the nodes' host labels or zones
//	barrier 2 | acks 2 | forbid  settings for all nodes
//	tick 5000
func TestAdoption(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/adoption", func(t *testing.T, path string) {
		w := &adoptionScript{set: Settings{NodeTimeout: short, ReplicaMigration: true, MigrationBarrier: 1}, orphans: make(map[slotmap.NodeID]map[epoch.ShardID]int64)}
		datadriven.RunTest(t, path, w.run)
	})
}

type adoptionScript struct {
	set          Settings
	founders     []epoch.Founder
	nodes        []slotmap.NodeID
	silent       []slotmap.NodeID
	corrupt      []slotmap.NodeID
	hosts, zones map[slotmap.NodeID]string
	orphans      map[slotmap.NodeID]map[epoch.ShardID]int64
}

func (w *adoptionScript) run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "cluster":
		w.cluster(d)
	case "silent":
		w.silent = nil
		for _, arg := range d.CmdArgs {
			w.silent = append(w.silent, digitID(arg.Key))
		}
	case "corrupt":
		w.corrupt = nil
		for _, arg := range d.CmdArgs {
			w.corrupt = append(w.corrupt, digitID(arg.Key))
		}
	case "hosts":
		w.hosts = domainsByNode(d)
	case "zones":
		w.zones = domainsByNode(d)
	case "barrier":
		w.set.MigrationBarrier = number(t, d.CmdArgs[0].Key)
	case "acks":
		w.set.ReplicationAcks = number(t, d.CmdArgs[0].Key)
	case "forbid":
		w.set.ReplicaMigration = false
	case "tick":
		return w.tick(t, int64(number(t, d.CmdArgs[0].Key)))
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return ""
}

func (w *adoptionScript) cluster(d *datadriven.TestData) {
	w.founders, w.nodes = nil, nil
	slot := uint16(0)
	for i, arg := range d.CmdArgs {
		name, without := strings.CutPrefix(arg.Key, "none-")
		f := epoch.Founder{Shard: digitID(name), Primary: digitID(name), Epoch: uint64(i + 1), Replicas: digitIDs(arg.Vals)}
		if !without {
			last := slot + 100
			if i == len(d.CmdArgs)-1 {
				last = slots - 1
			}
			f.Slots = []slotmap.Range{{First: slot, Last: last}}
			slot = last + 1
		}
		w.founders = append(w.founders, f)
		w.nodes = append(append(w.nodes, f.Primary), f.Replicas...)
	}
	slices.Sort(w.nodes)
}

func (w *adoptionScript) tick(t *testing.T, now int64) string {
	g, err := epoch.Form(digitID("f"), w.founders)
	if err != nil {
		t.Fatal(err)
	}
	out := ""
	for _, self := range w.nodes {
		if slices.Contains(w.silent, self) {
			continue
		}
		tab := New(Record{ID: self, Shard: self}, w.set, 0)
		tab.grouped = true
		for _, id := range w.nodes {
			if id != self {
				tab.accept(&Record{ID: id, Primary: g.ShardOf(id).Primary, Version: 1, BusPort: 1}, 0)
				tab.answered(id, 0)
				tab.peers[id].failed = slices.Contains(w.silent, id)
			}
		}
		for _, id := range w.corrupt {
			tab.peers[id].Storage = StorageCorrupt
		}
		for id, p := range tab.peers {
			p.HostLabel, p.Zone = w.hosts[id], w.zones[id]
		}
		tab.Learn(g, now)
		tab.SetLink(false, false)
		tab.up.ok, tab.orphans = true, w.orphans[self]
		if a := tab.Adopt(now); a != nil {
			out += digits([]slotmap.NodeID{self}) + " moves to " + digits([]slotmap.NodeID{a.To.Primary}) + "\n"
		}
		w.orphans[self] = tab.orphans
	}
	if out == "" {
		return "no replica moves"
	}
	return out
}

func domainsByNode(d *datadriven.TestData) map[slotmap.NodeID]string {
	domains := map[slotmap.NodeID]string{}
	for _, arg := range d.CmdArgs {
		for _, id := range digitIDs(arg.Vals) {
			domains[id] = arg.Key
		}
	}
	return domains
}
