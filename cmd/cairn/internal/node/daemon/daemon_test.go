package daemon

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/network/simnet"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/server/config"
)

// recorder is a Supervisor that records its calls.
type recorder struct{ calls []string }

func (r *recorder) add(call string) { r.calls = append(r.calls, call) }

func (r *recorder) Recovering(string, uint64, uint64)        {}
func (r *recorder) Ready()                                   { r.add("ready") }
func (r *recorder) WaitingForReplicas(string, time.Duration) { r.add("waiting") }

func (r *recorder) Stopping(_ string, timeout time.Duration) {
	r.add(fmt.Sprint("stopping ", timeout.Round(time.Minute)))
}

func (r *recorder) Opened(*Daemon) func() {
	r.add("opened")
	return func() { r.add("closing") }
}

func memoryEnv() Env {
	return Env{FS: vfs.NewMem(), Network: simnet.New(0).Attach(netip.MustParseAddr("192.0.2.1"))}
}

func newDaemon(t *testing.T, env Env, directives string) (*Daemon, error) {
	t.Helper()
	const common = "--bind 192.0.2.1 --dir /data --total-memory 256mb --free-space-reserve 1 "
	conf, _, err := config.Load("", strings.Fields(common+directives))
	if err != nil {
		t.Fatal(err)
	}
	return New(conf, env)
}

func start(t *testing.T, env Env, directives string) (*Daemon, error) {
	t.Helper()
	d, err := newDaemon(t, env, directives)
	if err != nil {
		t.Fatal(err)
	}
	return d, d.Start()
}

// TestLifeCycle runs two nodes in turn on one directory and port, which the first must release.
func TestLifeCycle(t *testing.T) {
	t.Parallel()
	env := memoryEnv()
	for _, c := range []struct {
		stop  func(*Daemon)
		err   error
		calls string
	}{
		{(*Daemon).Kill, ErrKilled, "opened, ready, stopping 0s, closing"},
		{func(d *Daemon) { _ = d.Stop() }, nil, "opened, ready, waiting, stopping 1h0m0s, closing"},
	} {
		r := new(recorder)
		env.Supervisor = r
		d, err := start(t, env, "--shutdown-timeout 3600")
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Ping(t.Context()); err != nil {
			t.Error(err)
		}
		c.stop(d)
		if err := d.Wait(); !errors.Is(err, c.err) {
			t.Errorf("got %v, want %v", err, c.err)
		}
		if got := strings.Join(r.calls, ", "); got != c.calls {
			t.Errorf("got calls %q, want %q", got, c.calls)
		}
	}
}

// TestFailedStart checks that a failed start closes the components that it has opened.
func TestFailedStart(t *testing.T) {
	t.Parallel()
	env := memoryEnv()
	if _, err := newDaemon(t, env, "--rename-command get set"); !errors.As(err, new(ConfigError)) {
		t.Errorf("invalid configuration: got %v", err)
	}
	// The metrics listener takes the address, so the start fails after the store has been opened.
	d, err := start(t, env, "--metrics-address 192.0.2.1:9000 --pprof-address 192.0.2.1:9000")
	if err == nil || !errors.Is(d.Wait(), err) {
		t.Fatalf("Start returned %v", err)
	}
	if d, err = start(t, env, ""); err != nil {
		t.Fatal(err)
	}
	if err := d.Stop(); err != nil {
		t.Error(err)
	}
}

// TestSharedUsersAreLoaded checks that a node reads the cluster-wide users from the file system in
// which it has saved them.
func TestSharedUsersAreLoaded(t *testing.T) {
	t.Parallel()
	env := memoryEnv()
	if err := env.FS.MkdirAll("/data", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := fsutil.WriteFile(env.FS, "/data/cluster-users.acl", []byte("1 user ann on nopass\n")); err != nil {
		t.Fatal(err)
	}
	d, err := newDaemon(t, env, "--cluster-enabled yes")
	if err != nil {
		t.Fatal(err)
	}
	if d.users.Get("ann") == nil {
		t.Error("the saved user is missing")
	}
}
