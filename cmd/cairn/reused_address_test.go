package main

import (
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// recorder forwards connections to a server, and keeps the bytes that the clients send.
type recorder struct {
	port int

	mu       sync.Mutex
	received strings.Builder
	ended    int // connections
}

func startRecorder(t *testing.T, server string) *recorder {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	r := &recorder{port: listener.Addr().(*net.TCPAddr).Port}
	go func() {
		for {
			front, err := listener.Accept()
			if err != nil {
				return
			}
			go r.forward(front, server)
		}
	}()
	return r
}

func (r *recorder) forward(front net.Conn, server string) {
	defer front.Close()
	back, err := net.Dial("tcp", server)
	if err != nil {
		return
	}
	defer back.Close()
	go func() { _, _ = io.Copy(front, back) }()
	_, _ = io.Copy(io.MultiWriter(r, back), front)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended++
}

func (r *recorder) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.received.Write(b)
}

// expectNoPassword runs a client, and waits until it has given up a connection.
func (r *recorder) expectNoPassword(t *testing.T, client string, run func()) {
	t.Helper()
	r.mu.Lock()
	r.received.Reset()
	before := r.ended
	r.mu.Unlock()
	run()
	var received string
	poll.Until(t, client+" has connected", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		received = r.received.String()
		return r.ended > before || strings.Contains(received, "s3cret")
	})
	if strings.Contains(received, "s3cret") {
		t.Errorf("%s has sent a password: %.200q", client, received)
	}
}

// TestNoPasswordGoesToReusedAddress makes a primary announce the address of a server outside its
// cluster.
func TestNoPasswordGoesToReusedAddress(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) *testnode.Node{
		"other cluster": func(t *testing.T) *testnode.Node { return testnode.StartCluster(t, 1)[0] },
		"empty node":    func(t *testing.T) *testnode.Node { return testnode.StartClusterNodes(t, 1)[0] },
		"no CAIRN.IDENTIFY": func(t *testing.T) *testnode.Node {
			return testnode.StartCairn(t, "--rename-command", "cairn.identify", "renamed")
		},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			testReusedAddress(t, startRecorder(t, start(t).Addr()))
		})
	}
}

func testReusedAddress(t *testing.T, r *recorder) {
	t.Helper()
	ours := testnode.StartCluster(t, 2, "--masteruser", "op", "--masterauth", "s3cret")
	seed, conn, moved := ours[0].Addr(), dial(t, ours[0]), dial(t, ours[1])
	mustDo(t, conn, "ACL", "SETUSER", "op", "on", ">s3cret", "~*", "+@all")
	mustDo(t, moved, "CONFIG", "SET", "cluster-announce-port", strconv.Itoa(r.port))
	poll.Until(t, "the address is listed", func() bool { return strings.Contains(mustDo(t, conn, "CLUSTER", "NODES"), loopback(r.port)+"@") })

	url := "redis://op:s3cret@" + seed
	for _, args := range [][]string{
		{"cluster", "status", "--timeout", "1m", url},
		{"cli", url, "GET", "a"}, // redirected
		{"compare", url, testnode.StartCairn(t).Addr()},
	} {
		r.expectNoPassword(t, args[0], func() { runCommand(args...) })
	}
	r.expectNoPassword(t, "an import", func() { _, _ = conn.Do("CLUSTER", "MIGRATION", "IMPORT", "16383", "16383") })

	var proxy *testnode.Node
	r.expectNoPassword(t, "the proxy", func() {
		proxy = testnode.StartProxy(t, ours[0], "--user", "op", "--password", "s3cret", "--retry-for", "100ms")
		client := dial(t, proxy)
		_, _ = client.Do("AUTH", "op", "s3cret")
		_, _ = client.Do("GET", "a")
	})
	proxy.Kill()

	replica := dial(t, testnode.StartClusterNodes(t, 1, "--masteruser", "op", "--masterauth", "s3cret")[0])
	mustDo(t, replica, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(ours[0].Port))
	primary := mustDo(t, moved, "CLUSTER", "MYID")
	r.expectNoPassword(t, "a replica", func() {
		poll.Until(t, "the replica knows its primary", func() bool {
			_, err := replica.Must("CLUSTER", "REPLICATE", primary)
			return err == nil
		})
	})
}
