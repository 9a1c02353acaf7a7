package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

func manualPage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestManualClients runs the examples of docs/guides/connect.md. Each writes and reads a key in
// standalone, cluster and Sentinel mode.
func TestManualClients(t *testing.T) {
	testnode.Parallel(t)
	standalone, shard := testnode.StartCairn(t), startOneShard(t)
	agreedPrimary(t, shard)
	page := regexp.MustCompile(`\b10\.0\.0\.\d+`).ReplaceAllString(manualPage(t, "guides/connect.md"), "127.0.0.1")
	page = strings.NewReplacer("6379", strconv.Itoa(standalone.Port), "7000", strconv.Itoa(shard[0].Port)).Replace(page)
	run := func(t *testing.T, language string, command func(source string) *exec.Cmd) {
		_, source, _ := strings.Cut(page, "```"+language+"\n")
		source, _, _ = strings.Cut(source, "```")
		// A new cluster rejects writes until its replicas are in sync.
		poll.Succeeds(t, 2*time.Minute, func() error {
			var stderr strings.Builder
			cmd := command(source)
			cmd.Stderr = &stderr
			if out, err := cmd.Output(); err != nil || string(out) != "Ada\nAda\nAda\n" {
				return fmt.Errorf("%v\n%s%s", err, out, &stderr)
			}
			return nil
		})
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	t.Run("Python", func(t *testing.T) {
		program := pythonWith(t, "redis.cluster", "python3-redis")
		run(t, "python", func(source string) *exec.Cmd { return exec.CommandContext(ctx, program, "-c", source) })
	})
	t.Run("Node.js", func(t *testing.T) {
		program := nodeWith(t, "ioredis")
		run(t, "js", func(source string) *exec.Cmd {
			cmd := exec.CommandContext(ctx, program, "-e", source)
			cmd.Dir = "node"
			return cmd
		})
	})
	t.Run("Go", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "main.go")
		run(t, "go", func(source string) *exec.Cmd {
			if err := os.WriteFile(file, []byte(source), 0o644); err != nil {
				t.Fatal(err)
			}
			return exec.CommandContext(ctx, "go", "run", file)
		})
	})
}

// TestManualTour runs the commands that docs/getting-started.md shows after a "$ " prompt, on free
// ports and in a temporary directory, and then the README's commands for data. Only a soak run adds
// and removes a shard.
func TestManualTour(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "bash")
	port, err := testnode.FreePorts(9)
	if err != nil {
		t.Fatal(err)
	}
	env := []string{"PATH=" + tourPath(t), "HOME=" + os.Getenv("HOME"), "XDG_CACHE_HOME=" + t.TempDir()}
	sh := &tourShell{t: t, dir: t.TempDir(), port: port, env: env}
	if err := os.Mkdir(filepath.Join(sh.dir, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(testnode.Binary(t), filepath.Join(sh.dir, "bin", "cairn")); err != nil {
		t.Fatal(err)
	}
	docs, err := filepath.Abs("../../docs")
	if err := errors.Join(err, os.Symlink(docs, filepath.Join(sh.dir, "docs"))); err != nil {
		t.Fatal(err)
	}
	page := sh.withPorts(manualPage(t, "getting-started.md"))
	if !soak.Enabled { // the remaining sections migrate thousands of slots
		var found bool
		if page, _, found = strings.Cut(page, "\n## Add a shard\n"); !found {
			t.Fatal("the page has no section about adding a shard")
		}
	}
	steps := tourStep.FindAllStringSubmatch(strings.ReplaceAll(page, "\\\n", ""), -1)
	if len(steps) == 0 {
		t.Fatal("the page has no commands")
	}
	for _, step := range steps {
		command, _, _ := strings.Cut(step[1], " #")
		sh.step(strings.TrimSpace(command), step[2])
	}

	var out string
	for _, command := range readmeCommand.FindAllString(sh.withPorts(manualPage(t, "../README.md")), -1) {
		out += sh.run(command)
	}
	if !strings.Contains(out, "product:1\n") {
		t.Errorf("the README's search does not find the chair:\n%s", out)
	}
	t.Run("redis-cli", func(t *testing.T) {
		out, err := exec.Command(testnode.Peer(t, "redis-cli"), "-c", "-p", strconv.Itoa(port), "get", "user:1").Output()
		if string(out) != "Ada\n" {
			t.Errorf("got %q, %v", out, err)
		}
	})
}

// tourPath returns a directory with the only programs that the tour may use.
func tourPath(t *testing.T) string {
	dir := t.TempDir()
	for _, name := range []string{"go", "cat", "date", "mkdir", "sleep"} {
		if err := os.Symlink(testnode.Peer(t, name), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

var (
	tourStep       = regexp.MustCompile("(?m)^\\$ (.*)\n((?:[^$`].*\n)*)") // a command and its output
	tourChange     = regexp.MustCompile(`^bin/cairn cluster (add|remove|replace|failover) `)
	tourAssignment = regexp.MustCompile(`^(\w+)=\$\((.*)\)$`)
	readmeCommand  = regexp.MustCompile(`(?m)^bin/cairn (cli|load|export) .*`)
	tourNumber     = regexp.MustCompile(`[0-9a-f]*\d[0-9a-f]*`) // IDs and counts vary
)

// tourShell stands in for the reader's terminals.
type tourShell struct {
	t           *testing.T
	dir         string
	port        int
	env         []string
	stopCluster func() // like Ctrl-C in the terminal that runs "make cluster"
}

func (sh *tourShell) withPorts(page string) string {
	return regexp.MustCompile(`\b700[0-8]\b`).ReplaceAllStringFunc(page, func(s string) string {
		return strconv.Itoa(sh.port + int(s[3]-'0'))
	})
}

func (sh *tourShell) step(command, shown string) {
	sh.t.Log("$", command)
	switch assignment := tourAssignment.FindStringSubmatch(command); {
	case command == "make cluster":
		sh.makeCluster()
	case command == "make demo-data":
		sh.run(fmt.Sprintf("bin/cairn load --demo auto --limit %d --addr 127.0.0.1:%d", soak.Size(2000, 0), sh.port))
	case strings.HasSuffix(command, "&"):
		sh.start(strings.TrimSuffix(command, "&"))
	case assignment != nil:
		sh.env = append(sh.env, assignment[1]+"="+strings.TrimSpace(sh.run(assignment[2])))
	case tourChange.MatchString(command): // these must work at the first try
		if err := lacksLines(sh.run(command+" --yes"), strings.ReplaceAll(shown, "Proceed? [y/N] y\n", "")); err != nil {
			sh.t.Fatal(err)
		}
	case strings.HasPrefix(command, "bin/cairn cli "): // the page shows the output at a terminal
		sh.retry(strings.Replace(command, " cli ", " cli --no-raw ", 1), shown)
	case strings.HasPrefix(command, "bin/cairn ping"), strings.HasPrefix(command, "bin/cairn cluster status"):
		sh.retry(command, shown)
	default:
		sh.run(command)
	}
}

func (sh *tourShell) command(line string) *exec.Cmd {
	cmd := exec.Command("bash", "-c", line)
	cmd.Dir, cmd.Env = sh.dir, sh.env
	testnode.DieWithParent(cmd)
	return cmd
}

func (sh *tourShell) run(line string) string {
	out, err := sh.command(line).CombinedOutput()
	if err != nil {
		sh.t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// retry repeats a command until it succeeds and prints the lines that the page shows. The test
// enters commands faster than a reader would, so the cluster may not have converged yet.
func (sh *tourShell) retry(line, shown string) {
	poll.Succeeds(sh.t, time.Minute, func() error {
		out, err := sh.command(line).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return lacksLines(string(out), shown)
	})
}

// lacksLines returns an error unless a command's output has the lines that the page shows.
func lacksLines(out, shown string) error {
	got := tourNumber.ReplaceAllString(out, "N")
	for want := range strings.Lines(shown) {
		if want != "...\n" && !strings.Contains(got, tourNumber.ReplaceAllString(want, "N")) {
			return fmt.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	return nil
}

// start runs a command in the background until stop is called or the test ends. It returns the
// path of the file that receives the output.
func (sh *tourShell) start(line string) (output string, stop func()) {
	f, err := os.CreateTemp(sh.dir, "output")
	if err != nil {
		sh.t.Fatal(err)
	}
	defer f.Close()
	cmd := sh.command("exec " + line)
	cmd.Stdout, cmd.Stderr = f, f
	if err := cmd.Start(); err != nil {
		sh.t.Fatal(err)
	}
	stop = func() {
		_ = cmd.Process.Signal(os.Interrupt) // it may have exited already
		_ = cmd.Wait()
	}
	sh.t.Cleanup(stop)
	return f.Name(), stop
}

func (sh *tourShell) makeCluster() {
	if sh.stopCluster != nil {
		sh.stopCluster()
	}
	var output string
	output, sh.stopCluster = sh.start(fmt.Sprintf("bin/cairn cluster up --port %d", sh.port))
	poll.Succeeds(sh.t, 2*time.Minute, func() error {
		if out, err := os.ReadFile(output); err != nil || !strings.Contains(string(out), "cluster_state:ok after") {
			return fmt.Errorf("the cluster has not started: %v\n%s", err, out)
		}
		return nil
	})
}
