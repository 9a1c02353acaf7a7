package cluster

import (
	"bytes"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// logCounter counts the log lines that contain a text.
type logCounter struct {
	text  string
	lines atomic.Int64
}

func (c *logCounter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(c.text)) {
		c.lines.Add(1)
	}
	return len(line), nil
}

func (c *logCounter) logger() *slog.Logger { return slog.New(slog.NewTextHandler(c, nil)) }

// formedPair starts a cluster of two primaries whose Raft group has granted nothing.
func formedPair(t *testing.T, bed *testbed, log *slog.Logger) (members []*member) {
	t.Helper()
	for range 2 {
		o := bed.groupOptions(short)
		o.Logger = log
		members = append(members, start(t, o))
	}
	join(t, members)
	poll.Within(t, "the Raft group is formed", time.Minute, allMembers(members, (*member).Formed))
	return members
}

func TestClustersStayApart(t *testing.T) {
	t.Parallel()
	for name, connect := range map[string]func(a, b, fresh *member){
		"directly": func(a, b, _ *member) { a.Meet("127.0.0.1", 7000, b.BusPort()) },
		"a new node meets both": func(a, b, fresh *member) {
			fresh.Meet("127.0.0.1", 7000, a.BusPort())
			fresh.Meet("127.0.0.1", 7000, b.BusPort())
		},
		"both meet a new node": func(a, b, fresh *member) {
			a.Meet("127.0.0.1", 7000, fresh.BusPort())
			b.Meet("127.0.0.1", 7000, fresh.BusPort())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, bed *testbed) {
				rejections := &logCounter{text: "belongs to another cluster"}
				a, b := formedPair(t, bed, rejections.logger()), formedPair(t, bed, rejections.logger())
				connect(a[1], b[0], start(t, bed.groupOptions(short)))
				time.Sleep(20 * time.Second) // virtual time
				all := slices.Concat(a, b)
				for i, m := range all {
					if m.viewOf(all[(i+2)%4].id()) != nil || len(m.viewOf(m.id()).Slots) == 0 || !m.lease.Held() {
						t.Errorf("node %d knows the other cluster, or no longer serves: %s", i, m.signature())
					}
				}
				if n := rejections.lines.Load(); n == 0 || n > 5 {
					t.Errorf("the reason was logged %d times", n)
				}
			})
		})
	}
}

func TestMissingIdentityIsLogged(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		for fresh, want := range map[bool]int64{true: 0, false: 1} {
			o, warnings := bed.options(short), &logCounter{text: "missing or empty"}
			o.Fresh, o.Logger = fresh, warnings.logger()
			m := start(t, o)
			m.stop()
			m.start()
			if got := warnings.lines.Load(); got != want {
				t.Errorf("fresh store = %v: got %d warnings, want %d", fresh, got, want)
			}
		}
	})
}
