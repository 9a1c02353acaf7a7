package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func consoleOf(v *testClient) *Console { return v.server.Config.Handler.(*Console) }

// onlySession returns the session of a console that has one user.
func onlySession(t *testing.T, c *Console) *session {
	t.Helper()
	c.sessions.mu.Lock()
	defer c.sessions.mu.Unlock()
	for _, s := range c.sessions.byID {
		if len(c.sessions.byID) == 1 {
			return s
		}
	}
	t.Fatalf("%d sessions", len(c.sessions.byID))
	return nil
}

// awaitSessionEnd waits, without making requests, until a session is completely removed.
func awaitSessionEnd(t *testing.T, c *Console, s *session) {
	t.Helper()
	<-s.watcher.done
	poll.Until(t, "the session has ended", func() bool {
		c.sessions.mu.Lock()
		defer c.sessions.mu.Unlock()
		return len(c.sessions.byID) == 0 && len(c.sessions.watchers) == 0
	})
}

// viewerLine is the command in docs/guides/console.md that makes the user "viewer".
func viewerLine(t *testing.T, addr string) []string {
	t.Helper()
	text, err := os.ReadFile("../../../../docs/guides/console.md")
	if err != nil {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`(?m)^cairn (cluster acl .* viewer .*) < viewer.txt$`).FindSubmatch(text)
	if line == nil {
		t.Fatal("docs/guides/console.md has no command that creates the viewer")
	}
	words, ok := resp.SplitArgs([]byte(strings.NewReplacer("HOST:PORT", addr, `\|`, "|").Replace(string(line[1]))))
	if !ok {
		t.Fatalf("%s", line[1])
	}
	args := make([]string, len(words))
	for i, w := range words {
		args[i] = string(w)
	}
	return args
}

// TestCluster checks that the documented viewer sees all nodes, that a command for all primaries
// does not wait for a slow one, and that the console stops logging in as a deleted user.
func TestCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	create := exec.Command(testnode.Binary(t), viewerLine(t, nodes[0].Addr())...)
	create.Stdin = strings.NewReader("secret\n")
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	viewer := openConsole(t, Options{}, nodes[0].Addr())
	viewer.token = mustPost[sessionInfo](viewer, "login", Account{"viewer", "secret"}).Token
	sees := func(v *testClient) {
		t.Helper()
		poll.Until(t, "both nodes are reported", func() bool {
			p := mustPost[clusterView](v, "state", m{})
			return len(p.Nodes) == 2 && p.Nodes[nodes[0].Addr()].Memory > 0 && p.Nodes[nodes[1].Addr()].Memory > 0
		})
	}
	sees(viewer)
	s := onlySession(t, consoleOf(viewer))
	if v, err := nodes[1].Do("CAIRN.ACL", "DELUSER", "viewer"); err != nil || v.Int() != 1 {
		t.Fatal(v, err)
	}
	awaitSessionEnd(t, consoleOf(viewer), s)

	admin := openConsole(t, Options{Open: true}, nodes[1].Addr())
	sees(admin)
	if err := nodes[0].Pause(); err != nil {
		t.Fatal(err)
	}
	answers := make(chan []output, 1)
	go func() {
		defer close(answers)
		answers <- mustPost[[]output](admin, "command", m{"line": "CONFIG SET slowlog-max-len 77", "node": allPrimaries, "confirmed": true})
	}()
	poll.Until(t, "the second node runs the command while the first is paused", func() bool {
		v, err := nodes[1].Do("CONFIG", "GET", "slowlog-max-len")
		return err == nil && len(v.Elems) == 2 && v.Elems[1].Text == "77"
	})
	if err := nodes[0].Resume(); err != nil {
		t.Fatal(err)
	}
	if all := <-answers; len(all) != 2 || all[1].Text != "OK\n" {
		t.Errorf("%+v", all)
	}
}

// TestIdleSession checks that an idle session expires, along with anything that it started.
func TestIdleSession(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	if v, err := node.Do("ACL", "SETUSER", "ada", "on", ">secret", "+@all"); err != nil || v.IsError() {
		t.Fatal(v, err)
	}
	v := openConsole(t, Options{}, node.Addr())
	v.token = mustPost[sessionInfo](v, "login", Account{"ada", "secret"}).Token
	s := onlySession(t, consoleOf(v))
	s.idleTimer.Reset(0) // simulate the timeout
	awaitSessionEnd(t, consoleOf(v), s)
}

// TestJobsDropPasswords checks that a job holds its user's password only while it runs, and stops
// when its session ends.
func TestJobsDropPasswords(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	if v, err := node.Do("ACL", "SETUSER", "ada", "on", ">secret", "+@all"); err != nil || v.IsError() {
		t.Fatal(v, err)
	}
	began := make(chan Account, 1)
	v := openConsole(t, Options{BackUp: func(ctx context.Context, account Account, _, _ string, _ func(string)) error {
		began <- account
		<-ctx.Done()
		return ctx.Err()
	}}, node.Addr())
	c := consoleOf(v)
	login := func() {
		t.Helper()
		v.token = mustPost[sessionInfo](v, "login", Account{"ada", "secret"}).Token
	}
	login()
	s := onlySession(t, c)
	mustPost[m](v, "start", m{"id": mustPost[jobState](v, "plan", m{"kind": "backup", "name": "first"}).ID})
	if account := <-began; account != s.account {
		t.Errorf("the job runs as %+v", account)
	}
	mustPost[jobState](v, "plan", m{"kind": "backup", "name": "second"})
	c.sessions.expire(s)
	if onlySession(t, c) != s {
		t.Error("the session expired while its job was running")
	}
	var others []*session
	for range maxSessions { // exceed the limit by one
		others = append(others, c.sessions.add(s.account))
	}
	if c.sessions.during(s, func() {}) != nil || c.sessions.during(others[0], func() {}) == nil {
		t.Error("want the oldest idle session evicted, and the one with a running job kept")
	}
	mustPost[m](v, "logout", m{})
	poll.Until(t, "the job has stopped", func() bool {
		c.jobs.mu.Lock()
		defer c.jobs.mu.Unlock()
		return len(c.jobs.list) == 1 && c.jobs.list[0].State == stopped && c.jobs.list[0].session == nil && c.jobs.list[0].run == nil
	})
	if _, err := c.plan(s, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{"Kind":"backup"}`))); !errors.Is(err, errNoSession) {
		t.Errorf("plan after the logout: got %v", err)
	}
	login()
	if jobs := mustPost[clusterView](v, "state", m{}).Jobs; len(jobs) != 1 || jobs[0].State != stopped {
		t.Errorf("after the next login: %+v", jobs)
	}
}
