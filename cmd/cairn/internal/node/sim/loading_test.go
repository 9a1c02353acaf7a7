package sim

import (
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
)

// TestRedirectsWhileLoading checks that a node redirects clients while it replaces its store.
// Cluster clients follow MOVED, but many of them report LOADING to the application.
func TestRedirectsWhileLoading(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		primary := oneShard(t, s, 1, 2)[0]
		eventually(t, primary, "SET", "key", "value")

		var armed atomic.Bool
		reopen := make(chan struct{})
		defer close(reopen)
		n := s.AddNode()
		n.Faults = errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpLock && armed.Load() {
				<-reopen
			}
			return nil
		})
		n.Start()

		conn := dial(t, n)
		expect := func(want string, args ...string) {
			t.Helper()
			if v, err := conn.Do(args...); err != nil || v.Text != want {
				t.Errorf("%q: got %v (%v), want %s", args, v, err, want)
			}
		}
		armed.Store(true)
		follow(t, n, primary)
		poll.Until(t, "the store is closed", func() bool { return info(t, n, "persistence", "loading") == "1" })

		moved := "MOVED " + strconv.Itoa(int(keys.Slot([]byte("key")))) + " " + primary.Addr()
		expect(moved, "GET", "key")
		expect(moved, "SET", "key", "other")
		expect(moved, "BLPOP", "key", "0")
		expect(moved, "EVAL", "return 1", "1", "key")
		expect(moved, "WATCH", "key")
		expect(resp.ErrCrossSlot, "MGET", "key", "other")
		expect(resp.ErrLoading, "DBSIZE")
		expect("OK", "MULTI")
		expect(moved, "SET", "key", "other")
	})
}
