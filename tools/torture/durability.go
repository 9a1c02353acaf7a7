package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/durability"
)

// checkDurability runs the rounds of package durability on nodes with default settings.
func (c *campaign) checkDurability(ctx context.Context) (err error) {
	c.began, c.fleet.logf = time.Now(), c.logf
	c.fleet.shards, c.fleet.replicas, c.fleet.spares, c.fleet.defaults = 3, 1, durability.Machines-6, true
	c.logf("seed %d, default settings, directory %s", c.seed, c.fleet.dir)
	if c.cluster, err = newFleet(ctx, c.fleet); err != nil {
		return err
	}
	bed := &testbed{campaign: c, lagging: make(map[int]func())}
	defer func() {
		if err = errors.Join(err, bed.Heal()); err != nil {
			c.cluster.saveDiagnostics()
			c.logf("logs are kept in %s; seed %d", c.fleet.dir, c.seed)
		}
		c.cluster.close(err != nil)
	}()
	run, err := durability.Start(ctx, durability.Options{
		Testbed: bed, Cluster: c.cluster.Cluster, Seed: c.seed, Logf: c.logf,
		Faults: strings.FieldsFunc(c.faultNames, func(r rune) bool { return r == ',' }),
	})
	if err != nil {
		return err
	}
	for round := 1; round == 1 || time.Since(c.began) < c.duration; round++ {
		if err := run.RandomRound(ctx); ctx.Err() != nil {
			c.logf("interrupted: round %d was not checked", round)
			break
		} else if err != nil {
			return violation{err.Error()}
		}
		c.logf("after round %d: %v", round, run)
	}
	c.logf("No violations found.")
	return nil
}

// testbed implements durability.Testbed with the processes of a campaign.
type testbed struct {
	*campaign
	lagging map[int]func() // ends the lag of a node
}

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

func (b *testbed) Isolate(m int) error {
	if b.cluster.network == nil {
		return errors.ErrUnsupported
	}
	b.logf("isolating node%d", m)
	return (&nemesis{fleet: b.cluster}).partition([]int{m}, true, true)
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
	_, err := b.cairn(ctx, args...)
	return err
}
