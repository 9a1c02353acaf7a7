package cluster

import (
	"fmt"
	"log/slog"
	"regexp"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// moved restarts all members with their options modified by change.
func moved(members []*member, change func(i int, o *Options)) {
	for _, m := range members {
		m.stop()
	}
	for i, m := range members {
		change(i, &m.o)
		m.start()
	}
}

// All nodes restart with only IPv6 addresses and find each other by host name.
func TestFoundByHostname(t *testing.T) {
	testnode.NeedAddress(t, "::1")
	t.Parallel()
	bed := newTestbed(t)
	names := testnode.NewDNSServer(t)
	var members []*member
	for i := range 3 {
		o := bed.options(short)
		o.Settings.DNSServer, o.Settings.AnnounceHostname = names.Addr, fmt.Sprintf("node-%d.test", i)
		members = append(members, start(t, o))
	}
	join(t, members)
	log := new(logBuffer)
	moved(members, func(_ int, o *Options) {
		o.Bind = []string{"::1"}
		o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		names.Set(o.Settings.AnnounceHostname, "::1")
	})
	settled(t, members)
	if n := members[0].viewOf(members[2].id()); n.IP != "::1" || n.Hostname != "node-2.test" {
		t.Errorf("node has unexpected address %s and host name %s", n.IP, n.Hostname)
	}
	// If the search by host name fails too, its error follows after a semicolon.
	oldAddressOnly := regexp.MustCompile(`failed to reach a node.* err="[^;"]*127\.0\.0\.1:[^;"]*"`)
	if line := oldAddressOnly.FindString(log.String()); line != "" {
		t.Errorf("a node that had been found was contacted at its old address: %s", line)
	}
}

// The seed name resolves to all nodes and to an unrelated node, which must not become a member.
func TestFoundBySeeds(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	names, log := testnode.NewDNSServer(t), new(logBuffer)
	members := bed.form(4, short)
	seeds := []string{fmt.Sprintf("all.test:%d", members[0].BusPort())}
	moved(members, func(i int, o *Options) {
		o.Bind = []string{fmt.Sprintf("127.0.8.%d", i+1)}
		o.Network, o.BusPort = nil, members[0].o.BusPort
		o.Settings.DNSServer, o.Settings.Seeds = names.Addr, seeds
		o.Logger = slog.New(slog.NewTextHandler(log, nil))
	})
	poll.Within(t, "an unresolvable name is logged", 20*time.Second, func() bool {
		return log.has("failed to find a known node through cluster-seeds") && log.has("all.test on "+names.Addr+": no such host")
	})
	unrelated := bed.options(short)
	unrelated.Bind, unrelated.BusPort = []string{"127.0.8.9"}, members[0].o.BusPort
	unrelated.Settings = members[0].o.Settings
	other := start(t, unrelated)
	names.Set("all.test", "127.0.8.9", "127.0.8.1", "127.0.8.2", "127.0.8.3", "127.0.8.4", "127.0.8.5")
	settled(t, members)
	if n := len(other.Nodes()); n != 1 {
		t.Errorf("the unrelated node knows %d nodes", n)
	}
}

// All nodes restart at the same time, each with another node's previous port or IP address.
func TestAddressesReassigned(t *testing.T) {
	t.Parallel()
	for i, n := range []int{2, 3, 5} {
		for _, changed := range []string{"port", "IP"} {
			t.Run(fmt.Sprint(n, changed), func(t *testing.T) {
				t.Parallel()
				bed := newTestbed(t)
				members := bed.form(n, short)
				bind := func(k int) []string { return []string{fmt.Sprintf("127.0.%d.%d", 10+i, 1+k%n)} }
				ports := make([]int, n)
				for k := range ports {
					ports[k] = freePort(t)
				}
				at := func(o *Options, k int) {
					o.Network, o.Bind, o.BusPort = nil, bind(0), ports[k%n]
					if changed == "IP" {
						o.Bind, o.BusPort = bind(k), ports[0]
					}
				}
				for k, m := range members { // one at a time, to addresses private to this test
					m.stop()
					at(&m.o, k)
					m.start()
					settled(t, members)
				}
				moved(members, func(k int, o *Options) { at(o, k+1) })
				t.Logf("converged after %v", settled(t, members))
			})
		}
	}
}

// If a node announces an address that is only reachable from outside, the log identifies the node
// and the setting to change.
func TestUnreachableAnnouncement(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	names, log := testnode.NewDNSServer(t), new(logBuffer)
	names.Set("node.test", "127.0.0.1")
	o := bed.options(short)
	o.Settings.AnnounceIP, o.Settings.AnnounceHostname = "127.0.8.77", "node.test"
	outside := start(t, o)
	o = bed.options(short)
	o.Settings.DNSServer, o.Logger = names.Addr, slog.New(slog.NewTextHandler(log, nil))
	start(t, o).Meet("127.0.0.1", 7000, outside.BusPort())
	poll.Within(t, "the cause is logged", 20*time.Second, func() bool {
		return log.has("failed to reach a node at its address or by its host name") && log.has("announces a different address: check its cluster-announce-ip")
	})
}
