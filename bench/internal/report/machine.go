package report

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/cgroup"
)

type machine struct {
	// ID is a hash that distinguishes machines with the same hardware.
	ID        string `json:"id"`
	Model     string `json:"model"`
	CPUs      int    `json:"cpus"`
	MemoryGiB int    `json:"memory_gib"`
	Kernel    string `json:"kernel"`
	Disk      string `json:"disk"`
}

// describeMachine describes this machine and the disk that holds dir. It needs Linux.
func describeMachine(dir string) (machine, error) {
	cpus, err1 := os.ReadFile("/proc/cpuinfo")
	memory, err2 := os.ReadFile("/proc/meminfo")
	host, err3 := os.Hostname()
	kernel, err4 := output("uname", "-sr")
	disk, err5 := output("df", "--output=fstype,source", dir)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return machine{}, err
	}
	id, _ := os.ReadFile("/etc/machine-id") // containers may lack it
	_, disk, _ = strings.Cut(disk, "\n")
	m := machine{
		ID: fmt.Sprintf("%.6x", sha256.Sum256(append(id, host...))), Model: runtime.GOARCH, CPUs: runtime.NumCPU(),
		Kernel: kernel, Disk: strings.Join(strings.Fields(disk), " on "),
	}
	if _, rest, ok := strings.Cut(string(cpus), "model name\t: "); ok {
		m.Model, _, _ = strings.Cut(strings.NewReplacer("(R)", "", "(TM)", "").Replace(rest), "\n")
	}
	var kib int
	_, err := fmt.Sscanf(string(memory), "MemTotal: %d", &kib)
	m.MemoryGiB = (kib + 1<<20 - 1) >> 20 // MemTotal excludes the kernel's share
	return m, err
}

// runtimeVariables change the speed of Go programs.
var runtimeVariables = []string{"GOGC", "GOMEMLIMIT", "GOMAXPROCS", "GODEBUG"}

// checkMachine returns an error for conditions that would distort the results, or fail a run late.
func checkMachine(m machine, dir string) error {
	for _, name := range runtimeVariables {
		if os.Getenv(name) != "" {
			return fmt.Errorf("unset %s, which the nodes would inherit", name)
		}
	}
	if strings.HasPrefix(m.Disk, "tmpfs") {
		return fmt.Errorf("%s is in memory; set -dir to a directory on a disk", dir)
	}
	group, err := cgroup.New(coldMemoryMiB << 20)
	group.Remove()
	return errors.Join(err, harness.CheckFreeSpace(dir, 10<<30))
}

// awaitIdle waits for a second in which the machine uses less than a quarter of one CPU.
func awaitIdle(ctx context.Context) error {
	const attempts = 120
	for range attempts {
		before, err1 := busyTime()
		err2 := wake.Sleep(ctx, time.Second)
		after, err3 := busyTime()
		if err := errors.Join(err1, err2, err3); err != nil || after-before < time.Second/4 {
			return err
		}
	}
	return fmt.Errorf("the machine has been busy for %d s; stop its other work, and run the report again", attempts)
}

// busyTime returns the CPU time of all processes since boot.
func busyTime() (time.Duration, error) {
	const tick = 10 * time.Millisecond // USER_HZ
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	var user, nice, system int64
	_, err = fmt.Sscanf(string(stat), "cpu %d %d %d", &user, &nice, &system)
	return time.Duration(user+nice+system) * tick, err
}
