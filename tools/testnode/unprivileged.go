package testnode

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// Unprivileged makes cmd run as a user to whom file modes apply. For root, as in CI, that is the
// user nobody, who may be unable to reach the program, so cmd runs a copy of it.
func Unprivileged(t testing.TB, cmd *exec.Cmd) {
	t.Helper()
	if os.Geteuid() != 0 {
		return
	}
	dir := t.TempDir()
	// Writing the copy from this process could fail its execution with ETXTBSY: a concurrent fork
	// would inherit the descriptor.
	if out, err := exec.Command("cp", cmd.Path, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const nobody = 65534
	cmd.Path = filepath.Join(dir, filepath.Base(cmd.Path))
	for _, path := range []string{filepath.Dir(dir), dir, cmd.Path} { // the umask may be 077
		if err := os.Chmod(path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for p := filepath.Dir(dir); p != filepath.Dir(p); p = filepath.Dir(p) {
		if info, err := os.Stat(p); err == nil && info.Mode()&0o001 == 0 {
			Missing(t, "the user nobody cannot access %s; set TMPDIR to another directory", p)
		}
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
}

// RerunUnprivileged reports whether the process runs as root. If so, it has already run the calling
// top-level test in an unprivileged process, and the caller must return.
func RerunUnprivileged(t *testing.T) bool {
	t.Helper()
	if os.Geteuid() != 0 {
		return false
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self, "-test.v", "-test.run", "^"+regexp.QuoteMeta(t.Name())+"$")
	Unprivileged(t, cmd)
	temp := t.TempDir() // TMPDIR may be writable only by root
	if err := os.Chmod(temp, 0o777); err != nil {
		t.Fatal(err)
	}
	cmd.Env = append(os.Environ(), "TMPDIR="+temp)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("as an unprivileged user: %v\n%s", err, out)
	}
	return true
}
