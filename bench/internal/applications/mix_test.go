package applications

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestMix checks that the workloads can share a cluster behind a proxy.
func TestMix(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--user", MixUser, "on", ">"+MixUser, "~{"+MixUser+"}*", "+@all")
	proxy := testnode.StartProxy(t, nodes[0], "--namespace", MixUser+"="+MixUser)
	m := &Mix{Addr: proxy.Addr(), Scale: 0.001, Speed: 1}
	if err := m.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, p := range mixParts {
		op := p.newOperation(m.items(p))
		err := m.withClient(t.Context(), p, 0, func(c *client) {
			for range 20 {
				op(c)
			}
		})
		if err != nil {
			t.Error(err)
		}
	}
}

func TestMixConnectsWithinAMinute(t *testing.T) {
	t.Parallel()
	for _, p := range mixParts {
		if last := float64(p.clients()-1) / p.rate; last < 0 || last > 60 {
			t.Errorf("the last client of %s connects after %.0f s", p.name, last)
		}
	}
}

// A scan of all keys takes minutes, so cancellation must not wait for the operations.
func TestMixIsInterrupted(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		(&Mix{Addr: silent.Addr().String(), Scale: 0.001, Speed: 1}).Run(ctx, ctx, func(error) {})
	}()
	conn, err := silent.Accept()
	if err == nil {
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
	}
	if cancel(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("Run still waits for a reply")
	}
}
