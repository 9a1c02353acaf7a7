package e2e

import (
	"context"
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
		program := testnode.Python(t, "redis.cluster", "python3-redis")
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
