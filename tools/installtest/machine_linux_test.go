package installtest

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// layered is a script that mounts an in-memory overlay over the host's root, visible only in its
// own mount namespace. /run is empty, so that the host's services are unreachable. The overlay
// disappears when the last process in the namespace exits.
const layered = `set -e
mount -t tmpfs cairn "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay cairn -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
mount -t tmpfs cairn "$1/root/run"
mount -t tmpfs cairn "$1/root/tmp"
mount --bind /proc "$1/root/proc"
mount --bind /dev "$1/root/dev"
echo ready
exec cat`

// machine is a private, writable overlay of the host.
type machine struct {
	t      *testing.T
	prefix []string // command prefix that enters the overlay
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	if os.Getuid() != 0 {
		testnode.Missing(t, "mounting an overlay requires root")
	}
	dir := t.TempDir()
	holder := exec.Command(testnode.Peer(t, "unshare"), "--mount", "--propagation", "private", "sh", "-c", layered, "sh", dir)
	testnode.DieWithParent(holder)
	var problem bytes.Buffer
	holder.Stderr = &problem
	in, err1 := holder.StdinPipe()
	out, err2 := holder.StdoutPipe()
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		_ = holder.Wait()
	})
	if _, err := io.ReadFull(out, make([]byte, len("ready\n"))); err != nil {
		testnode.Missing(t, "failed to mount an overlay: %s", problem.Bytes()) // common in containers
	}
	return &machine{t, []string{testnode.Peer(t, "nsenter"), fmt.Sprintf("--mount=/proc/%d/ns/mnt", holder.Process.Pid), "--", "chroot", filepath.Join(dir, "root")}}
}

// command returns a command that runs in the overlay.
func (m *machine) command(args ...string) *exec.Cmd {
	args = append(append([]string{}, m.prefix...), args...)
	cmd := exec.Command(args[0], args[1:]...)
	// The caller's PATH may name only directories that the overlay does not have.
	cmd.Env = append(cmd.Environ(), "PATH=/usr/sbin:/usr/bin:/sbin:/bin")
	testnode.DieWithParent(cmd)
	return cmd
}

// try runs a shell command in the overlay and returns its combined output.
func (m *machine) try(line string) (string, error) {
	out, err := m.command("sh", "-c", line).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (m *machine) run(line string) string {
	m.t.Helper()
	out, err := m.try(line)
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

// put copies a file from the host into the overlay.
func (m *machine) put(from, to string) {
	m.t.Helper()
	f, err := os.Open(from)
	if err != nil {
		m.t.Fatal(err)
	}
	defer f.Close()
	cmd := m.command("sh", "-c", `cat > "$1"`, "sh", to)
	cmd.Stdin = f
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("%s: %v\n%s", to, err, out)
	}
}
