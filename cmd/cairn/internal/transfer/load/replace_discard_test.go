package load

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/server/wire"
)

// lateConn delays the write that has an RPUSH. Like TCP, it delivers the data even after Close.
type lateConn struct {
	net.Conn
	delay    time.Duration
	written  func()
	delivery sync.WaitGroup
}

func (c *lateConn) Write(p []byte) (int, error) {
	if !bytes.Contains(p, []byte("RPUSH")) {
		return c.Conn.Write(p)
	}
	data := slices.Clone(p)
	c.delivery.Go(func() {
		time.Sleep(c.delay)
		_, _ = c.Conn.Write(data) // the test checks that the command has run
	})
	c.written()
	return len(p), nil
}

func (c *lateConn) Close() error {
	go func() {
		c.delivery.Wait()
		_ = c.Conn.Close()
	}()
	return c.SetReadDeadline(time.Now())
}

// TestLoadEndsWithAPartInFlight checks that the deletion of a staging key does not overtake the
// part that creates it, and that a node that does not reply delays the end only briefly.
func TestLoadEndsWithAPartInFlight(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"interrupt", "failure", "hung node"} {
		for _, renames := range []bool{false, true} {
			t.Run(fmt.Sprint(how, ",rename=", renames), func(t *testing.T) {
				sim.Run(t, func(t *testing.T, s *sim.Sim) { endWithAPartInFlight(t, s, how, renames) })
			})
		}
	}
}

func endWithAPartInFlight(t *testing.T, s *sim.Sim, how string, renames bool) {
	node, delay := s.StartNodes(1, "--cluster-enabled", "no")[0], time.Second
	if how == "hung node" {
		delay = 10 * time.Second
	}
	ctx, end := context.WithCancelCause(t.Context())
	defer end(nil)
	cause := errors.New(how)
	l, err := New(ctx, wire.Endpoint{Addr: node.Addr(), Dialer: func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := s.Dial(ctx, addr)
		return &lateConn{Conn: conn, delay: delay, written: func() { end(cause) }}, err
	}})
	if err != nil {
		t.Fatal(err)
	}
	if l.probeReplace.Do(func() { l.replaces = !renames }); how == "failure" {
		end = l.cancel // as when another node fails
	}
	began, push := time.Now(), append([]string{"RPUSH", "b"}, slices.Repeat([]string{"e"}, 5000)...)
	_, _, err = l.Load(func(yield func([]string) error) error {
		return replaceKey("b", yield, func() error { return cmp.Or(yield(push), yield(push)) })
	}, func(int64) {})
	if took := time.Since(began); !errors.Is(err, cause) || took > 5*time.Second {
		t.Errorf("got %v after %v, want the cause within 5 s", err, took)
	}
	time.Sleep(2 * delay)
	if v, _ := node.Do("INFO", "commandstats"); !strings.Contains(v.Text, "rpush") && !strings.Contains(v.Text, "replace") {
		t.Errorf("the part has not run: %s", v.Text)
	}
	if v, err := node.Do("KEYS", "*"); err != nil || len(v.Elems) > 0 && how != "hung node" {
		t.Errorf("got the keys %v (%v), want none", v, err)
	}
}
