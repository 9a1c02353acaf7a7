package load

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

// startPeer starts Redis or Valkey as a source or a target.
func startPeer(t *testing.T, program string, args ...string) *testnode.Node {
	t.Helper()
	args = append([]string{"--appendonly", "no", "--repl-diskless-sync-delay", "0"}, args...)
	return testnode.Start(t, testnode.RedisOptions(program, t.TempDir(), args...))
}

func startRedis(t *testing.T, args ...string) *testnode.Node {
	t.Helper()
	return startPeer(t, testnode.Peer(t, "redis-server"), args...)
}

// run sends commands, which are split at spaces, over one connection and returns the last reply.
func run(t *testing.T, n *testnode.Node, commands ...string) (v wire.Value) {
	t.Helper()
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, command := range commands {
		if v, err = conn.Must(strings.Split(command, " ")...); err != nil {
			t.Fatal(err)
		}
	}
	return v
}

// expect checks the last reply to commands that are separated by semicolons.
func expect(t *testing.T, n *testnode.Node, commands, want string) {
	t.Helper()
	if got := run(t, n, strings.Split(commands, "; ")...).String(); got != want {
		t.Errorf("%s: got %s, want %s", commands, got, want)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one with %q", err, text)
	}
}

// loadFile writes a file and loads it as cairn load does. Failures are returned as an error.
func loadFile(t *testing.T, target *testnode.Node, name, content string) error {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	var left LeftOut
	records, err := OpenFile(path, &left)
	if err != nil {
		return err
	}
	if err := loadRecords(t, target, records); err != nil || left.Failed == 0 {
		return err
	}
	return fmt.Errorf("%s", left.Lines())
}

func loadRecords(t *testing.T, target *testnode.Node, records Records) error {
	l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
	if err == nil {
		err = l.Import()
	}
	if err != nil {
		return err
	}
	_, failed, err := l.Load(records, func(int64) {})
	if err == nil && failed > 0 {
		err = fmt.Errorf("%s", l.Samples())
	}
	return err
}

// testMigration is a Migration that records its log.
type testMigration struct {
	Migration
	others []wire.Endpoint
	mu     sync.Mutex
	lines  []string
}

// migration returns a testMigration with Replace set. The source is [user:password@]host:port.
func migration(t *testing.T, source string, target *testnode.Node) *testMigration {
	t.Helper()
	from, err := new(wire.Access).ParseURL("redis://" + source)
	if err != nil {
		t.Fatal(err)
	}
	m := &testMigration{Source: from, Target: wire.Endpoint{Addr: target.Addr()}, Replace: true}
	m.Log = func(format string, args ...any) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.lines = append(m.lines, fmt.Sprintf(format, args...))
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.log())
		}
	})
	return m
}

// accept passes the option that accepts a loss.
func (m *testMigration) accept(option loss.Option) {
	m.Loss = loss.NewPolicy(func(line string) { m.Log("%s", line) }, map[loss.Option]bool{option: true})
}

func (m *testMigration) log() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.lines, "\n")
}

func (m *testMigration) awaitLog(t *testing.T, text string) {
	t.Helper()
	poll.Until(t, "the log has "+text, func() bool { return strings.Contains(m.log(), text) })
}

// testSession is a Live, with the fields of its first session.
type testSession struct {
	*Session
	live *Live
}

func (s testSession) State() (text, phase string) { return s.live.State() }
func (s testSession) Cutover() error              { return s.live.Cutover() }
func (s testSession) close(err error) error       { return s.live.close(err) }

func (m *testMigration) Follow(ctx context.Context) (testSession, error) {
	live, err := m.Migration.Follow(ctx, m.others...)
	if err != nil {
		return testSession{}, err
	}
	return testSession{live.sessions[0], live}, nil
}

// live starts a session and waits until the first copy is complete.
func (m *testMigration) live(t *testing.T) testSession {
	t.Helper()
	s, err := m.Follow(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.close(nil) })
	awaitLive(t, s)
	return s
}

func awaitLive(t *testing.T, s testSession) {
	t.Helper()
	poll.Until(t, "the copy is live", func() bool {
		text, _ := s.State()
		return strings.HasPrefix(text, "live") || s.ctx.Err() != nil
	})
}

func (m *testMigration) scan(t *testing.T) error {
	_, err := m.Scan(t.Context(), func(int64) {})
	return err
}

// gate is a proxy that can delay what a server sends on its replication connections.
type gate struct {
	net.Listener
	closed sync.RWMutex // locked to delay
	// onAccept, if set, is called before a new connection is relayed.
	onAccept atomic.Pointer[func()]
}

func newGate(t *testing.T, server *testnode.Node) *gate {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	g := &gate{Listener: l}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go g.relay(client, server.Addr())
		}
	}()
	return g
}

func (g *gate) relay(client net.Conn, addr string) {
	defer client.Close()
	if hook := g.onAccept.Load(); hook != nil {
		(*hook)()
	}
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	buf, replication := make([]byte, 64<<10), false
	for {
		n, err := server.Read(buf)
		if replication {
			g.closed.RLock()
			_, _ = client.Write(buf[:n])
			g.closed.RUnlock()
		} else {
			_, _ = client.Write(buf[:n])
			replication = strings.Contains(string(buf[:n]), "+FULLRESYNC")
		}
		if err != nil {
			return
		}
	}
}
