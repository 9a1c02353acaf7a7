package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// In these tests, a cluster starts without directives for the cluster bus.

const clusterPassword = "correct-horse"

var withPassword = []string{"--requirepass", clusterPassword, "--masterauth", clusterPassword}

// startMember starts a node in cluster mode. The test logs in to it with password.
func startMember(t *testing.T, program, password string, args ...string) *testnode.Node {
	t.Helper()
	o := testnode.CairnOptions(program, filepath.Join(t.TempDir(), "node"),
		append([]string{"--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout}, args...)...)
	o.Password = password
	return testnode.Start(t, o)
}

func meet(from, to *testnode.Node) error {
	v, err := from.Do("CLUSTER", "MEET", to.Host(), strconv.Itoa(to.Port))
	return errors.Join(err, v.Err())
}

func mustMeet(t *testing.T, from, to *testnode.Node) {
	t.Helper()
	if err := meet(from, to); err != nil {
		t.Fatal(err)
	}
}

func wantRejection(t *testing.T, from, to *testnode.Node, reason string) {
	t.Helper()
	if err := meet(from, to); err == nil || !strings.Contains(err.Error(), reason) {
		t.Fatalf("CLUSTER MEET: got %v, want an error with %q", err, reason)
	}
	awaitLog(t, from, reason)
}

func awaitLog(t *testing.T, n *testnode.Node, text string) {
	t.Helper()
	poll.Until(t, "the log contains "+text, func() bool { return strings.Contains(n.Log(), text) })
}

func awaitClusterField(t *testing.T, name, want string, nodes ...*testnode.Node) {
	t.Helper()
	for _, n := range nodes {
		poll.Succeeds(t, time.Minute, func() error {
			v, err := n.Do("CLUSTER", "INFO")
			if got := wire.Fields(v.Text)[name]; got != want {
				err = errors.Join(err, fmt.Errorf("port %d: %s is %q, not %q", n.Port, name, got, want))
			}
			return err
		})
	}
}

// awaitWhole waits until the nodes are all the members, serve, and reach each other.
func awaitWhole(t *testing.T, nodes ...*testnode.Node) {
	t.Helper()
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		poll.Succeeds(t, time.Minute, func() error {
			if lines := do(t, n, "CLUSTER", "NODES"); strings.Contains(lines, "fail") || strings.Contains(lines, "disconnected") {
				return fmt.Errorf("port %d:\n%s", n.Port, lines)
			}
			return nil
		})
	}
}

// wantClosed checks that the nodes serve no kind of connection to a bus without a secret.
func wantClosed(t *testing.T, nodes ...*testnode.Node) {
	t.Helper()
	awaitClusterField(t, "cluster_bus", "closed", nodes...)
	bus, err := gossip.Listen(gossip.BusOptions{Bind: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	for _, n := range nodes {
		for kind := range 2 * gossip.FirstKind {
			conn, err := bus.Dial(t.Context(), "127.0.0.1:"+strconv.Itoa(n.Port+10000), kind)
			if err == nil {
				_ = conn.Close()
			}
			if !errors.Is(err, gossip.ErrHandshake) {
				t.Errorf("port %d, kind %d: got %v, want a failed handshake", n.Port, kind, err)
			}
		}
	}
}

// runCairn runs a subcommand with the password of the cluster.
func runCairn(t *testing.T, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testnode.Binary(t), args...)
	cmd.Env = append(os.Environ(), "CAIRN_PASSWORD="+clusterPassword)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func awaitStatusNote(t *testing.T, n *testnode.Node, note string) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		if out, _ := runCairn(t, "cluster", "status", "--user", "default", n.Addr()); !strings.Contains(strings.Join(strings.Fields(out), " "), note) {
			return fmt.Errorf("the status lacks %q:\n%s", note, out)
		}
		return nil
	})
}

func secretFile(n *testnode.Node) string { return filepath.Join(n.Dir, "nodes.conf.secret") }

func firstSecret(t *testing.T, n *testnode.Node) string {
	t.Helper()
	text, err := os.ReadFile(secretFile(n))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(text))[0]
}

// TestPasswordClosesTheBus covers each source of a password. Only one of them sets masterauth.
func TestPasswordClosesTheBus(t *testing.T) {
	testnode.Parallel(t)
	program, dir := testnode.Binary(t), t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	rules := "default on >" + clusterPassword + " ~* &* +@all"
	open, other := startMember(t, program, ""), startMember(t, program, "other", "--requirepass", "other", "--masterauth", "other")
	careless := startMember(t, program, "", "--masterauth", clusterPassword)
	for name, args := range map[string][]string{
		"requirepass":      withPassword,
		"requirepass-file": {"--requirepass-file", file("password", clusterPassword)},
		"aclfile":          {"--aclfile", file("users.acl", "user "+rules)},
		"user":             append([]string{"--user"}, strings.Fields(rules)...),
	} {
		t.Run(name, func(t *testing.T) {
			a, b := startMember(t, program, clusterPassword, args...), startMember(t, program, clusterPassword, args...)
			if out, err := runCairn(t, "cluster", "create", a.Addr(), b.Addr(), "--replicas", "0", "--yes"); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			wantClosed(t, a, b)
			wantRejection(t, open, a, "admits only nodes that can log in")
			wantRejection(t, other, b, "WRONGPASS")
			wantRejection(t, careless, a, "no node whose clients need no password")
			wantRejection(t, a, open, "needs no password")
			wantRejection(t, b, other, "WRONGPASS")
			awaitWhole(t, a, b)
			awaitClusterField(t, "cluster_known_nodes", "1", open, other, careless)

			do(t, a, "ACL", "SETUSER", "app", "on", ">app", "~*", "+@all", "-@admin", "+cluster")
			if v, err := a.Do("ACL", "DRYRUN", "app", "CAIRN.BUSSECRET", "alone"); err != nil || !strings.Contains(v.Text, "no permissions") {
				t.Errorf("got %v, %v; want that an application cannot get the secret", v, err)
			}
			config, err := a.Do("CONFIG", "GET", "*")
			shown := strings.Join(config.Strings(), " ") + a.Log() + b.Log() + do(t, a, "INFO", "everything") + do(t, a, "CLUSTER", "INFO")
			if secret := firstSecret(t, a); err != nil || secret != firstSecret(t, b) || strings.Contains(shown, secret) {
				t.Errorf("wrong secret: it differs between the nodes, or is shown (%v)", err)
			}
		})
	}
}

// TestGeneratedSecretsMerge joins two groups that have their own secrets while a member is down,
// and follows a node through the loss of its secret and a reset.
func TestGeneratedSecretsMerge(t *testing.T) {
	testnode.Parallel(t)
	var nodes []*testnode.Node
	for range 4 {
		nodes = append(nodes, startMember(t, testnode.Binary(t), clusterPassword, withPassword...))
	}
	a, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
	restart := func(n *testnode.Node, meanwhile func()) {
		n.Kill()
		meanwhile()
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	mustMeet(t, a, b)
	mustMeet(t, c, d)
	awaitClusterField(t, "cluster_known_nodes", "2", nodes...)
	restart(d, func() {
		mustMeet(t, b, c)
		awaitClusterField(t, "cluster_known_nodes", "4", a, b, c)
	})
	do(t, a, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	awaitWhole(t, nodes...)
	wantClosed(t, nodes...)

	restart(d, func() { _ = os.Remove(secretFile(d)) })
	mustMeet(t, d, a)
	awaitWhole(t, nodes...)
	wantClosed(t, d)

	if out, err := runCairn(t, "cluster", "remove", a.Addr(), d.Addr(), "--yes"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if _, err := os.Stat(secretFile(d)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, want no secret on a removed node", err)
	}
}

func TestRedisCLIJoinsNodesWithAPassword(t *testing.T) {
	testnode.Parallel(t)
	var nodes []*testnode.Node
	for range 4 {
		nodes = append(nodes, startMember(t, testnode.Binary(t), clusterPassword, "--requirepass", clusterPassword))
	}
	manage(t, "create", nodes[0].Addr(), nodes[1].Addr(), nodes[2].Addr(), "-a", clusterPassword)
	awaitWhole(t, nodes[:3]...)
	manage(t, "add-node", nodes[3].Addr(), nodes[1].Addr(), "-a", clusterPassword)
	awaitWhole(t, nodes...)
	wantClosed(t, nodes...)
}

// TestFirstPasswordClosesTheBus sets a password on an open cluster while one member is down.
func TestFirstPasswordClosesTheBus(t *testing.T) {
	testnode.Parallel(t)
	program := testnode.Binary(t)
	nodes := []*testnode.Node{startMember(t, program, ""), startMember(t, program, ""), startMember(t, program, "")}
	a, b, absent := nodes[0], nodes[1], nodes[2]
	if err := errors.Join(testnode.FormCluster(nodes, time.Minute), testnode.WaitVoters(nodes, 3, time.Minute)); err != nil {
		t.Fatal(err)
	}
	awaitClusterField(t, "cluster_bus", "open", nodes...)
	absent.Kill()
	do(t, a, "CAIRN.ACL", "SETUSER", "default", ">"+clusterPassword)
	for _, n := range nodes {
		n.SetPassword(clusterPassword)
	}
	awaitClusterField(t, "cluster_bus_pending", absent.Addr(), a, b)
	awaitStatusNote(t, a, "reachable, or removed: "+absent.Addr())
	wantRejection(t, startMember(t, program, ""), a, "admits only nodes that can log in")

	// This node needs no password of its own, because it receives the default user.
	added := startMember(t, program, "", "--masterauth", clusterPassword)
	mustMeet(t, added, b)
	added.SetPassword(clusterPassword)
	awaitClusterField(t, "cluster_bus_pending", absent.Addr(), added)
	if err := absent.Launch(); err != nil {
		t.Fatal(err)
	}
	nodes = append(nodes, added)
	wantClosed(t, nodes...)
	awaitWhole(t, nodes...)

	do(t, b, "ACL", "SETUSER", "default", "nopass")
	awaitStatusNote(t, a, "need a password too: "+b.Addr())
}

// TestRotateGeneratedSecret follows the documented switch from a generated secret to a new one.
func TestRotateGeneratedSecret(t *testing.T) {
	testnode.Parallel(t)
	program, file := testnode.Binary(t), filepath.Join(t.TempDir(), "bus-secret")
	configured := append([]string{"--cluster-bus-secret-file", file}, withPassword...)
	write := func(secret string) {
		if err := errors.Join(os.WriteFile(file+".new", []byte(secret+"\n"), 0o600), os.Rename(file+".new", file)); err != nil {
			t.Fatal(err)
		}
	}
	restart := func(n *testnode.Node) error {
		n.Kill()
		n.SetArgs(append([]string{"--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout}, configured...)...)
		return n.Start()
	}
	generating := append([]string{"--enable-protected-configs", "yes"}, withPassword...)
	a, b := startMember(t, program, clusterPassword, generating...), startMember(t, program, clusterPassword, generating...)
	if err := testnode.FormCluster([]*testnode.Node{a, b}, time.Minute); err != nil {
		t.Fatal(err)
	}
	wantClosed(t, a, b)
	const cause = "differs from the secret that the cluster has generated"
	if v, _ := a.Do("CONFIG", "PERSIST", "cluster-bus-secret", "new"); !strings.Contains(v.Text, cause) {
		t.Errorf("CONFIG PERSIST: got %v, want an error with %q", v, cause)
	}
	write("new")
	if err := restart(a); err == nil || !strings.Contains(err.Error()+a.Log(), cause) {
		t.Fatalf("got %v, want an error with %q", err, cause)
	}
	restartEach := func() {
		t.Helper()
		for _, n := range []*testnode.Node{a, b} {
			if err := restart(n); err != nil {
				t.Fatal(err)
			}
			awaitWhole(t, a, b)
			mustMeet(t, b, a)
		}
	}
	write(firstSecret(t, a))
	restartEach()
	write("new")
	for _, n := range []*testnode.Node{a, b} {
		poll.Until(t, "the generated secret is deleted", func() bool {
			_, err := os.Stat(secretFile(n))
			return errors.Is(err, os.ErrNotExist)
		})
	}
	restartEach()
}

func TestMeetMemberWithConfiguredSecret(t *testing.T) {
	testnode.Parallel(t)
	program := testnode.Binary(t)
	for password, args := range map[string][]string{"": nil, clusterPassword: withPassword} {
		configured := append([]string{"--cluster-bus-secret", "shared"}, args...)
		member := startMember(t, program, password, configured...)
		wantRejection(t, startMember(t, program, password, args...), member, "uses cluster-bus-secret or tls-cluster")
		mustMeet(t, startMember(t, program, password, configured...), member)
		awaitClusterField(t, "cluster_known_nodes", "2", member)
	}
}

// TestUpgradeClosesTheBus upgrades a cluster that has a password. It downgrades one node while the
// bus is closing, and one after it has closed.
func TestUpgradeClosesTheBus(t *testing.T) {
	testnode.Parallel(t)
	u := newUpgrade(t, testnode.ReleasedBinary(t))
	add := func(program string) *testnode.Node {
		u.nodes = append(u.nodes, startMember(t, program, clusterPassword, withPassword...))
		return u.nodes[len(u.nodes)-1]
	}
	a, b, c := add(u.old), add(u.old), add(u.old)
	if err := errors.Join(testnode.FormCluster(u.nodes, time.Minute), testnode.WaitVoters(u.nodes, 3, time.Minute)); err != nil {
		t.Fatal(err)
	}
	do(t, a, "SET", "b", "kept")
	u.restart(a, u.new)
	awaitWhole(t, u.nodes...)

	stranger := startMember(t, u.old, "")
	mustMeet(t, stranger, a)
	awaitLog(t, a, "it can join only after a login")
	mustMeet(t, add(u.new), c)
	awaitWhole(t, u.nodes...)
	u.restart(b, u.new)
	awaitWhole(t, u.nodes...)
	u.restart(b, u.old)
	awaitWhole(t, u.nodes...)
	u.restart(b, u.new)
	awaitWhole(t, u.nodes...)
	awaitStatusNote(t, a, "reachable, or removed: "+c.Addr())
	u.restart(c, u.new)
	wantClosed(t, u.nodes...)
	awaitWhole(t, u.nodes...)
	awaitClusterField(t, "cluster_known_nodes", "1", stranger)
	wantRejection(t, a, startMember(t, u.old, clusterPassword, withPassword...), "upgrade it")

	c.SetArgs(append([]string{"--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout, "--cluster-bus-secret", firstSecret(t, c)}, withPassword...)...)
	u.restart(c, u.old)
	awaitWhole(t, u.nodes...)
	if got := do(t, a, "GET", "b"); got != "kept" {
		t.Errorf("got %q, want kept", got)
	}
}
