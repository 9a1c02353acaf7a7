package console

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/namedbackup"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// stopWatcher ends the polling of an open console, so that only requests and jobs send commands.
func (v *testClient) stopWatcher() {
	v.t.Helper()
	poll.Until(v.t, "the first poll has finished", func() bool { return mustPost[clusterView](v, "state", m{}).At != 0 })
	sessions := &v.server.Config.Handler.(*Console).sessions
	sessions.mu.Lock()
	w := sessions.watchers[Account{}]
	sessions.mu.Unlock()
	w.stop()
}

// failEachCommand runs a job once for each command that it sends, and makes that command fail.
// Except in a soak run, only one command in step fails. reset runs before each job, and check
// returns a description of a wrong result.
func (v *testClient) failEachCommand(proxy *faultproxy.Proxy, step int, request m, reset func(), check func(jobState, faultproxy.Fault) string) {
	for _, fault := range soak.Size([]faultproxy.Fault{faultproxy.Reject}, []faultproxy.Fault{faultproxy.Reject, faultproxy.LoseReply}) {
		for n, command := 1, []string{}; command != nil; n += soak.Size(step, 1) {
			reset()
			job := mustPost[jobState](v, "plan", request)
			command = proxy.FailNth(n, fault, nil, func() {
				mustPost[m](v, "start", m{"id": job.ID})
				poll.Within(v.t, "the job has ended", time.Minute, func() bool {
					job = mustPost[clusterView](v, "state", m{}).Jobs[0]
					return job.State != running
				})
			})
			problem := check(job, fault)
			switch {
			case job.State == done:
			case job.State != failed || command == nil:
				problem = "wrong state"
			case fault == faultproxy.Reject && !strings.Contains(fmt.Sprint(job.Lines), faultproxy.Rejection):
				problem = "wrong message, which lacks the cause"
			}
			if problem != "" {
				v.t.Errorf("%s with command %d, %.30q, failed: %s: %s %q", request["kind"], n, command, problem, job.State, job.Lines)
			}
		}
	}
}

// TestRejectedJobs checks the keys and the report of a bulk delete and of a restore in a cluster,
// whichever of their commands fails.
func TestRejectedJobs(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--cluster-databases", "2", "--backup-url", "file://"+t.TempDir(), "--backup-recipients", "none")
	direct := openConsole(t, Options{Open: true}, nodes[0].Addr())
	run := func(db int, line string) string {
		return strings.TrimSpace(mustPost[[]output](direct, "command", m{"db": db, "line": line})[0].Text)
	}
	names := []string{"a", "b", "c"} // on both nodes
	reset := func() {
		for db := range 2 {
			for _, name := range names {
				run(db, "SET "+name+" old")
			}
		}
	}
	run(1, "RPUSH a x y")
	if _, err := namedbackup.Make(t.Context(), namedbackup.Request{Addr: nodes[0].Addr(), Name: "before", Progress: io.Discard}); err != nil {
		t.Fatal(err)
	}
	proxy := faultproxy.Start(t, nodes[0].Addr(), nodes[1].Addr())
	v := openConsole(t, Options{Open: true}, proxy.Addr)
	v.stopWatcher()
	intact := func(db int, names ...string) (n int) {
		for _, name := range names {
			if run(db, "GET "+name) == `"old"` {
				n++
			}
		}
		return n
	}

	v.failEachCommand(proxy, 1, m{"kind": "delete", "db": 1, "pattern": "[ab]*"}, reset, func(job jobState, fault faultproxy.Fault) string {
		deleted, report := 2-intact(1, "a", "b"), fmt.Sprint(job.Lines)
		switch {
		case intact(0, names...) != len(names) || intact(1, "c") != 1:
			return "lost a key that does not match"
		case job.State == done && deleted != 2:
			return "matching keys remain"
		case fault == faultproxy.Reject && (deleted > 0 || strings.Contains(report, "Deleted")) &&
			!strings.Contains(report, fmt.Sprintf("Deleted %d key", deleted)):
			return fmt.Sprintf("wrong count, want %d", deleted)
		}
		return ""
	})
	v.failEachCommand(proxy, 4, m{"kind": "restore", "db": 1, "key": "a", "at": "before"}, reset, func(job jobState, _ faultproxy.Fault) string {
		restored := run(1, "LRANGE a 0 -1") == "1) \"x\"\n2) \"y\""
		switch {
		case intact(0, names...) != len(names) || intact(1, "b", "c") != 2:
			return "lost another key"
		case !restored && (job.State == done || intact(1, "a") != 1):
			return "wrong value"
		}
		return ""
	})
}
