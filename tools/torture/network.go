package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// network puts each node in its own network namespace on a shared bridge, so that any link can be
// cut in either direction. This process stays outside the namespaces, on the bridge's address, and
// can always reach every node.
//
// A direction is cut with a permanent neighbor entry that points to an unused MAC address, so
// packets are sent but never accepted. The sender sees no error, the opposite direction is
// unaffected, and no packet filter is needed.
type network struct {
	prefix    string // name prefix of namespaces and links; includes the PID
	subnet    string // the first three bytes of the addresses
	nodes     int
	throttled map[int]bool // nodes with a queuing discipline
}

// namespacePrefix, followed by the PID, starts the names of all namespaces and file systems that
// this command creates.
const namespacePrefix = "cairntorture"

// newNetwork creates the bridge and namespaces. It requires root and ip(8).
func newNetwork(nodes int) (_ *network, err error) {
	if os.Getuid() != 0 {
		return nil, errors.New("not root")
	}
	removeStale()
	n := &network{prefix: fmt.Sprint(namespacePrefix, os.Getpid(), "-"), subnet: fmt.Sprintf("10.%d.%d", 64+rand.IntN(128), rand.IntN(256)), nodes: nodes}
	n.throttled = make(map[int]bool)
	defer func() {
		if err != nil {
			n.close()
		}
	}()
	bridge := n.bridge()
	if err := ip("link", "add", bridge, "type", "bridge"); err != nil {
		return nil, err
	}
	for _, args := range [][]string{{"link", "set", bridge, "up"}, {"addr", "add", n.subnet + ".254/24", "dev", bridge}} {
		if err := ip(args...); err != nil {
			return nil, err
		}
	}
	for i := range nodes {
		if err := n.join(i); err != nil {
			return nil, err
		}
	}
	for from := range nodes {
		if err := n.heal(from); err != nil {
			return nil, err
		}
	}
	return n, nil
}

func (n *network) bridge() string         { return fmt.Sprint("ct", os.Getpid()) }
func (n *network) namespace(i int) string { return n.prefix + strconv.Itoa(i) }
func (n *network) link(i int) string      { return fmt.Sprint(n.bridge(), ".", i) }
func (n *network) host(i int) string      { return fmt.Sprint(n.subnet, ".", i+1) }
func (n *network) hardware(i int) string  { return fmt.Sprintf("02:ca:17:00:00:%02x", i+1) }

// blackholeMAC is a MAC address that no link uses.
const blackholeMAC = "02:ca:17:ff:ff:ff"

// join creates a node's namespace and connects it to the bridge.
func (n *network) join(i int) error {
	ns, link := n.namespace(i), n.link(i)
	for _, args := range [][]string{
		{"netns", "add", ns},
		{"link", "add", link, "type", "veth", "peer", "name", "eth0", "address", n.hardware(i), "netns", ns},
		{"link", "set", link, "master", n.bridge(), "up"},
		{"-n", ns, "link", "set", "lo", "up"},
		{"-n", ns, "addr", "add", n.host(i) + "/24", "dev", "eth0"},
		{"-n", ns, "link", "set", "eth0", "up"},
	} {
		if err := ip(args...); err != nil {
			return err
		}
	}
	return nil
}

// cut drops the traffic from one node to another.
func (n *network) cut(from, to int) error { return n.route(from, map[int]string{to: blackholeMAC}) }

// isolate drops the traffic from a node to all others, from them to the node, or both.
func (n *network) isolate(node int, out, in bool) (err error) {
	for other := range n.nodes {
		if out && other != node {
			err = errors.Join(err, n.cut(node, other))
		}
		if in && other != node {
			err = errors.Join(err, n.cut(other, node))
		}
	}
	return err
}

// throttle limits the traffic from a node's port to another node, in bytes per second. It requires
// tc(8), and a kernel with HTB and u32.
func (n *network) throttle(from, port, to, rate int) error {
	if !n.throttled[from] {
		if err := n.tc(from, "qdisc add dev eth0 root handle 1: htb"); err != nil {
			return errors.Join(errors.ErrUnsupported, err)
		}
		n.throttled[from] = true
	}
	return n.tc(from, fmt.Sprintf("class replace dev eth0 parent 1: classid 1:%d htb rate %dbps", to+1, rate),
		fmt.Sprintf("filter add dev eth0 parent 1: protocol ip u32 match ip dst %s match ip sport %d 0xffff flowid 1:%d", n.host(to), port, to+1))
}

func (n *network) tc(node int, commands ...string) error {
	return runTool("tc", strings.Join(commands, "\n")+"\n", "-n", n.namespace(node), "-batch", "-")
}

// heal restores all outgoing traffic of a node.
func (n *network) heal(from int) error {
	if n.throttled[from] {
		if err := n.tc(from, "qdisc del dev eth0 root"); err != nil {
			return err
		}
		delete(n.throttled, from)
	}
	hardware := make(map[int]string)
	for to := range n.nodes {
		if to != from {
			hardware[to] = n.hardware(to)
		}
	}
	return n.route(from, hardware)
}

// route sets a node's neighbor entries to the given MAC addresses.
func (n *network) route(from int, hardware map[int]string) error {
	var lines strings.Builder
	for to, address := range hardware {
		fmt.Fprintln(&lines, "neigh replace", n.host(to), "lladdr", address, "dev eth0 nud permanent")
	}
	return runTool("ip", lines.String(), "-n", n.namespace(from), "-batch", "-")
}

func (n *network) close() {
	for i := range n.nodes {
		_ = ip("netns", "del", n.namespace(i))
	}
	_ = ip("link", "del", n.bridge())
}

// removeStale removes the namespaces and bridges left by killed runs.
func removeStale() {
	names, err := os.ReadDir("/run/netns")
	if err != nil {
		return
	}
	for _, e := range names {
		if stale(e.Name()) {
			_ = ip("netns", "del", e.Name())
			_ = ip("link", "del", "ct"+processOf(e.Name()))
		}
	}
}

// stale reports whether name was created by a run of this command that has exited.
func stale(name string) bool {
	pid := processOf(name)
	_, err := os.Stat("/proc/" + pid)
	return pid != "" && errors.Is(err, os.ErrNotExist)
}

func processOf(name string) string {
	rest, ours := strings.CutPrefix(name, namespacePrefix)
	if !ours {
		return ""
	}
	pid, _, _ := strings.Cut(rest, "-")
	return pid
}

func ip(args ...string) error { return runTool("ip", "", args...) }

// runTool runs a program with lines as its standard input.
func runTool(name, lines string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(lines)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
