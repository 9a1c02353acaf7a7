package e2e

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/cgroup"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestMemoryBudget checks that a node survives every command whose memory use grows with its input
// or result. Many clients send the commands concurrently, and the data is several times larger than
// the node's memory.
func TestMemoryBudget(t *testing.T) {
	testnode.NeedUsage(t)
	testnode.Parallel(t)
	for _, mib := range soak.Size([]int{256}, []int{256, 1024}) {
		// The parent owns the groups, because they must be removed in order.
		group, err := cgroup.New(int64(mib << 20))
		if err != nil {
			t.Log(err)
		}
		t.Cleanup(group.Remove)
		t.Run(fmt.Sprint(mib, "MiB"), func(t *testing.T) {
			testnode.Parallel(t)
			testMemoryBudget(t, group, mib<<20)
		})
	}
}

func testMemoryBudget(t *testing.T, group *cgroup.Group, memory int) {
	for _, file := range []string{"commands", "functions", "migrate", "search"} {
		workloads := readMemoryWorkloads(t, file)
		if len(workloads) == 0 {
			continue
		}
		t.Run(file, func(t *testing.T) {
			m := startLimitedNode(t, group, memory)
			for _, w := range workloads {
				m.run(w)
			}
			if file == "commands" {
				m.stallClients()
			}
		})
	}
}

// limitedNode is a node with a memory limit.
type limitedNode struct {
	*testnode.Node
	t    *testing.T
	data *memoryData
}

// startLimitedNode starts a node in a memory cgroup. If the test lacks the privileges to create a
// cgroup, the check method still detects that the node has exceeded the limit.
func startLimitedNode(t *testing.T, group *cgroup.Group, memory int) *limitedNode {
	o := testnode.CairnOptions(testnode.Binary(t), filepath.Join(t.TempDir(), "node"), "--total-memory", strconv.Itoa(memory))
	o.Command = append(group.Wrap(), o.Command...)
	return &limitedNode{testnode.Start(t, o), t, newMemoryData(memory)}
}

func (m *limitedNode) dial() *wire.Conn {
	nc, err := net.Dial("tcp", m.Addr())
	if err == nil {
		err = nc.SetDeadline(time.Now().Add(30 * time.Minute))
	}
	if err != nil {
		m.t.Fatal(err)
	}
	c := wire.NewConn(nc)
	c.Timeout = 0
	return c
}

// check fails the test if the node has died or has exceeded its memory.
func (m *limitedNode) check(after string, start time.Time) {
	// The resident pages of the executable are not part of the limit, because they can be dropped.
	const executable = 48 << 20
	if _, err := m.Do("PING"); err != nil {
		m.t.Fatalf("the node was lost during %s: %v\n%s", after, err, m.LogTail(2000))
	}
	u, err := m.Usage()
	if err != nil || u.PeakRSS > int64(m.data.memory+executable) {
		m.t.Fatalf("%s: got a peak of %d MiB (%v), want at most %d", after, u.PeakRSS>>20, err, m.data.memory>>20)
	}
	m.t.Logf("%5.1f s, peak %d MiB: %s", time.Since(start).Seconds(), u.PeakRSS>>20, after)
}

// tooLarge matches the errors for a request that can never fit.
var tooLarge = regexp.MustCompile(`OOM the request needs more than|needs more memory than search-memory|exceeds? \d+ (bytes|MiB)|LOAD timeout`)

func (m *limitedNode) run(w memoryWorkload) {
	if strings.Contains(w.text, "PAYLOAD") {
		v, err := m.Do("DUMP", "list:0")
		if err != nil {
			m.t.Fatal(err)
		}
		m.data.payload = v.Text
	}
	if strings.Contains(w.text, "TARGET") && m.data.target == "" {
		target := testnode.Start(m.t, testnode.CairnOptions(testnode.Binary(m.t), filepath.Join(m.t.TempDir(), "target")))
		_, m.data.target, _ = net.SplitHostPort(target.Addr())
	}
	errs := make([]error, memoryClients)
	if w.once {
		errs = errs[:1]
	} else if w.tooLarge {
		errs = errs[:2]
	}
	start := time.Now()
	var clients sync.WaitGroup
	for i := range errs {
		c := m.dial()
		clients.Go(func() {
			defer c.Close()
			for command := range strings.SplitSeq(w.text, " ; ") {
				if err := m.data.do(c, command, i); err != nil && errs[i] == nil {
					errs[i] = fmt.Errorf("%s: %w", command, err)
				}
			}
		})
	}
	clients.Wait()
	m.check(w.text, start)
	for _, err := range errs {
		// The first label query starts building the index, and may have to be repeated.
		rejected := wire.IsReply(err, "TRYAGAIN") || tooLarge.MatchString(fmt.Sprint(err))
		busy := strings.HasPrefix(w.text, "MIGRATE") && strings.Contains(fmt.Sprint(err), "OOM other clients")
		if err != nil && !busy && (!w.tooLarge || !rejected) {
			m.t.Errorf("got %v, want a reply", err)
			break
		}
	}
}

// stallClients starts subscribers and clients with pipelines, none of which ever reads.
func (m *limitedNode) stallClients() {
	start, small := time.Now(), m.data.value[:100<<10]
	publisher := m.dial()
	defer publisher.Close()
	// This write waits until the label index has processed the preceding workloads.
	if _, err := publisher.Must("SET", "small", small); err != nil {
		info, _ := m.Do("INFO", "clients", "memory", "engine")
		m.t.Fatalf("%v\n%s", err, info.Text)
	}
	for i := range memoryClients {
		subscriber, reader := m.dial(), m.dial()
		defer subscriber.Close()
		defer reader.Close()
		if _, err := subscriber.Must("SUBSCRIBE", "channel:"+strconv.Itoa(i)); err != nil {
			m.t.Fatal(err)
		}
		for range 2 * len(m.data.value) / len(small) {
			_ = reader.Send("GET", "small") // Flush reports the error
		}
		if err := reader.Flush(); err != nil {
			m.t.Fatal(err)
		}
	}
	for i := range 2 * m.data.memory / budgetFree {
		if _, err := publisher.Must("PUBLISH", "channel:"+strconv.Itoa(i%memoryClients), small[:budgetFree]); err != nil {
			m.t.Fatal(err)
		}
	}
	m.check("clients that do not read", start)
}

// budgetFree is the size of a request that never waits for memory.
const budgetFree = 32 << 10
