package devcluster

import "syscall"

// childAttributes puts a node into its own process group, and has it shut down gracefully if this
// program is killed.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
