package cluster

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/poll"
)

// logBuffer collects a member's log output.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *logBuffer) has(text string) bool { return strings.Contains(l.String(), text) }

// copyOf returns options for a process with a copy of m's nodes.conf, on another port.
func copyOf(t *testing.T, bed *testbed, m *member, change func(text string, self *Node) string) (Options, *logBuffer) {
	t.Helper()
	if err := m.Save(); err != nil {
		t.Fatal(err)
	}
	original, err := m.o.FS.Open(m.o.ConfigFile)
	if err != nil {
		t.Fatal(err)
	}
	defer original.Close()
	text, err := io.ReadAll(original)
	if err != nil {
		t.Fatal(err)
	}
	o, log := bed.options(short), new(logBuffer)
	o.Logger = slog.New(slog.NewTextHandler(log, nil))
	file, err := o.FS.Create(o.ConfigFile, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := io.WriteString(file, change(string(text), m.View().Self())); err != nil {
		t.Fatal(err)
	}
	return o, log
}

// A node that starts from a copied data directory finds the original through the address in the
// copied nodes.conf or, failing that, through the other nodes. The copy waits only briefly for the
// outcome, so the test needs virtual time.
func TestCopiedDataDir(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(text string, self *Node) string{
		"detected from nodes.conf": func(text string, _ *Node) string { return text },
		"detected by peers": func(text string, self *Node) string {
			return strings.Replace(text, string(self.ID)+" "+self.IP+":", string(self.ID)+" :", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, bed *testbed) {
				logs := new(logBuffer)
				var members []*member
				for i := range 3 {
					o := bed.options(short)
					if i == 0 {
						o.Logger = slog.New(slog.NewTextHandler(logs, nil))
					}
					members = append(members, start(t, o))
				}
				join(t, members)
				original := members[0]
				o, log := copyOf(t, bed, original, change)
				duplicate := start(t, o)
				if duplicate.id() != original.id() {
					t.Fatal("the copy has a different ID")
				}
				served := false
				poll.Within(t, "the copy withdraws", 20*time.Second, func() bool {
					served = served || duplicate.View().Up()
					return log.has("ANOTHER PROCESS RUNS WITH THIS NODE'S ID")
				})
				if served || duplicate.View().Up() || duplicate.View().ReadsWhenDown() {
					t.Error("the copy serves requests")
				}
				poll.Within(t, "the original logs the duplicate", 20*time.Second, func() bool { return logs.has("keeps serving") })
				settled(t, members)
				for _, m := range members {
					if n := m.viewOf(original.id()); n.BusPort != original.BusPort() {
						t.Errorf("the original is known at the wrong port %d", n.BusPort)
					}
				}
				// A hard reset gives the copy a new ID, which makes it a separate node.
				if err := duplicate.Reset(true); err != nil {
					t.Fatal(err)
				}
				duplicate.Meet("127.0.0.1", 7000, original.BusPort())
				poll.Within(t, "the copy is an independent node", 20*time.Second, func() bool {
					return len(original.Nodes()) == 4 && duplicate.reaches(4)
				})
			})
		})
	}
}

// A node whose process has exited is suspected immediately and fails after the node timeout.
func TestConnectionRefused(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := bed.form(3, 4*short)
		id := members[2].id()
		members[0].tick() // starts the watches
		members[2].stop()
		took := poll.Within(t, "the node is suspected", 2*time.Second, func() bool { return members[0].viewOf(id).Suspected })
		if n := members[0].viewOf(id); n.Fail || n.Connected || !members[0].View().Up() {
			t.Errorf("after %v: %v", took, n)
		}
		took += poll.Within(t, "the node is marked as failed", 20*time.Second, func() bool { return members[0].failed(id) })
		if took < 4*short-200*time.Millisecond || took > 5*short {
			t.Errorf("marked as failed after %v, want 4 to 5 node timeouts", took)
		}
	})
}
