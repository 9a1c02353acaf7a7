package migration

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// route is one way to move the data.
type route struct {
	name string
	// move returns an error unless every run of "cairn load" exits with 0.
	move func(*move) error
	// replays is true if the data arrives as commands. Redis does not include all state of consumer
	// groups in those commands; see compare.Options.IgnoreUnreplicated.
	replays       bool
	faults        []fault
	faultsPerSeed int
}

// fault is a disturbance of the links to the source or to the target.
type fault struct {
	name     string
	atSource bool
	harmless bool           // the migration must succeed nevertheless
	inject   func(*network) // nil for none
	// writes, if set, is a text. The first request that contains it is delayed while the
	// application writes.
	writes string
}

var (
	targetFaults = []fault{
		{name: "target-stall", harmless: true, inject: (*network).stall},
		{name: "target-cut", inject: (*network).cut},
		{name: "target-outage", inject: (*network).outage},
	}
	linkFaults = append([]fault{
		{name: "source-stall", atSource: true, harmless: true, inject: (*network).stall},
		{name: "source-cut", atSource: true, inject: (*network).cut},
		{name: "source-outage", atSource: true, inject: (*network).outage},
	}, targetFaults...)
	scanFaults = append([]fault{{name: "source-writes", atSource: true, writes: "\r\nDUMP\r\n"}}, linkFaults...)
)

// The append-only files come first, while they are short.
var routes = []route{
	{"aof-directory", (*move).aofDirectory, true, targetFaults, 1},
	{"aof-file", (*move).aofFile, true, targetFaults, 0},
	{"rdb", (*move).rdb, false, targetFaults, 1},
	{"scan", (*move).scan, false, scanFaults, 2},
	{"follow", (*move).follow, true, linkFaults, 3},
}

// move is one attempt at a migration.
type move struct {
	*testing.T
	*scenario
	rng    *rand.Rand
	output lockedBuffer // of all runs of "cairn load"
	// requests carries work from a proxy to the test's goroutine.
	requests chan func()
}

func (f fault) arm(m *move, offset int64) {
	n := m.target.network
	if f.atSource {
		n = m.source.network
	}
	switch {
	case f.inject != nil:
		n.arm(trigger{offset: offset, inject: f.inject})
	case f.writes != "":
		m.requests = make(chan func())
		n.arm(trigger{marker: f.writes, inject: func(*network) { m.writeAndWait() }})
	}
}

// writeAndWait has the test's goroutine run the application, since only that goroutine may fail the
// test.
func (m *move) writeAndWait() {
	done := make(chan struct{})
	select {
	case m.requests <- func() { defer close(done); m.writer.write(m.T, 200) }:
		<-done
	case <-m.Context().Done():
	}
}

func (m *move) rdb() error {
	return m.loadFiles(func(n *testnode.Node) string {
		do(m.T, n, "SAVE")
		return filepath.Join(n.Dir, "dump.rdb")
	})
}

// acceptLog loads a log with commands that may have other results, such as an exact XTRIM … ACKED.
// The writer avoids the forms that do.
const acceptLog = "--partial"

func (m *move) aofDirectory() error { return m.loadFiles(m.copyAOF, acceptLog) }

// aofFile joins the base and the increments into one file, as Redis wrote it before 7.0.
func (m *move) aofFile() error {
	return m.loadFiles(func(n *testnode.Node) string {
		dir := m.copyAOF(n)
		var joined []byte
		for line := range strings.Lines(string(m.readFile(filepath.Join(dir, "appendonly.aof.manifest")))) {
			// file NAME seq N type b|i|h, where h is history that awaits deletion
			if fields := strings.Fields(line); fields[5] != "h" {
				joined = append(joined, m.readFile(filepath.Join(dir, fields[1]))...)
			}
		}
		path := filepath.Join(m.TempDir(), "appendonly.aof")
		m.must(os.WriteFile(path, joined, 0o600))
		return path
	}, acceptLog)
}

// copyAOF copies a node's AOF directory. The node is paused, because it logs expiries at any time.
func (m *move) copyAOF(n *testnode.Node) string {
	awaitRewrite(m.T, n)
	dir := filepath.Join(m.TempDir(), "appendonlydir")
	m.must(n.Pause())
	m.must(errors.Join(os.CopyFS(dir, os.DirFS(filepath.Join(n.Dir, "appendonlydir"))), n.Resume()))
	return dir
}

// loadFiles loads one file or directory for each node of the source.
func (m *move) loadFiles(export func(*testnode.Node) string, args ...string) error {
	for _, n := range m.source.nodes {
		if err := m.wait(m.start(append(args, export(n))...)); err != nil {
			return err
		}
	}
	return nil
}

func (m *move) scan() error { return m.wait(m.start(append(m.followArgs(), "--scan")...)) }

// follow writes during the snapshot and during the live stream, and then cuts over immediately.
func (m *move) follow() error {
	p := m.start(m.followArgs()...)
	m.writer.write(m.T, 300)
	poll.Within(m.T, "the copy is live", timeout, func() bool {
		return strings.Contains(m.output.String(), "live, lag") || p.exited() ||
			m.source.network.isDown() || m.target.network.isDown()
	})
	m.writer.write(m.T, 700)
	_ = p.cmd.Process.Signal(os.Interrupt) // it may have exited
	return m.wait(p)
}

// followArgs sometimes leaves a key in the target, for --replace to delete.
func (m *move) followArgs() []string {
	args := []string{"--follow", "redis://" + m.source.addr}
	if m.rng.IntN(2) == 0 {
		do(m.T, m.target.nodes[0], "SET", "{b}stale", "v")
		args = append(args, "--replace")
	}
	return args
}

// process is a run of "cairn load".
type process struct {
	cmd  *exec.Cmd
	ctx  context.Context
	done chan struct{}
	err  error // valid once done is closed
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (m *move) start(args ...string) *process {
	ctx, cancel := context.WithTimeout(m.Context(), timeout)
	cmd := exec.CommandContext(ctx, testnode.Binary(m.T), append([]string{"load", "--addr", m.target.addr}, args...)...)
	cmd.Stdout, cmd.Stderr = &m.output, &m.output
	p := &process{cmd: cmd, ctx: ctx, done: make(chan struct{})}
	m.must(cmd.Start())
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	m.Cleanup(func() {
		cancel()
		<-p.done
	})
	return p
}

// wait returns the process's error. A hang or a crash is not a safe failure.
func (m *move) wait(p *process) error {
	for {
		select {
		case request := <-m.requests:
			request()
		case <-p.done:
			if code := p.cmd.ProcessState.ExitCode(); p.ctx.Err() != nil || code != 0 && code != 1 {
				m.Errorf("cairn load hung or crashed: %v", p.err)
			}
			return p.err
		}
	}
}

func (m *move) readFile(path string) []byte {
	m.Helper()
	data, err := os.ReadFile(path)
	m.must(err)
	return data
}

func (m *move) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
