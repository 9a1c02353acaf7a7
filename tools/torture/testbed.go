package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/durability"
)

// testbed implements durability.Testbed with the processes of a campaign.
type testbed struct {
	*campaign
	lagging map[int]func() // ends the lag or the pause of a node
}

func (c *campaign) newTestbed() *testbed { return &testbed{campaign: c, lagging: make(map[int]func())} }

func (b *testbed) Running(m int) bool             { return b.cluster.nodes[m].Running() }
func (b *testbed) DataDir(m int) (vfs.FS, string) { return vfs.Default, b.cluster.nodes[m].Dir }

func (b *testbed) Start(m int) error {
	b.logf("starting node%d", m)
	return b.cluster.nodes[m].Start()
}

func (b *testbed) Stop(m int) error {
	b.logf("SIGTERM node%d", m)
	b.endLag(m)
	defer b.cluster.nodes[m].Kill()
	return b.cluster.nodes[m].Stop(time.Minute)
}

func (b *testbed) Kill(m int) {
	b.logf("SIGKILL node%d", m)
	b.endLag(m)
	b.cluster.nodes[m].Kill()
}

// PowerOff only kills the node, because the kernel keeps its unsynced writes.
func (b *testbed) PowerOff(m int) { b.Kill(m) }

// Lag pauses a node repeatedly.
func (b *testbed) Lag(m int, by time.Duration) error {
	b.logf("pausing node%d repeatedly for %v", m, by)
	b.endLag(m)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	b.lagging[m] = func() { cancel(); <-done }
	go func() {
		defer close(done)
		for n := b.cluster.nodes[m]; wake.Sleep(ctx, by/10) == nil; {
			_ = n.Pause() // the round reports a node that has exited
			_ = wake.Sleep(ctx, by)
			_ = n.Resume()
		}
	}()
	return nil
}

func (b *testbed) endLag(m int) {
	if end := b.lagging[m]; end != nil {
		end()
		delete(b.lagging, m)
	}
}

func (b *testbed) Pause(m int) error {
	b.logf("SIGSTOP node%d", m)
	b.endLag(m)
	b.lagging[m] = func() { _ = b.cluster.nodes[m].Resume() } // the round reports a node that has exited
	return b.cluster.nodes[m].Pause()
}

func (b *testbed) Resume(m int) error {
	b.endLag(m)
	return nil
}

func (b *testbed) SlowSyncs(int, time.Duration) error { return errors.ErrUnsupported }
func (b *testbed) StepClock(int, time.Duration) error { return errors.ErrUnsupported }

// ChangePort is unsupported with a lincheck.OwnerTracker, which identifies nodes by their address.
func (b *testbed) ChangePort(m int) error {
	if b.tracker != nil && b.fleet.acks == 0 {
		return errors.ErrUnsupported
	}
	b.Kill(m)
	return b.cluster.changePort(m)
}

func (b *testbed) Cut(from, to int) error {
	if b.cluster.network == nil {
		return errors.ErrUnsupported
	}
	return b.cluster.network.cut(from, to)
}

func (b *testbed) Throttle(from, to, rate int) error {
	if b.cluster.network == nil {
		return errors.ErrUnsupported
	}
	err := b.cluster.network.throttle(from, b.cluster.nodes[from].Port, to, rate)
	b.logf("limiting the link from node%d to node%d: %v", from, to, err)
	return err
}

func (b *testbed) ShrinkDisk(m int, share float64) error {
	if b.cluster.disks[m] == nil {
		return errors.ErrUnsupported
	}
	b.logf("shrinking the disk of node%d until it is %.0f%% full", m, 100*share)
	return b.cluster.disks[m].shrink(share)
}

func (b *testbed) GrowDisk(m int) error {
	if b.cluster.disks[m] == nil {
		return nil
	}
	return b.cluster.disks[m].resize(diskSize)
}

func (b *testbed) FillDisk(m int) error {
	if b.cluster.disks[m] == nil {
		return errors.ErrUnsupported
	}
	b.logf("filling the disk of node%d", m)
	return b.cluster.disks[m].fill()
}

func (b *testbed) Heal() (err error) {
	for m := range b.cluster.nodes {
		b.endLag(m)
		if d := b.cluster.disks[m]; d != nil {
			err = errors.Join(err, d.empty())
		}
		if b.cluster.network != nil {
			err = errors.Join(err, b.cluster.network.heal(m))
		}
	}
	return err
}

// Operate runs the command as a process, which it interrupts with SIGKILL.
func (b *testbed) Operate(ctx context.Context, seed string, c durability.Command) error {
	args := []string{"cluster", c.Name, "--yes"}
	if c.Name != "failover" {
		args = append(args, seed)
	}
	args = append(append(args, c.Nodes...), strings.Fields(c.Flag)...)
	if c.Name != "recover" {
		args = append(args, "--wait", durability.CommandWait.String())
	}
	if c.Name == "remove" || c.Name == "replace" {
		args = append(args, "--ignore-missing")
	}
	if c.Restart != nil {
		return b.restart(ctx, args, c.Restart)
	}
	_, err := b.cairn(ctx, args...)
	return err
}

func (b *testbed) Status(ctx context.Context, seed string) ([]byte, error) {
	out, err := exec.CommandContext(ctx, b.fleet.binary, "cluster", "status", "--json", seed).Output()
	if len(out) > 0 {
		return out, nil // the exit code reports the cluster's health
	}
	return nil, err
}

// restart runs "cairn cluster restart". The nodes are children of this process, so --exec only
// writes a node's address to a file, and waits until the file is deleted.
func (b *testbed) restart(ctx context.Context, args []string, restart func(addr string) error) (failed error) {
	const script = `cd "$XDG_CACHE_HOME" && echo "$1" >request.new && mv request.new request && while [ -e request ]; do sleep 0.05; done`
	request, done := filepath.Join(b.fleet.dir, "request"), make(chan error, 1)
	go func() {
		_, err := b.cairn(ctx, append(args, "--from-start", "--exec", script)...)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			return errors.Join(failed, err)
		case <-time.After(20 * time.Millisecond):
		}
		if addr, err := os.ReadFile(request); err == nil {
			failed = errors.Join(failed, restart(strings.TrimSpace(string(addr))), os.Remove(request))
		}
	}
}
