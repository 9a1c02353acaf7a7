//go:build deployment && linux

package machine

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestImageKeepsWrites stops a container under load, and starts another one on its volume. PID 1
// ignores every signal for which it has no handler, except SIGKILL.
func TestImageKeepsWrites(t *testing.T) {
	t.Parallel()
	for signal, want := range map[syscall.Signal]int{syscall.SIGTERM: 0, syscall.SIGINT: 0, syscall.SIGKILL: 137} {
		t.Run(signal.String(), func(t *testing.T) {
			c := newContainer(t)
			w := startWriter(t, c.start())
			if got := c.stop(signal); got != want {
				t.Errorf("exit code %d, want %d", got, want)
			}
			w.verify(t, c.start())
		})
	}
}

// TestImageRunsConfined checks that the sandbox is in effect, and that the node falls back from
// io_uring, which the seccomp profile denies.
func TestImageRunsConfined(t *testing.T) {
	t.Parallel()
	c := newContainer(t)
	info := c.start().do(t, "INFO", "everything")
	proc := fmt.Sprintf("/proc/%d/", c.entrypoint.Pid)
	status, err := os.ReadFile(proc + "status")
	check(t, err)
	wantContains(t, info, "process_id:1\r", "store_disk_reads:aio\r")
	wantContains(t, string(status), "Uid:\t65532\t", "CapEff:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2")
	if err := os.WriteFile(proc+"root/tmp/file", nil, 0o600); !errors.Is(err, syscall.EROFS) {
		t.Errorf("a write to the root file system returns %v", err)
	}
}

func wantContains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}
