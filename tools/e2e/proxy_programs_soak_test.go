//go:build soak

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestProgramsThroughProxy checks that programs written for a single Redis server work on several
// shards during a rebalance and a rolling restart, and that every job runs exactly once.
//
// A program connects to REDIS_URL, and increments ROUNDS_KEY after each round. Job queues list
// their jobs in the files "submitted" and "executed" of LEDGER_DIR, so that the evidence does not
// depend on the database.
func TestProgramsThroughProxy(t *testing.T) {
	testnode.Parallel(t)
	programs := unchangedPrograms(t)
	// By default, the nodes of a drained shard become replicas, and cannot get slots again.
	directives := []string{"--cluster-allow-replica-migration", "no"}
	var flags []string
	for _, p := range programs {
		directives = append(directives, "--user", p.name, "on", ">secret", "~"+p.tag+"*", "&*", "+@all")
		flags = append(flags, p.proxyFlag())
	}
	c := startRedundantCluster(t, directives, flags)
	clients := &proxyClients{t: t, proxy: c.proxies[0]}
	for i, p := range programs {
		p.ledgerDir = t.TempDir()
		if p.worker != nil {
			for _, proxy := range c.proxies {
				p.startWorker(t, proxy)
			}
		}
		a := startApplication(t, p.env(c.proxies[i%len(c.proxies)]), p.interpreter, filepath.Join("programs", p.script))
		a.name, a.keyPrefix = p.name, p.tag
		clients.clients = append(clients.clients, a)
	}
	clients.awaitRounds()

	first := c.primaryOf(0)
	startRebalance(t, first.Addr(), "--yes", "--by", "slots", "--drain", first.Addr()).end()
	poll.Within(t, "the first shard has no slots", time.Minute, func() bool { return slotsOf(t, first) == 0 })
	clients.awaitRounds()
	startRebalance(t, first.Addr(), "--yes", "--by", "slots").end()
	poll.Within(t, "the first shard has slots again", time.Minute, func() bool { return slotsOf(t, first) > 0 })
	clients.awaitRounds()
	c.awaitHealthy()
	// The primaries come first, so each shard fails over twice.
	for _, n := range c.nodes {
		c.restart(n)
		clients.awaitRounds()
	}

	for _, a := range clients.clients {
		a.stopAndVerify()
	}
	for _, p := range programs {
		if p.worker != nil {
			p.verifyJobs(t)
		}
	}
	for _, proxy := range c.proxies {
		proxy.wantNoFailures(t)
	}
}

// unchangedProgram is a program in the directory "programs". It logs in under its own name.
type unchangedProgram struct {
	name, interpreter, script string

	tag       string   // the namespace, with braces; if empty, transactions are split instead
	worker    []string // the command line of a job queue's workers
	ledgerDir string
}

// unchangedPrograms returns the programs. All namespaces start on the first shard.
func unchangedPrograms(t *testing.T) []*unchangedProgram {
	python, ruby, sidekiq := testnode.PythonApps(t), testnode.Peer(t, "ruby"), testnode.Peer(t, "sidekiq")
	return []*unchangedProgram{
		{name: "pipeline", interpreter: python, script: "pipeline_app.py"},
		{name: "django", interpreter: python, script: "django_app.py"},
		{name: "celery", interpreter: python, script: "celery_app.py", tag: tagIn(0),
			worker: []string{python, "-m", "celery", "-A", "celery_app", "worker", "-c", "1", "-n", "PORT@here"}},
		{name: "rq", interpreter: python, script: "rq_app.py", tag: tagIn(2500),
			worker: []string{python, "-m", "rq.cli", "worker", "--quiet", "--with-scheduler", "urgent", "default"}},
		{name: "sidekiq", interpreter: ruby, script: "sidekiq_app.rb", tag: tagIn(5000),
			worker: []string{sidekiq, "-r", "./sidekiq_app.rb", "-c", "2", "-q", "urgent", "-q", "default"}},
	}
}

func (p *unchangedProgram) proxyFlag() string {
	if p.tag == "" {
		return "--split-transactions=" + p.name
	}
	return "--namespace=" + p.name + "=" + strings.Trim(p.tag, "{}")
}

func (p *unchangedProgram) env(proxy *meteredProxy) []string {
	url := fmt.Sprintf("redis://%s:secret@%s/0", p.name, proxy.Addr())
	return append(os.Environ(), "REDIS_URL="+url, "RQ_REDIS_URL="+url, "ROUNDS_KEY=rounds:"+p.name,
		"LEDGER_DIR="+p.ledgerDir, "PYTHONDONTWRITEBYTECODE=1", "PYTHONUNBUFFERED=1")
}

// workerError matches the errors that workers log and then recover from.
var workerError = regexp.MustCompile(`(?i)error|traceback|could not connect`)

// startWorker runs a worker until the test ends. The test fails if the worker exits or logs an
// error. PORT in its command line stands for the proxy's port, which makes a name unique.
func (p *unchangedProgram) startWorker(t *testing.T, proxy *meteredProxy) {
	t.Helper()
	cmd := exec.Command(p.worker[0])
	for _, arg := range p.worker[1:] {
		cmd.Args = append(cmd.Args, strings.ReplaceAll(arg, "PORT", fmt.Sprint(proxy.Port)))
	}
	var log output
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = "programs", p.env(proxy), &log, &log
	cmd.WaitDelay = time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	testnode.DieWithParent(cmd)
	cmd.SysProcAttr.Setpgid = true // workers fork
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	t.Cleanup(func() {
		if text := log.String(); len(exited) > 0 || workerError.MatchString(text) {
			t.Errorf("a worker of %s has failed:\n%.8000s", p.name, text)
		}
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-exited //nolint:errcheck // the test has ended the process
	})
}

// verifyJobs waits for the scheduled jobs, and checks that every job has run once.
func (p *unchangedProgram) verifyJobs(t *testing.T) {
	t.Helper()
	read := func(ledger string) []string {
		text, err := os.ReadFile(filepath.Join(p.ledgerDir, ledger))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(text))
	}
	submitted := read("submitted")
	poll.Succeeds(t, time.Minute, func() error {
		runs := make(map[string]int)
		for _, job := range read("executed") {
			runs[job]++
		}
		for _, job := range submitted {
			if runs[job] != 1 {
				return fmt.Errorf("%s: job %s ran %d times", p.name, job, runs[job])
			}
		}
		return nil
	})
	t.Logf("%s: %d jobs ran once each", p.name, len(submitted))
}
