package doctest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	timeout      = 3 * time.Minute // for one example
	confirmation = "Proceed? [y/N] y\n"
	// keepVariables passes shell variables from one command's process to the next.
	keepVariables = "set -a; . ./variables; trap 'export -p >variables' EXIT\n"
)

var (
	// pagePorts are replaced with consecutive free ports.
	pagePorts = strings.Fields("7000 7001 7002 7003 7004 7005 7006 7007 7008 6379 7900")
	pagePort  = regexp.MustCompile(`\b(` + strings.Join(pagePorts, "|") + `)\b`)

	// expansions spell out the commands that would build the program or use a default port.
	expansions = map[string]string{
		"make cluster":           "bin/cairn cluster up --port 7000",
		"make run":               "bin/cairn server --bind 127.0.0.1 --port 6379 --dir data/node",
		"make demo-data":         "bin/cairn load --demo auto --addr 127.0.0.1:7000" + soak.Size(" --limit 2000", ""),
		"bin/cairn console 7000": "bin/cairn console 7000 --listen 127.0.0.1:7900",
	}
	runsUntilStopped = regexp.MustCompile(`^(bin/)?cairn (cluster up|server|console|standby run) `)
	choosesFormat    = regexp.MustCompile(` --(raw|json) `)
)

// shell stands in for the reader's terminals, in a directory that resembles a built checkout.
type shell struct {
	t         *testing.T // owns the background processes
	dir       string
	firstPort int
	node      string            // the port, as on the pages, to which sessions and programs connect
	stop      map[string]func() // presses Ctrl-C, by command
}

func newShell(t *testing.T, node string) *shell {
	testnode.Peer(t, "bash")
	port, portErr := testnode.FreePorts(len(pagePorts))
	docs, docsErr := filepath.Abs("../../docs")
	dir := t.TempDir()
	err := errors.Join(portErr, docsErr,
		os.Mkdir(filepath.Join(dir, "bin"), 0o755),
		os.MkdirAll(filepath.Join(dir, "data", "node"), 0o755),
		os.WriteFile(filepath.Join(dir, "variables"), nil, 0o644),
		os.Symlink(docs, filepath.Join(dir, "docs")),
		os.Symlink(testnode.Binary(t), filepath.Join(dir, "bin", "cairn")))
	// The pages may rely on no other programs, in particular not on redis-cli.
	for _, name := range []string{"go", "cat", "cut", "date", "grep", "mkdir", "sleep", "tail"} {
		err = errors.Join(err, os.Symlink(testnode.Peer(t, name), filepath.Join(dir, "bin", name)))
	}
	if err != nil {
		t.Fatal(err)
	}
	return &shell{t: t, dir: dir, firstPort: port, node: node, stop: map[string]func(){}}
}

// follow runs a page in a subtest, up to its first failure, and reports whether it passed.
func (sh *shell) follow(page string) bool {
	return sh.t.Run(filepath.Base(page), func(t *testing.T) {
		examples, err := parse(readPage(t, page))
		if err != nil {
			t.Fatalf("%s: %v", page, err)
		}
		for _, e := range examples {
			if err := sh.try(t, e); err != nil {
				t.Fatalf("%s:%d: %s\n%v", page, e.line, e.input, err)
			}
		}
	})
}

func (sh *shell) try(t *testing.T, e example) (err error) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	shown := sh.withPorts(e.output)
	switch e.kind {
	case shellCommand:
		err = sh.enter(ctx, e.input, shown)
	case clientSession:
		cmd := sh.command(ctx, "cairn cli --no-raw "+sh.node)
		cmd.Stdin = strings.NewReader(sh.withPorts(e.input))
		err = check(cmd, shown)
	case pythonProgram:
		t.Run("Python", func(t *testing.T) { // without Python, only this subtest is skipped
			python := testnode.Python(t, "redis.commands.search", "python3-redis")
			source := sh.withPorts(pagePort.ReplaceAllString(e.input, sh.node))
			err = check(exec.CommandContext(ctx, python, "-c", source), shown)
		})
	case notRun:
		t.Logf("line %d is not run: %s", e.line, e.input)
	}
	return err
}

// enter runs a shell command. Flags select the behavior that it would have at a terminal.
func (sh *shell) enter(ctx context.Context, input, shown string) error {
	line, comment, _ := strings.Cut(input, " # ")
	line = strings.TrimSpace(line)
	if expansion, ok := expansions[line]; ok {
		line = expansion
	}
	if runsUntilStopped.MatchString(line) {
		return sh.start(ctx, strings.TrimSuffix(line, "&"), shown)
	}
	if !choosesFormat.MatchString(line) {
		line = strings.ReplaceAll(line, "cairn cli ", "cairn cli --no-raw ")
	}
	if before, after, ok := strings.Cut(shown, confirmation); ok {
		line, shown = line+" --yes", before+after
	}
	run := func() error { return check(sh.command(ctx, keepVariables+line), shown) }
	err := run()
	if strings.HasPrefix(comment, "repeat until") {
		// Each attempt starts a process, so the intervals of package poll would be too short.
		for deadline := time.Now().Add(timeout / 2); err != nil && time.Now().Before(deadline); err = run() {
			time.Sleep(500 * time.Millisecond)
		}
	}
	return err
}

// start runs a command until it is entered again or the test ends, and waits for its output.
func (sh *shell) start(ctx context.Context, line, shown string) error {
	if stop := sh.stop[line]; stop != nil {
		stop()
	}
	output, err := os.CreateTemp(sh.dir, "output")
	if err != nil {
		return err
	}
	defer output.Close()
	cmd := sh.command(context.WithoutCancel(ctx), "exec "+line)
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		return err
	}
	sh.stop[line] = func() {
		_ = cmd.Process.Signal(os.Interrupt) // the page may have killed it
		_ = cmd.Wait()
	}
	sh.t.Cleanup(sh.stop[line])
	return poll.Retry(ctx, timeout, func() error {
		got, err := os.ReadFile(output.Name())
		return errors.Join(err, compare(shown, string(got), nil))
	})
}

func (sh *shell) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-c", sh.withPorts(script))
	cmd.Dir, cmd.WaitDelay = sh.dir, 10*time.Second
	cmd.Env = []string{
		fmt.Sprintf("PATH=%s/bin", sh.dir), fmt.Sprintf("XDG_CACHE_HOME=%s/cache", sh.dir), "HOME=" + os.Getenv("HOME"),
	}
	testnode.DieWithParent(cmd)
	return cmd
}

func (sh *shell) withPorts(text string) string {
	return pagePort.ReplaceAllStringFunc(text, func(port string) string {
		return strconv.Itoa(sh.firstPort + slices.Index(pagePorts, port))
	})
}

func check(cmd *exec.Cmd, shown string) error {
	got, exit := cmd.CombinedOutput()
	return compare(shown, string(got), exit)
}
