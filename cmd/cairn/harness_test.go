package main

import (
	"bytes"
	"context"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// cairn runs a command to completion and returns its output. Except in a soak run, client commands
// run inside the test process, which saves starting a new one.
func cairn(t *testing.T, code int, args ...string) string {
	t.Helper()
	if soak.Enabled || !isClientCommand(args) {
		return runBinary(t, code, args...)
	}
	var out sharedBuffer
	if got := run(args, &output{stdout: &out, stderr: &out}); got != code {
		t.Fatalf("cairn %s: exit code %d, want %d\n%s", strings.Join(args, " "), got, code, &out.text)
	}
	return out.text.String()
}

func isClientCommand(args []string) bool {
	if len(args) > 1 && args[0] == "load" {
		// Standard input and the memory limit of an offline load belong to the whole process.
		return !slices.ContainsFunc(args, func(arg string) bool { return arg == "-" || strings.HasPrefix(arg, "--dir") })
	}
	clients := []string{"backup", "cli", "cluster", "compare", "export", "keys", "ping", "restore"}
	return len(args) > 1 && slices.Contains(clients, args[0]) && args[1] != "up"
}

// sharedBuffer collects the output of several goroutines.
type sharedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *sharedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// runBinary runs the built binary to completion and returns its output.
func runBinary(t *testing.T, code int, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testnode.Binary(t), args...)
	out, err := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code {
		t.Fatalf("cairn %s: exit code %d, want %d (%v)\n%s", strings.Join(args, " "), got, code, err, out)
	}
	return string(out)
}

func do(t *testing.T, port int, args ...string) wire.Value {
	t.Helper()
	conn, err := wire.Dial(loopback(port))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	v, err := conn.Do(args...)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// freeRange finds n consecutive free ports whose bus ports are free too.
func freeRange(t *testing.T, n int) int {
	t.Helper()
	port, err := testnode.FreePorts(n)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// runCommand runs a command line.
func runCommand(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(args, &output{stdout: &out, stderr: &errs})
	return code, out.String(), errs.String()
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// pipeline sends commands, none of which may fail.
func pipeline(t *testing.T, conn *wire.Conn, commands [][]string) {
	t.Helper()
	for _, args := range commands {
		if err := conn.Send(args...); err != nil {
			t.Fatal(err)
		}
	}
	if err := conn.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, args := range commands {
		if v, err := conn.Receive(); err != nil || v.IsError() {
			t.Fatalf("%.100q: %v, %v", args, v, err)
		}
	}
}

func dial(t *testing.T, n *testnode.Node) *wire.Conn {
	t.Helper()
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// mustReply returns the reply to a command that must succeed.
func mustReply(t *testing.T, conn *wire.Conn, args ...string) wire.Value {
	t.Helper()
	v, err := conn.Must(args...)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// mustDo sends a command that has to succeed and returns the text of its reply.
func mustDo(t *testing.T, conn *wire.Conn, args ...string) string {
	t.Helper()
	v, err := conn.Must(args...)
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return v.Text
}

func deadline(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
