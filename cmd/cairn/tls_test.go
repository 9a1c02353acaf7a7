package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// tlsArgs returns the directives that enable TLS for clients, replication and the cluster bus.
func tlsArgs(t *testing.T, a *testnode.Authority) (port int, args []string) {
	t.Helper()
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	cert, key := a.Issue(t, "node")
	return port, []string{"--tls-port", strconv.Itoa(port), "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", a.File, "--tls-replication", "yes"}
}

// startTLSNodes starts cluster nodes that have both a TLS port and a plain port.
func startTLSNodes(t *testing.T, a *testnode.Authority, n int, further ...string) (nodes []*testnode.Node, ports []int) {
	t.Helper()
	for i := range n {
		port, args := tlsArgs(t, a)
		args = append(append(args, "--cluster-enabled", "yes"), further...)
		n := testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), filepath.Join(t.TempDir(), strconv.Itoa(i)), args...))
		nodes, ports = append(nodes, n), append(ports, port)
	}
	return nodes, ports
}

// cliOverTLS runs redis-cli with its own client certificate.
func cliOverTLS(t *testing.T, a *testnode.Authority, port int, args ...string) string {
	t.Helper()
	cert, key := a.Issue(t, "cli")
	args = append([]string{"--tls", "--cacert", a.File, "--cert", cert, "--key", key, "-p", strconv.Itoa(port)}, args...)
	out, err := exec.Command(testnode.Peer(t, "redis-cli"), args...).CombinedOutput()
	if err != nil {
		t.Errorf("redis-cli %v: %v", args, err)
	}
	return strings.TrimSpace(string(out))
}

// TestReplicaOverTLS checks that a replica connects to its primary's TLS port.
func TestReplicaOverTLS(t *testing.T) {
	testnode.Parallel(t)
	a := testnode.NewAuthority(t)
	port, args := tlsArgs(t, a)
	primary := testnode.StartCairn(t, args...)
	_, args = tlsArgs(t, a)
	replica := testnode.StartCairn(t, append(args, "--replicaof", "127.0.0.1 "+strconv.Itoa(port))...)
	if got := cliOverTLS(t, a, port, "set", "k", "v"); got != "OK" {
		t.Fatal(got)
	}
	poll.Succeeds(t, waitTimeout, func() error {
		v, err := replica.Do("GET", "k")
		if err != nil || v.Text != "v" {
			return fmt.Errorf("%v, %w; %s", v, err, primary.LogTail(500))
		}
		return nil
	})
}

// TestRedirectsOverTLS checks that redirections and CLUSTER SLOTS give TLS ports to TLS clients.
func TestRedirectsOverTLS(t *testing.T) {
	testnode.Parallel(t)
	a := testnode.NewAuthority(t)
	nodes, ports := startTLSNodes(t, a, 3, "--tls-cluster", "yes")
	if err := testnode.FormCluster(nodes, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, waitTimeout, func() error {
		slots := cliOverTLS(t, a, ports[0], "cluster", "slots")
		for _, port := range ports {
			if !strings.Contains(slots, strconv.Itoa(port)) {
				return fmt.Errorf("CLUSTER SLOTS lacks port %d:\n%s", port, slots)
			}
		}
		return nil
	})
	for _, key := range []string{"a", "b", "c", "d"} {
		if got := cliOverTLS(t, a, ports[0], "-c", "set", key, "v"); got != "OK" {
			t.Errorf("set %s: %s", key, got)
		}
	}
	cert, key := a.Issue(t, "status")
	awaitHealthy(t, loopback(ports[0]), "--tls", "--cacert", a.File, "--cert", cert, "--cert-key", key)
	if slots := cliOverTLS(t, a, ports[0], "cluster", "nodes"); strings.Contains(slots, ":"+strconv.Itoa(nodes[0].Port)+"@") {
		t.Errorf("CLUSTER NODES reports the plaintext port to a TLS client:\n%s", slots)
	}
}

// TestReplicasSwitchToTLS checks that a replica switches to its primary's TLS port without a
// restart.
func TestReplicasSwitchToTLS(t *testing.T) {
	testnode.Parallel(t)
	a := testnode.NewAuthority(t)
	nodes, ports := startTLSNodes(t, a, 2, "--tls-replication", "no")
	cairn(t, exitOK, "cluster", "create", nodes[0].Addr(), nodes[1].Addr(), "--replicas", "1", "--yes")
	linked := func(port int) {
		t.Helper()
		poll.Succeeds(t, waitTimeout, func() error {
			info, err := nodes[1].Info("replication")
			if err != nil || info["master_link_status"] != "up" || info["master_port"] != strconv.Itoa(port) {
				return fmt.Errorf("%v %w", info, err)
			}
			return nil
		})
	}
	linked(nodes[0].Port)
	if v, err := nodes[1].Do("CONFIG", "SET", "tls-replication", "yes"); err != nil || v.IsError() {
		t.Fatal(v, err)
	}
	linked(ports[0])
}

// TestRenewalOfOutgoingCertificates moves nodes to another CA by overwriting their files. Until a
// node's files are renewed, its connections to the renewed nodes fail.
func TestRenewalOfOutgoingCertificates(t *testing.T) {
	testnode.Parallel(t)
	// Each node has its own directory, with the certificates of the CA that it was given.
	install := func(dir string, ca *testnode.Authority) {
		t.Helper()
		cert, key := ca.Issue(t, "node")
		for name, from := range map[string]string{"cert": cert, "key": key, "ca": ca.File} {
			b, err := os.ReadFile(from)
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, name), b, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	start := func(ca *testnode.Authority, args ...string) (n *testnode.Node, port, dir string) {
		t.Helper()
		free, err := testnode.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		port, dir = strconv.Itoa(free), t.TempDir()
		install(dir, ca)
		return testnode.StartCairn(t, append(args, "--tls-port", port, "--tls-replication", "yes", "--tls-cert-file", filepath.Join(dir, "cert"),
			"--tls-key-file", filepath.Join(dir, "key"), "--tls-ca-cert-file", filepath.Join(dir, "ca"))...), port, dir
	}
	expect := func(n *testnode.Node, want string, request ...string) {
		t.Helper()
		poll.Succeeds(t, waitTimeout, func() error {
			if v, err := n.Do(request...); err != nil || !strings.Contains(v.Text, want) {
				return fmt.Errorf("%v: %q, %w", request, v.Text, err)
			}
			return nil
		})
	}
	old, renewed := testnode.NewAuthority(t), testnode.NewAuthority(t)
	source, _, sourceDir := start(old, "--cluster-enabled", "yes")
	target, targetPort, _ := start(renewed, "--cluster-enabled", "yes")
	if err := testnode.FormCluster([]*testnode.Node{source, target}, time.Minute); err != nil {
		t.Fatal(err)
	}
	sourceID, err := source.Do("CLUSTER", "MYID")
	if err != nil {
		t.Fatal(err)
	}
	expect(source, "OK", "SET", "b", "moved") // in slot 3300
	expect(target, "OK", "CLUSTER", "SETSLOT", "3300", "IMPORTING", sourceID.Text)
	migrate := []string{"MIGRATE", "127.0.0.1", targetPort, "b", "0", "10000", "COPY", "REPLACE"}
	expect(source, "IOERR", migrate...)
	install(sourceDir, renewed)
	expect(source, "OK", migrate...)

	primary, primaryPort, _ := start(renewed)
	replica, _, replicaDir := start(old, "--replicaof", "127.0.0.1 "+primaryPort)
	expect(primary, "OK", "SET", "k", "replicated")
	poll.Within(t, "the replica rejects the new CA", waitTimeout, func() bool { return strings.Contains(replica.LogTail(4000), "unknown authority") })
	install(replicaDir, renewed)
	expect(replica, "replicated", "GET", "k")
}
