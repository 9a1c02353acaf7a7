package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// An application runs firstRounds rounds without faults. After those, it pauses after each round,
// to leave CPU time for the nodes.
var (
	firstRounds = soak.Size(20, 100)
	roundPause  = soak.Size(300*time.Millisecond, 30*time.Millisecond)
)

// application is an external program that runs against a test's nodes until it is asked to finish,
// and then checks its results.
type application struct {
	t      *testing.T
	name   string
	finish func() // asks the program to finish
	lines  chan string
	log    bytes.Buffer // valid once lines is closed

	keyPrefix string // added by the proxy if the program has a namespace
}

// startApplication runs a program that prints "working" once it is running and "ok" when it
// succeeds.
func startApplication(t *testing.T, env []string, name string, args ...string) *application {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), soak.Size(4*time.Minute, 15*time.Minute))
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = env
	testnode.DieWithParent(cmd)
	a := &application{t: t, name: filepath.Base(args[0]), lines: make(chan string, 16)}
	cmd.Stderr = &a.log
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	a.finish = func() { stdin.Close() }
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(a.lines)
		defer cancel()
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			a.lines <- lines.Text()
		}
		_, _ = io.Copy(io.Discard, stdout)
		_ = cmd.Wait()
	}()
	t.Cleanup(func() {
		cancel()
		for range a.lines {
		}
	})
	return a
}

func (a *application) expect(want string) {
	a.t.Helper()
	if got, ok := <-a.lines; !ok || got != want {
		for range a.lines { // the log is complete once the process exits
		}
		a.t.Fatalf("%s printed %q, want %q\n%s", a.name, got, want, a.log.String())
	}
}

// stopAndVerify asks the application to finish and expects its checks to pass.
func (a *application) stopAndVerify() {
	a.t.Helper()
	a.finish()
	a.expect("ok")
	for range a.lines {
	}
	lines := strings.Split(strings.TrimSpace(a.log.String()), "\n")
	a.t.Logf("%s: %s", a.name, strings.Join(lines[max(0, len(lines)-3):], "; "))
}

// runningApp is an application that runs until stopAndVerify is called.
type runningApp interface{ stopAndVerify() }

// TestApplicationsOnOneNode checks that applications written for Redis work, and continue after the
// node is killed and restarted.
func TestApplicationsOnOneNode(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	all := startApplications(t, "single", n)
	if err := n.Restart(true); err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		a.stopAndVerify()
	}
}

// TestRedlockOverThreeNodes checks that Redlock, which needs a majority of independent nodes,
// survives the loss of one.
func TestRedlockOverThreeNodes(t *testing.T) {
	testnode.Parallel(t)
	nodes := []*testnode.Node{testnode.StartCairn(t), testnode.StartCairn(t), testnode.StartCairn(t)}
	a := startNode(t, "redlock.cjs", "single", nodes...)
	a.expect("working")
	nodes[1].Kill()
	a.stopAndVerify()
}

// startApplications starts the applications that support standalone, cluster and Sentinel mode, and
// waits until each has made progress.
func startApplications(t *testing.T, mode string, nodes ...*testnode.Node) (all []runningApp) {
	t.Helper()
	var scripts []*application
	for _, script := range []string{"bullmq.cjs", "redlock.cjs", "socketio.cjs"} {
		scripts = append(scripts, startNode(t, script, mode, nodes...))
	}
	all = append(all, startAsynq(t, mode, nodes...))
	for _, a := range scripts {
		a.expect("working")
		all = append(all, a)
	}
	return all
}

// TestApplicationsOnACluster checks that applications continue while their slots migrate and when
// their primary is killed.
func TestApplicationsOnACluster(t *testing.T) {
	testnode.Parallel(t)
	nodeWith(t, libraries...)
	nodes := startShards(t)
	all := startApplications(t, "cluster", nodes[0])
	// Find the slot of each name that the applications use.
	var slots []string
	for _, name := range []string{"{bull}", "number", "asynq:{default}", "socket.io#/#", "socket.io#/#room#"} {
		slots = append(slots, do(t, nodes[0], "CLUSTER", "KEYSLOT", name))
	}
	moveSlotsTo(t, nodes, nodes[1], slots)
	failOver(t, nodes, nodes[1], true)
	if err := nodes[1].Start(); err != nil {
		t.Fatal(err)
	}
	moveSlotsTo(t, nodes, nodes[0], slots)
	for _, a := range all {
		a.stopAndVerify()
	}
}

// TestApplicationsThroughSentinel uses a single-shard cluster with applications that are not
// cluster-aware. They discover the primary through its nodes' Sentinel commands, and continue when
// it is killed.
func TestApplicationsThroughSentinel(t *testing.T) {
	testnode.Parallel(t)
	nodeWith(t, libraries...)
	nodes := startOneShard(t)
	var urls []string
	for _, n := range nodes {
		urls = append(urls, "sentinel://"+n.Addr()+"/1")
	}
	celery := startCelery(t, strings.Join(urls, ";"))
	all := startApplications(t, "sentinel", nodes...)
	// Celery's workers may stop taking jobs after a broken connection, even with Redis.
	celery.expect("working")
	celery.stopAndVerify()
	nodes[0].Kill()
	poll.Within(t, "another primary", time.Minute, func() bool { p := primaryOf(nodes[1]); return p != "" && p != nodes[0].Addr() })
	for _, a := range all {
		a.stopAndVerify()
	}
}

// moveSlotsTo migrates the slots from their current owners to one node.
func moveSlotsTo(t *testing.T, nodes []*testnode.Node, to *testnode.Node, slots []string) {
	t.Helper()
	for _, s := range slots {
		slot, err := strconv.Atoi(s)
		if err != nil {
			t.Fatal(err)
		}
		if owner := nodes[ownerOf(t, nodes, slot, slot)]; owner != to {
			requestMigration(t, owner, to, slot, slot)
		}
	}
	poll.Within(t, "the slots have moved", time.Minute, func() bool {
		owners := slotOwners(do(t, to, "CLUSTER", "NODES"))
		for _, s := range slots {
			slot, _ := strconv.Atoi(s)
			if owners[slot] != idOf(t, to) {
				return false
			}
		}
		return true
	})
}

// libraries lists the packages that the scripts in the node directory need besides the Redis
// clients.
var libraries = []string{"bullmq", "redlock", "socket.io", "socket.io-client", "@socket.io/redis-adapter"}

// startNode runs a script from the node directory. Its libraries come from NODE_PATH or from an npm
// install in that directory.
func startNode(t *testing.T, script, mode string, nodes ...*testnode.Node) *application {
	t.Helper()
	args := []string{filepath.Join("node", script), mode}
	for _, n := range nodes {
		args = append(args, strconv.Itoa(n.Port))
	}
	env := append(os.Environ(), fmt.Sprint("ROUNDS=", firstRounds), fmt.Sprint("PAUSE_MS=", roundPause.Milliseconds()))
	return startApplication(t, env, nodeWith(t, libraries...), args...)
}

// startCelery starts two workers and the program that submits their tasks.
func startCelery(t *testing.T, url string) *application {
	t.Helper()
	python := testnode.Python(t, "celery", "python3-celery")
	env := append(os.Environ(), "JOBS_URL="+url, "PYTHONDONTWRITEBYTECODE=1", "ROUNDS="+soak.Size("1", "3"))
	for _, name := range []string{"one@here", "two@here"} {
		ctx, stop := context.WithCancel(context.Background())
		w := exec.CommandContext(ctx, python, "-m", "celery", "-A", "celery_jobs", "worker", "--pool", soak.Size("solo", "prefork"), "-c", "1", "-n", name, "--loglevel", "WARNING")
		w.Env = env
		w.Cancel = func() error { return w.Process.Signal(syscall.SIGTERM) }
		w.WaitDelay = 5 * time.Second // then it is killed
		testnode.DieWithParent(w)
		if err := w.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			stop()
			_ = w.Wait()
		})
	}
	return startApplication(t, env, python, "celery_jobs.py")
}

// installed caches the sets of libraries that nodeWith has found.
var installed sync.Map

// nodeWith returns the path of Node.js after checking that the given modules from node/package.json
// are installed.
func nodeWith(t *testing.T, modules ...string) string {
	t.Helper()
	path := testnode.Peer(t, "node")
	all := strings.Join(modules, " ")
	if _, ok := installed.Load(all); ok {
		return path
	}
	check := exec.Command(path, "-e", "for (const m of process.argv.slice(1)) require.resolve(m)", "--")
	check.Args = append(check.Args, modules...)
	check.Dir = "node"
	if out, err := check.CombinedOutput(); err != nil {
		first, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
		testnode.Missing(t, "the Node.js programs are not installed (npm install in tools/e2e/node, or NODE_PATH=%s): %s", os.Getenv("NODE_PATH"), first)
	}
	installed.Store(all, true)
	return path
}
