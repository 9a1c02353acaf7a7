//go:build deployment && linux

// Package machine tests Cairn as it is deployed without Kubernetes: the image in a container
// sandbox, the Debian package under systemd, and backups on MinIO.
package machine

import (
	"bytes"
	"log"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/deployment/internal/artifacts"
	"github.com/cairndb/cairn/tools/testnode"
)

// timeout limits each wait. It allows for a busy machine.
const timeout = 2 * time.Minute

// publicDir holds the files that other users need, who cannot enter a test's temporary directory.
var publicDir string

func TestMain(m *testing.M) {
	var err error
	if publicDir, err = os.MkdirTemp("", "cairn-machine"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(publicDir)
	if err := os.Chmod(publicDir, 0o755); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

var buildOnce = sync.OnceValues(func() (*artifacts.Set, error) { return artifacts.Build(publicDir) })

// release returns the artifacts, which are built on first use.
func release(t *testing.T) *artifacts.Set {
	t.Helper()
	if os.Getuid() != 0 {
		testnode.Missing(t, "the deployment tests require root")
	}
	set, err := buildOnce()
	check(t, err)
	return set
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// output runs a command that must succeed, and returns its trimmed standard output.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
