package harness

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/cairndb/cairn/tools/testnode"
)

const nobody = 65534

// RunUnprivileged makes cmd run as the user nobody if the caller is root, which PostgreSQL's
// programs reject. The process ends with the caller.
func RunUnprivileged(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	testnode.DieWithParent(cmd)
	if os.Geteuid() == 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
}

// ChownUnprivileged makes the user of RunUnprivileged the owner of a file.
func ChownUnprivileged(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Chown(path, nobody, nobody)
}
