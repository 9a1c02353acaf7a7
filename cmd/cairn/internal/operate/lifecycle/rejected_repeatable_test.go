package lifecycle

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/namedbackup"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

// These tests are like TestRejectedCommands, for operations that can be repeated on the same nodes.

// rejectRepeatedly calls round with a rejecter for each n: first for outages, and then for single
// commands, of which only a soak run tries more than one in stride. round checks the outcome of the
// operation, and returns its error.
func rejectRepeatedly(t *testing.T, stride int, round func(id int, r *rejecter) error) {
	id := 0
	for _, outage := range []bool{true, false} {
		for n, fired := 1, true; fired; n++ {
			if !outage && n%soak.Size(stride, 1) != 0 {
				continue
			}
			id++
			r := &rejecter{n: n, outage: outage, repetitions: true}
			err := round(id, r)
			if fired = r.fired(); err != nil && (!fired || !strings.Contains(err.Error(), "injected")) {
				t.Errorf("got %v, want the injected error", err)
			}
			if t.Failed() {
				t.Fatalf("command %d, outage %v: the operation returned %v", n, outage, err)
			}
		}
	}
}

func TestRejectedBackup(t *testing.T) {
	for name, start := range map[string]func(*testing.T, *sim.Sim, []string) *fixture{
		"cluster": func(t *testing.T, s *sim.Sim, args []string) *fixture {
			nodes := s.StartNodes(3, args...)
			f := create(t, s, nodes[:2], 0)
			f.complete(f.add(Addition{AsReplicas: true}, nodes[2]))
			return f
		},
		"standalone": func(t *testing.T, s *sim.Sim, args []string) *fixture {
			return &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: s.StartNodes(1, append(args, "--cluster-enabled", "no")...)[0]}
		},
	} {
		t.Run(name, func(t *testing.T) {
			url := "file://" + t.TempDir()
			sim.Run(t, func(t *testing.T, s *sim.Sim) {
				rejectBackups(start(t, s, []string{"--backup-url", url, "--backup-recipients", "none"}), url, map[string]int{"cluster": 13, "standalone": 1}[name])
			})
		})
	}
}

func rejectBackups(f *fixture, url string, stride int) {
	b, err := bucket.Open(url, bucket.Options{})
	if err != nil {
		f.Fatal(err)
	}
	backUp := func(f *fixture, name string) error {
		_, err := namedbackup.Make(f.Context(), namedbackup.Request{Addr: f.seed.Addr(), Name: name, Access: f.access, Progress: io.Discard})
		return err
	}
	rejectRepeatedly(f.T, stride, func(id int, r *rejecter) error {
		name := fmt.Sprint("backup-", id)
		f.do(f.seed, "SET", "a", name) // also shows that writes have resumed
		f.do(f.seed, "SET", "b", name)
		err := backUp(f.through(r.intercept), name)
		switch {
		case err == nil:
		case strings.Contains(err.Error(), "continues"):
			poll.Until(f.T, "the backup completes", func() bool { return f.do(f.seed, "CAIRN.BACKUP", "STATUS").Field("state").Text == "done" })
		default: // the name must still be unused
			if err := backUp(f, name); err != nil {
				f.Errorf("the second run: %v", err)
			}
		}
		f.checkBackup(b, name)
		return err
	})
}

// checkBackup checks that a named backup can restore all slots.
func (f *fixture) checkBackup(b bucket.Bucket, name string) {
	l, err := repo.Load(f.Context(), b)
	if err == nil {
		_, _, err = repo.PlanVerified(f.Context(), b, l, repo.Target{Cut: name})
	}
	if err != nil {
		f.Errorf("the backup %s is lost: %v", name, err)
	}
}

func TestRejectedConfigSet(t *testing.T) {
	for _, mode := range []string{"yes", "no"} {
		t.Run("cluster-enabled "+mode, func(t *testing.T) {
			sim.Run(t, func(t *testing.T, s *sim.Sim) {
				nodes := s.StartNodes(3, "--cluster-enabled", mode)
				f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0]}
				if mode == "yes" {
					f = create(t, s, nodes, 2)
				} else {
					f.complete(f.add(Addition{}, nodes[1:]...))
				}
				f.seed = nodes[1]
				f = f.through((&configFiles{f: f}).intercept)
				rejectRepeatedly(t, 5, func(id int, r *rejecter) error { return f.rejectConfigSet(nodes, id, r) })
			})
		})
	}
}

func (f *fixture) setConfig(set ...admin.Assignment) (change *admin.SettingsChange, err error) {
	client := f.client()
	client.AllowStandalone = true
	if change, err = client.PlanSettings(f.Context(), f.seed.Addr(), set, false); err != nil {
		return nil, err
	}
	if err = change.Apply(f.Context(), func(int64) {}); err != nil {
		err = fmt.Errorf("%s%w", change.Result(), err)
	}
	return change, err
}

// rejectConfigSet checks that each node has either both new values or both old ones, as reported.
func (f *fixture) rejectConfigSet(nodes []*sim.Node, id int, r *rejecter) error {
	values := func(id int) []admin.Assignment {
		return []admin.Assignment{{Name: "maxdisk", Value: strconv.Itoa(1<<30 + id)}, {Name: "slowlog-max-len", Value: strconv.Itoa(id)}}
	}
	if _, err := f.setConfig(values(id - 1)...); err != nil {
		f.Fatal(err)
	}
	change, err := f.through(r.intercept).setConfig(values(id)...)
	for _, n := range nodes {
		want := values(id - 1)
		applied := func(c *admin.NodeChange) bool { return c.Address == n.Addr() && c.State == "applied" }
		if err == nil || change != nil && slices.ContainsFunc(change.Nodes, applied) {
			want = values(id)
		}
		for _, a := range want {
			if got := f.do(n, "CONFIG", "GET", a.Name).Field(a.Name).Text; got != a.Value {
				f.Errorf("%v: got %s %s, want %s", n, a.Name, got, a.Value)
			}
		}
	}
	return err
}

// TestRejectedDatabaseCheck checks that no rejected query lets a change hide keys.
func TestRejectedDatabaseCheck(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		n := startWith(t, s, []string{"--cluster-enabled", "no"}, "SELECT|3", "SET|precious|1")
		f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: n}
		f = f.through((&configFiles{f: f}).intercept)
		rejectRepeatedly(t, 1, func(_ int, r *rejecter) error {
			if change, _ := f.through(r.intercept).setConfig(admin.Assignment{Name: "databases", Value: "2"}); change != nil {
				t.Errorf("got the plan %q, want a rejection", change.Plan())
			}
			return nil
		})
	})
}

// configFiles makes simulated nodes appear to have configuration files.
type configFiles struct {
	f     *fixture
	roles sync.Map // the saved roles, by address
}

func (c *configFiles) intercept(addr string, command []string, forward func() wire.Value) wire.Value {
	switch text := strings.Join(command, " "); {
	case strings.HasPrefix(text, "CONFIG PERSIST DRYRUN"):
		return wire.Value{Kind: '*'}
	case strings.HasPrefix(text, "CONFIG PERSIST"):
		if _, err := c.f.client().Call(c.f.Context(), addr, append([]string{"CONFIG", "SET"}, command[2:]...)...); err != nil {
			c.f.Error(err)
		}
		return wire.Value{Kind: '*'}
	case text == "CONFIG REWRITE":
		c.roles.Store(addr, c.role(addr))
		return wire.Value{Kind: '+', Text: "OK"}
	case text == "INFO server":
		reply := forward()
		reply.Text += "config_file:/etc/cairn.conf\r\n"
		return reply
	}
	return forward()
}

func (c *configFiles) role(addr string) string {
	info, _ := c.f.client().Call(c.f.Context(), addr, "INFO", "replication")
	return wire.Fields(info.Text)["role"]
}

func TestRejectedStandaloneChanges(t *testing.T) {
	for name, role := range map[string]string{"add": "slave", "remove": "master"} {
		t.Run(name, func(t *testing.T) {
			sim.Run(t, func(t *testing.T, s *sim.Sim) { rejectStandalone(t, s, role) })
		})
	}
}

// rejectStandalone gives two nodes a role: it adds them as replicas, or removes them.
func rejectStandalone(t *testing.T, s *sim.Sim, role string) {
	nodes := s.StartNodes(3, "--cluster-enabled", "no")
	direct, others := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0]}, nodes[1:]
	direct.fill()
	files := &configFiles{f: direct}
	f := direct.through(files.intercept)
	rejectRepeatedly(t, 23, func(_ int, r *rejecter) error {
		f.journal = t.TempDir()
		for _, n := range others {
			f.do(n, "REPLICAOF", "NO", "ONE")
			f.do(n, "FLUSHALL")
			files.roles.Delete(n.Addr())
		}
		op := func(f *fixture) operation { return f.add(Addition{}, others...) }
		if role == "master" {
			f.complete(op(f))
			op = func(*fixture) operation { return remove(others...) }
		}
		rejecting := f.through(r.intercept)
		_, err := rejecting.attempt(func(ctx context.Context, o *Operator) (*Plan, error) {
			o.Wait = 2 * time.Second
			return op(rejecting)(ctx, o)
		}, time.Minute)
		if err != nil {
			f.complete(op(f))
		}
		f.checkKeys()
		for _, n := range others {
			if saved, _ := files.roles.Load(n.Addr()); files.role(n.Addr()) != role || saved != role {
				t.Errorf("%v: got the role %s and saved %v, want %s", n, files.role(n.Addr()), saved, role)
			}
			f.holdsAllKeys(n)
		}
		return err
	})
}
