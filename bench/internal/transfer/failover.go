package transfer

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/bench/internal/harness"
)

// trialLine matches the scenario and the downtime in a log line of tools/torture.
var trialLine = regexp.MustCompile(`(?m)^ *\S+ +(.+), trial \d+: ([\d.]+) s;`)

// Failover runs the failover trials of tools/torture, which injects the faults and verifies the
// writes.
func Failover(ctx context.Context, o harness.Options, binary string) error {
	torture := filepath.Join(o.Dir, "torture")
	build := exec.CommandContext(ctx, "go", "build", "-o", torture, "github.com/cairndb/cairn/tools/torture")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building tools/torture: %w\n%s", err, out)
	}
	var out strings.Builder
	args := []string{"-mode", "failover", "-trials", strconv.Itoa(o.Rounds), "-dir", filepath.Join(o.Dir, "nodes"), "--"}
	cmd := exec.CommandContext(ctx, torture, append(args, o.Args...)...)
	cmd.Env = append(os.Environ(), "CAIRN_BINARY="+binary)
	cmd.Stdout, cmd.Stderr = io.MultiWriter(os.Stdout, &out), os.Stderr
	// A killed process would leave its mounts and network namespaces behind.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("tools/torture: %w", err)
	}
	for _, m := range trialLine.FindAllStringSubmatch(out.String(), -1) {
		seconds, err := strconv.ParseFloat(m[2], 64)
		if err != nil {
			return err
		}
		o.RecordValue(m[1], seconds*1000)
	}
	return nil
}
