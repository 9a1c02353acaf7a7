package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestChannel(t *testing.T) {
	testnode.NeedAddress(t, "127.0.0.2")
	t.Parallel()
	authority := testnode.NewAuthority(t)
	for name, protect := range map[string]func(*testing.T, *Options){
		"plain":  func(*testing.T, *Options) {},
		"secret": func(_ *testing.T, o *Options) { o.Secret = "quarry" },
		"TLS": func(t *testing.T, o *Options) {
			cert, key := authority.Issue(t, string(slotmap.NewNodeID()))
			var err error
			if o.TLS, err = gossip.LoadTLS(certs.Files{Cert: cert, Key: key, CACert: authority.File}); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bed := newTestbed(t)
			var members []*member
			for range 3 {
				o := bed.options(short)
				protect(t, &o)
				members = append(members, start(t, o))
			}
			t.Logf("up after %v", join(t, members))
			channels(t, members)
		})
	}
}

// channels opens streams from one member to another, before and after the second member changes its
// address and stops.
func channels(t *testing.T, members []*member) {
	t.Helper()
	a, b := members[0], members[1]
	const kind = gossip.FirstKind
	serve := func() {
		b.peers.Channel(kind).Handle(func(from slotmap.NodeID, conn net.Conn) {
			defer conn.Close()
			_, _ = io.WriteString(conn, string(from))
			_, _ = io.Copy(conn, conn)
		})
	}
	exchange := func(id slotmap.NodeID) error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		conn, err := a.peers.Channel(kind).Dial(ctx, id)
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, "stone"); err != nil {
			return err
		}
		want := string(a.id()) + "stone"
		got := make([]byte, len(want))
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
			t.Errorf("%q %v", got, err)
		}
		return nil
	}
	if err := exchange(b.id()); !errors.Is(err, gossip.ErrHandshake) {
		t.Errorf("unsupported channel kind: got %v, want ErrHandshake", err)
	}
	serve()
	if err := exchange(b.id()); err != nil {
		t.Error(err)
	}
	if err := exchange(slotmap.NewNodeID()); !errors.Is(err, peers.ErrUnknownNode) {
		t.Errorf("unknown node: got %v, want ErrUnknownNode", err)
	}
	id, before := b.id(), a.View().Node(b.id()).BusAddr()
	b.stop()
	if err := exchange(id); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("stopped node: got %v, want ECONNREFUSED", err)
	}
	b.o.Bind = []string{"127.0.0.2"}
	b.start()
	serve()
	settled(t, members)
	poll.Until(t, "the new address is known", func() bool { return a.View().Node(id).BusAddr() != before })
	if err := exchange(id); err != nil {
		t.Errorf("failed to reach a node at its new address: %v", err)
	}
	if err := a.Forget(string(id)); err != nil {
		t.Fatal(err)
	}
	if err := exchange(id); !errors.Is(err, peers.ErrUnknownNode) {
		t.Errorf("forgotten node: got %v, want ErrUnknownNode", err)
	}
}

// A node rejects streams from unknown nodes, and streams that are meant for another node.
func TestChannelRejectsUnknownNodes(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	members := bed.form(2, short)
	outsider := start(t, bed.options(short))
	const kind = gossip.FirstKind
	for _, m := range members {
		m.peers.Channel(kind).Handle(func(_ slotmap.NodeID, conn net.Conn) { t.Error("a rejected stream was served"); _ = conn.Close() })
	}
	dial := func(from *member, expected slotmap.NodeID) error {
		conn, err := outsider.bus.Dial(t.Context(), members[0].View().Self().BusAddr(), kind)
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err := conn.Write(from.id().Append(expected.Append(nil))); err != nil {
			return err
		}
		if status, err := io.ReadAll(conn); err != nil || string(status) != "\x01" {
			return fmt.Errorf("got status %q (%v), want a rejection", status, err)
		}
		return nil
	}
	if err := dial(outsider, members[0].id()); err != nil {
		t.Errorf("untrusted peer: %v", err)
	}
	if err := dial(members[1], members[1].id()); err != nil {
		t.Errorf("wrong target node: %v", err)
	}
}
