package cluster

import (
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const short = time.Second // node timeout in tests

func TestForm(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	members := bed.form(3, short)
	for slot, want := range map[uint16]int{0: 0, 5460: 0, 5462: 1, 16383: 2} {
		for _, m := range members {
			v := m.View()
			if got := v.Owner(slot); got == nil || got.ID != members[want].id() {
				t.Errorf("slot %d has unexpected owner %v", slot, got)
			}
			if v.Owns(slot) != (m == members[want]) {
				t.Errorf("slot %d: Owns returned %v", slot, v.Owns(slot))
			}
		}
	}
}

func TestSixNodesLoseTwo(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(6, 2*short)
		lost, rest := members[:2], members[2:]
		bed.split(1, lost...)
		took := poll.Within(t, "the majority agrees that both have failed", 40*time.Second, allMembers(rest, func(m *member) bool {
			return m.failed(lost[0].id()) && m.failed(lost[1].id()) && !m.View().Up()
		}))
		t.Logf("four of six agree on two failures after %v", took)
		poll.Within(t, "the minority goes down without marking any node as failed", 40*time.Second, allMembers(lost, func(m *member) bool {
			n := m.viewOf(rest[0].id())
			return !m.View().Up() && n.Suspected && !n.Fail
		}))
		if n, ok := rest[0].FailureReports(string(lost[0].id())); !ok || n < 2 {
			t.Errorf("got %d failure reports, want at least 2", n)
		}
		bed.heal()
		t.Logf("healed after %v", settled(t, members))
	})
}

func TestKillAndRestart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, short)
		before, epoch := members[1].signature(), members[2].View().Self().Epoch
		victim := members[2].id()
		members[2].stop()
		took := poll.Within(t, "the failure is agreed on", 40*time.Second, allMembers(members[:2], func(m *member) bool {
			return m.failed(victim) && !m.View().Up()
		}))
		t.Logf("failure agreed on after %v with a node timeout of %v", took, short)
		members[2].o.BusPort = 0
		members[2].o.Port = members[2].BusPort() - topology.BusPortOffset // the same bus port as before
		members[2].start()
		t.Logf("recovered after %v", settled(t, members))
		if members[2].id() != victim || members[2].View().Self().Epoch != epoch || members[0].signature() != before {
			t.Errorf("the restart changed the cluster state:\n%s\n%s", before, members[0].signature())
		}
	})
}

// A node may restart at another address. The others recognize it by its ID.
func TestAddressChange(t *testing.T) {
	testnode.NeedAddress(t, "127.0.0.2")
	t.Parallel()
	bed := newTestbed(t)
	members := bed.form(3, short)
	for _, m := range members[1:] { // only the first member keeps its address
		m.stop()
		m.o.Bind = []string{"127.0.0.2"}
		m.o.Port = 7777
		m.start()
	}
	settled(t, members)
	poll.Until(t, "all nodes know the new address", allMembers(members, func(m *member) bool {
		n := m.viewOf(members[2].id())
		return n.IP == "127.0.0.2" && n.Port == 7777 && n.Endpoint(false) == "127.0.0.2:7777"
	}))
}

// All nodes restart on new ports, one after another, so all stored addresses are stale.
func TestAllAddressesChange(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	members := bed.form(3, short)
	was := map[int]bool{}
	for _, m := range members {
		was[m.BusPort()] = true
		m.stop()
	}
	slices.Reverse(members)
	for _, m := range members {
		m.o.BusPort = freePort(t)
		m.start()
	}
	settled(t, members)
	for port := range was {
		poll.Until(t, "the old ports are released", func() bool {
			l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
			if err == nil {
				_ = l.Close()
			}
			return err == nil
		})
	}
}

func TestAllRestart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, short)
		before := members[0].View()
		for _, m := range members {
			m.stop()
		}
		for i, m := range members {
			m.o.BusPort, m.o.Port = 0, m.BusPort()-topology.BusPortOffset
			m.start()
			if i == 0 && m.View().Up() {
				t.Error("an isolated node of three reports that it is up")
			}
		}
		settled(t, members)
		for _, n := range before.Nodes() {
			now := members[1].View().Node(n.ID)
			if now == nil || now.Epoch != n.Epoch || now.ShardID != n.ShardID {
				t.Errorf("%v changed to %v", n, now)
			}
		}
	})
}

func TestForget(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, short)
		gone, rest := members[2], members[:2]
		if err := gone.DelSlots(slotmap.SetOf(gone.View().Self().Slots), false); err != nil {
			t.Fatal(err)
		}
		for _, m := range rest {
			for range 2 { // repeating FORGET is not an error while the ban lasts
				if err := m.Forget(string(gone.id())); err != nil {
					t.Fatal(err)
				}
			}
			if err := m.Forget(string(m.id())); err == nil || err.Error() != "I tried hard but I can't forget myself..." {
				t.Error(err)
			}
			if err := m.Forget(strings.Repeat("0", 40)); err == nil || err.Error() != "Unknown node "+strings.Repeat("0", 40) {
				t.Error(err)
			}
		}
		// The forgotten node still knows the others and keeps contacting them.
		time.Sleep(10 * time.Second)
		for _, m := range rest {
			if m.viewOf(gone.id()) != nil {
				t.Error("the forgotten node reappeared")
			}
		}
		gone.Meet("127.0.0.1", 7000, rest[0].BusPort())
		poll.Within(t, "MEET lifts the ban", 20*time.Second, func() bool { return rest[0].viewOf(gone.id()) != nil })
	})
}

// A node is removed and immediately added again, as redis-cli's del-node and add-node do. The node
// meets only one member, but all other members must lift their bans as well.
func TestForgottenNodeIsAddedAgain(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, short)
		extra := start(t, bed.options(short))
		all := append(slices.Clone(members), extra)
		for range 2 {
			extra.Meet("127.0.0.1", 7000, members[0].BusPort())
			poll.Within(t, "all nodes know the node before the ban expires", time.Minute*3/4, allMembers(all, func(m *member) bool {
				return m.reaches(len(all))
			}))
			for _, m := range members {
				if err := m.Forget(string(extra.id())); err != nil {
					t.Fatal(err)
				}
			}
			if err := extra.Reset(false); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestReset(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, short)
		m := members[0]
		id, epoch := m.id(), m.View().Self().Epoch
		if err := m.Reset(false); err != nil {
			t.Fatal(err)
		}
		if v := m.View(); v.Self().ID != id || len(v.Nodes()) != 1 || v.Assigned() != 0 || v.Up() || v.Self().Epoch != epoch {
			t.Errorf("unexpected state after a soft reset: %v", v.Self())
		}
		// The others learn of the reset only when memberlist's periodic state exchange picks m.
		poll.Within(t, "the other nodes see its slots as unassigned", 5*time.Minute, allMembers(members[1:], func(m *member) bool {
			return m.View().Owner(0) == nil && !m.View().Up()
		}))
		if err := m.Reset(true); err != nil {
			t.Fatal(err)
		}
		if v := m.View(); v.Self().ID == id || v.Self().Epoch != 0 || v.CurrentEpoch() != 0 {
			t.Errorf("unexpected state after a hard reset: %v", v.Self())
		}
		for _, other := range members[1:] {
			if err := other.Forget(string(id)); err != nil {
				t.Fatal(err)
			}
		}
		m.Meet("127.0.0.1", 7000, members[1].BusPort())
		poll.Within(t, "all nodes know each other", 20*time.Second, func() bool { return len(m.Nodes()) == 3 })
		if err := m.AddSlots(set(0, 5460)); err != nil {
			t.Fatal(err)
		}
		settled(t, members)
	})
}

// An unrelated node at a dead node's address is not mistaken for it and learns nothing.
func TestReusedAddress(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, short)
		old := members[2]
		id, port := old.id(), old.BusPort()
		old.stop()
		o := bed.options(short)
		o.BusPort = port
		unrelated := start(t, o)
		other := start(t, bed.options(short)) // the unrelated node has its own cluster
		unrelated.Meet("127.0.0.1", 7000, other.BusPort())
		poll.Within(t, "the unrelated nodes meet", 20*time.Second, func() bool { return len(other.Nodes()) == 2 })
		poll.Within(t, "the old node has failed", 40*time.Second, func() bool { return members[0].failed(id) })
		for _, m := range members[:2] {
			if len(m.Nodes()) != 3 || m.viewOf(unrelated.id()) != nil {
				t.Error("the clusters have merged")
			}
		}
		if len(unrelated.Nodes()) != 2 || len(other.Nodes()) != 2 {
			t.Error("the unrelated node has learned of the cluster")
		}
		old.o.BusPort = bed.options(short).BusPort
		old.start()
	})
}

func TestSecrets(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	var members []*member
	for _, secret := range []string{"quarry", "quarry", "gravel", ""} {
		o := bed.options(short)
		o.Secret = secret
		members = append(members, start(t, o))
	}
	for _, m := range members[1:] {
		m.Meet("127.0.0.1", 7000, members[0].BusPort())
	}
	poll.Within(t, "nodes with the same secret meet", 20*time.Second, func() bool {
		return members[0].reaches(2) && members[1].reaches(2)
	})
	for _, m := range members[2:] {
		if len(m.Nodes()) != 1 {
			t.Error("a node joined without the secret")
		}
	}
	if len(members[0].Nodes()) != 2 {
		t.Error("a node without the secret was added")
	}
	o := bed.options(short)
	o.Bind = nil
	if _, err := Start(o); err == nil || !strings.Contains(err.Error(), "cluster-bus-secret") {
		t.Errorf("listening publicly without a secret: got %v, want an error", err)
	}
}

// Two single nodes have the same epoch, 0, until they meet.
func TestEpochCollision(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		var members []*member
		for range 3 {
			members = append(members, start(t, bed.options(short)))
		}
		for _, m := range members[1:] {
			m.Meet("127.0.0.1", 7000, members[0].BusPort())
		}
		poll.Within(t, "all epochs differ", 30*time.Second, func() bool {
			seen := make(map[uint64]bool)
			for _, n := range members[0].Nodes() {
				seen[n.Epoch] = true
			}
			return len(seen) == 3 && members[0].signature() == members[1].signature()
		})
	})
}

// holds returns a withKeys function that reports the given number of keys.
func holds(keys int64) func(func(int64) error) error {
	return func(fn func(int64) error) error { return fn(keys) }
}

// TestSlotMoves runs the commands that redis-cli --cluster fix and reshard send to move a slot.
func TestSlotMoves(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, short)
		a, b, c := members[0], members[1], members[2]
		must := func(errs ...error) {
			t.Helper()
			for _, err := range errs {
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		must(b.Import(7, string(a.id())), a.Migrate(7, string(b.id())))
		if !b.View().Importing(7) || a.View().Migrating(7).ID != b.id() || len(a.Marks()) != 1 {
			t.Error("the importing and migrating marks are not visible")
		}
		if err := a.Assign(7, string(b.id()), holds(1)); err == nil || !strings.HasPrefix(err.Error(), "Can't assign hashslot 7") {
			t.Errorf("assigning a slot that has keys: got %v, want an error", err)
		}
		must(b.Assign(7, string(b.id()), holds(0)), a.Assign(7, string(b.id()), holds(0)), c.Assign(7, string(b.id()), holds(0)))
		if a.View().Owner(7).ID != b.id() || c.View().Owner(7).ID != b.id() || a.View().Migrating(7) != nil {
			t.Error("the slot was not reassigned immediately")
		}
		settled(t, members)
		poll.Within(t, "c learns b's new epoch", 20*time.Second, func() bool { return c.View().CurrentEpoch() == 4 })

		// As in redis-cli --cluster fix, c takes slot 8 from a without notifying a.
		must(c.DelSlots(set(8, 8), true), c.AddSlots(set(8, 8)), c.Stable(8))
		if !c.View().Owns(8) {
			t.Error("the slot was not claimed immediately")
		}
		_, bumped, err := c.Bump()
		must(err)
		if !bumped {
			t.Error("the epoch was not bumped")
		}
		poll.Within(t, "slot 8 is claimed", 40*time.Second, allMembers(members, func(m *member) bool {
			o := m.View().Owner(8)
			return o != nil && o.ID == c.id()
		}))
		settled(t, members)

		// A slot deleted only on its owner becomes unassigned everywhere.
		must(a.DelSlots(set(9, 9), false))
		poll.Within(t, "slot 9 is unassigned", 40*time.Second, allMembers(members, func(m *member) bool {
			return m.View().Owner(9) == nil && !m.View().Up()
		}))
		must(b.AddSlots(set(9, 9)))
		settled(t, members)
	})
}

// Settings can be changed at runtime.
func TestConfigure(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, 20*time.Second)
		s := members[0].o.Settings
		s.NodeTimeout, s.AnnounceHostname, s.Endpoint, s.AllowReadsWhenDown = short, "cairn.example", EndpointHostname, true
		s.Zone = "eu-1a"
		for _, m := range members {
			if err := m.Configure(s); err != nil {
				t.Fatal(err)
			}
		}
		poll.Within(t, "the host name and the zone are known", 20*time.Second, func() bool {
			owner := members[1].View().Owner(0)
			return owner.Endpoint(false) == "cairn.example:7000" && owner.Zone == "eu-1a"
		})
		settled(t, members)
		members[2].stop()
		poll.Within(t, "the new timeout takes effect", 30*time.Second, func() bool {
			return members[0].failed(members[2].id()) && !members[0].View().Up()
		})
		if v := members[0].View(); !v.ReadsWhenDown() {
			t.Error("reads are rejected")
		}
		s.RequireFullCoverage = false
		if err := members[0].Configure(s); err != nil {
			t.Fatal(err)
		}
		poll.Within(t, "the cluster is up without full coverage", 20*time.Second, members[0].View().Up)
		members[2].start()
	})
}

// Configure reports a failure to save nodes.conf, even when it then restarts gossip for a new
// node timeout.
func TestConfigureReportsSaveError(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	errDisk := errors.New("disk failure")
	disk := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(errorfs.Op) error { return errDisk })}
	o := bed.options(short)
	o.FS, o.ConfigFile = errorfs.Wrap(vfs.NewMem(), disk), "nodes.conf"
	m := start(t, o)
	disk.On()
	defer disk.Off()
	s := o.Settings
	s.AnnounceHostname = "cairn.example"
	for _, timeout := range []time.Duration{short, 2 * short} {
		s.NodeTimeout = timeout
		if err := m.Configure(s); !errors.Is(err, errDisk) {
			t.Errorf("node timeout %v: got %v, want the disk's error", timeout, err)
		}
	}
}

// Start rejects a malformed nodes.conf, with an error that identifies the problem.
func TestMalformedNodesConf(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	o := bed.options(short)
	for text, want := range map[string]string{
		"nonsense\n": "line 1",
		"0123456789012345678901234567890123456789 :1@2 master - 0 0 0 connected 5-4\n":         "line 1",
		"0123456789012345678901234567890123456789 :1@2 master - 0 0 0 connected 5\nvars x 1\n": "myself",
	} {
		if err := os.WriteFile(o.ConfigFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if c, err := Start(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
			if c != nil {
				_ = c.Close()
			}
		}
	}
}
