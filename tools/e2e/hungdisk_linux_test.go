//go:build soak

package e2e

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const stallTimeout = 4 * time.Second

// startOnVolume starts a node whose data and log file are on a loop-mounted file system of its own.
func startOnVolume(t *testing.T, args ...string) *testnode.Node {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "volume")
	const script = `mkdir "$0" && truncate -s 2G "$0.img" && mkfs.ext4 -q "$0.img" && mount -o loop "$0.img" "$0"`
	if out, err := exec.Command("sh", "-c", script, dir).CombinedOutput(); err != nil {
		t.Skipf("cannot mount a loop device: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	args = append(args, "--logfile", filepath.Join(dir, "cairn.log"), "--free-space-reserve", "1mb",
		"--disk-stall-timeout", strconv.Itoa(int(stallTimeout.Seconds())))
	return testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), dir, args...))
}

// startShardOnVolumes returns a primary and its two replicas.
func startShardOnVolumes(t *testing.T) (nodes []*testnode.Node) {
	t.Helper()
	create := []string{"cluster", "create", "--replicas", "2", "--yes"}
	for range 3 {
		n := startOnVolume(t, "--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout)
		nodes, create = append(nodes, n), append(create, n.Addr())
	}
	if out, err := exec.Command(testnode.Binary(t), create...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := testnode.WaitVoters(nodes, 3, time.Minute); err != nil {
		t.Fatal(err)
	}
	return nodes
}

// freezeVolume puts the writers to the volume of a node from startOnVolume into uninterruptible
// sleep. The shell thaws the volume when its input ends, even if the test process is killed.
func freezeVolume(t *testing.T, n *testnode.Node) (thaw func()) {
	t.Helper()
	const script = `trap '' INT TERM PIPE; mountpoint -q "$0" && fsfreeze -f "$0" && { echo; read _; fsfreeze -u "$0"; }`
	cmd := exec.Command("sh", "-c", script, n.Dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	thaw = sync.OnceFunc(func() {
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			t.Error("fsfreeze:", err)
		}
	})
	t.Cleanup(thaw)
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal("fsfreeze:", err)
	}
	return thaw
}

func volumeLog(n *testnode.Node) string {
	text, _ := os.ReadFile(filepath.Join(n.Dir, "cairn.log"))
	return string(text)
}

// TestHungPrimaryFailsOver checks that a primary disconnects its clients and is replaced while its
// threads are still stuck, and that it rejoins afterwards.
func TestHungPrimaryFailsOver(t *testing.T) {
	testnode.Parallel(t)
	for name, command := range map[string]string{"writing": "INCR", "reading": "GET"} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			nodes := startShardOnVolumes(t)
			primary := nodes[0]
			do(t, primary, "SET", "n", "1")
			conn, err := primary.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			acked, ended := int64(1), make(chan error, 1)
			go func() {
				for range time.Tick(time.Millisecond) {
					v, err := conn.Do(command, "n")
					if err != nil {
						ended <- err
						return
					}
					acked = max(acked, v.Int())
				}
			}()
			time.Sleep(time.Second)
			thaw := freezeVolume(t, primary)
			poll.Within(t, "the primary refuses connections", time.Minute, func() bool {
				c, err := primary.Dial()
				if err == nil {
					_ = c.Close()
				}
				return errors.Is(err, syscall.ECONNREFUSED)
			})
			if err := <-ended; errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the client was not disconnected: %v", err)
			}
			poll.Within(t, "a replica accepts writes", time.Minute, func() bool {
				return slices.ContainsFunc(nodes[1:], func(n *testnode.Node) bool {
					v, _ := n.Do("INCR", "n")
					if v.Int() > 0 && v.Int() <= acked {
						t.Errorf("INCR returned %d after %d", v.Int(), acked)
					}
					return v.Int() > 0
				})
			})
			thaw()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var exit *exec.ExitError
			if err := primary.Wait(ctx); !errors.As(err, &exit) || exit.ExitCode() != 1 || !strings.Contains(primary.Log(), "the disk does not respond") {
				t.Fatalf("exited with %v: %s", err, primary.Log())
			}
			if err := primary.Start(); err != nil {
				t.Fatal(err)
			}
			poll.Within(t, "it rejoins as a replica", time.Minute, func() bool { return replicationField(t, primary, "master_link_status") == "up" })
		})
	}
}

// TestHungNodesWithoutSuccessorStay hangs all members of a shard, and a standalone node.
func TestHungNodesWithoutSuccessorStay(t *testing.T) {
	testnode.Parallel(t)
	nodes := append(startShardOnVolumes(t), startOnVolume(t))
	primary, standalone := nodes[0], nodes[3]
	do(t, primary, "SET", "k", "v")
	var thaws []func()
	for _, n := range nodes {
		thaws = append(thaws, freezeVolume(t, n))
	}
	go func() { _, _ = standalone.Do("SET", "k", "v") }()
	time.Sleep(5 * stallTimeout)
	do(t, primary, "GET", "k")
	for _, thaw := range thaws {
		thaw()
	}
	for _, n := range nodes {
		poll.Until(t, "the node logs the hang and its end", func() bool {
			return strings.Contains(volumeLog(n), "waiting for it") && strings.Contains(volumeLog(n), "the disk responds again")
		})
	}
	do(t, primary, "SET", "k", "w")
	do(t, standalone, "SET", "k", "w")
}

// TestPauseIsNotAHungDisk stops a primary during a write that ends only after it has continued.
func TestPauseIsNotAHungDisk(t *testing.T) {
	testnode.Parallel(t)
	nodes := startShardOnVolumes(t)
	primary := nodes[0]
	do(t, primary, "CONFIG", "SET", "disk-stall-timeout", "8")
	signalAll := func(s syscall.Signal) { // otherwise the replicas would replace the primary
		for _, n := range nodes {
			if err := n.Signal(s); err != nil {
				t.Fatal(err)
			}
		}
	}
	thaw := freezeVolume(t, primary)
	time.Sleep(3500 * time.Millisecond) // until a probe is pending
	// The kernel may pick a stuck thread for a signal to the process, so signal each thread.
	threads, _ := os.ReadDir("/proc/" + strconv.Itoa(primary.PID()) + "/task")
	for _, thread := range threads {
		tid, _ := strconv.Atoi(thread.Name())
		_ = syscall.Tgkill(primary.PID(), tid, syscall.SIGSTOP)
	}
	signalAll(syscall.SIGSTOP)
	time.Sleep(12 * time.Second)
	signalAll(syscall.SIGCONT)
	time.Sleep(2500 * time.Millisecond)
	thaw()
	time.Sleep(time.Second)
	if log := volumeLog(primary); !primary.Running() || strings.Contains(log, "the disk does not respond") {
		t.Errorf("the pause counted as a stall: %s", log)
	}
}
