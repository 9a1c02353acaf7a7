package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
)

// filters maps the absolute directory of a package to a flag for its test binary. The go command
// gives the same flags to all packages, so testrun adds these as its -exec program.
type filters map[string]string

// filtersVariable makes testrun act as that program. It holds the filters as JSON.
const filtersVariable = "TESTRUN_FILTERS"

// apply makes a "go test" command use the filters.
func (f filters) apply(cmd *exec.Cmd) error {
	if len(f) == 0 {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	encoded, err := json.Marshal(f)
	cmd.Args = append(cmd.Args, `-exec="`+self+`"`)
	cmd.Env = append(cmd.Environ(), filtersVariable+"="+string(encoded))
	return err
}

// execIfWrapper replaces the process with a test binary if it is the -exec program of "go test".
func execIfWrapper() {
	if encoded := os.Getenv(filtersVariable); encoded != "" {
		fmt.Fprintln(os.Stderr, "testrun: failed to start the test binary:", execTest(encoded, os.Args[1:]))
		os.Exit(2)
	}
}

func execTest(encoded string, args []string) error {
	var f filters
	if err := json.Unmarshal([]byte(encoded), &f); err != nil {
		return err
	}
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	if filter, ok := f[dir]; ok {
		args = slices.Insert(args, 1, filter) // the -test.run of a retry follows, and overrides it
	}
	os.Unsetenv(filtersVariable)
	return syscall.Exec(args[0], args, os.Environ())
}
