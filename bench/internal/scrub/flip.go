package scrub

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	flipRecords   = 100_000
	flipTimeout   = 20 * time.Second
	probeInterval = 10 * time.Millisecond
)

// flip corrupts the primary of a Cairn shard and of a Kvrocks pair.
func (b *bench) flip(ctx context.Context) error {
	binary := b.cairn.Options.Command[0]
	// With its default size, the record cache would still hold every loaded key.
	shard := harness.CairnInCgroup("Cairn", binary,
		append([]string{"--cluster-enabled", "yes", "--record-cache-size", "1mb", "--block-cache-size", "8mb"}, b.Args...))
	err := b.flipPair(ctx, shard, func(primary, replica *testnode.Node) error {
		out, err := exec.CommandContext(ctx, binary, "cluster", "create", primary.Addr(), replica.Addr(), "--replicas", "1", "--yes").CombinedOutput()
		if err != nil {
			return fmt.Errorf("cluster create: %w\n%s", err, out)
		}
		return nil
	})
	if b.kvrocks.Name == "" {
		reportMissing("kvrocks")
		return err
	}
	return errors.Join(err, b.flipPair(ctx, b.kvrocks, harness.Follow))
}

func (b *bench) flipPair(ctx context.Context, s harness.CgroupServer, join func(primary, replica *testnode.Node) error) error {
	var nodes []*testnode.Node
	for _, name := range []string{"primary", "replica"} {
		n, stop, err := b.start(s, name)
		if err != nil {
			return err
		}
		defer stop()
		nodes = append(nodes, n)
	}
	p := pair{name: s.Name, damaged: nodes[0], intact: nodes[1]}
	if err := join(p.damaged, p.intact); err != nil {
		return err
	}
	if err := load(ctx, s, p.damaged, flipRecords); err != nil {
		return err
	}
	if err := harness.AwaitReplica(ctx, p.damaged, p.intact); err != nil {
		return err
	}
	if err := flipBit(filepath.Join(p.damaged.Dir, s.Store)); err != nil {
		return err
	}
	record, reply, err := firstUnreadable(p.damaged)
	if err != nil {
		return err
	}
	if record < 0 {
		return fmt.Errorf("%s: the flipped bit affected no key", s.Name)
	}
	row(s.Name+": reply after a flipped bit", "`%.200s`", reply)
	return p.observe(ctx, record)
}

// flipBit changes one bit in the middle of the largest table in dir.
func flipBit(dir string) error {
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) == 0 {
		return errors.Join(err, fmt.Errorf("%s has no table", dir))
	}
	largest, size := "", int64(0)
	for _, path := range tables {
		if info, err := os.Stat(path); err == nil && info.Size() > size {
			largest, size = path, info.Size()
		}
	}
	f, err := os.OpenFile(largest, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], size/2); err != nil {
		return err
	}
	b[0] ^= 1
	_, err = f.WriteAt(b[:], size/2)
	return errors.Join(err, f.Sync())
}

// dialLocal opens a connection that reads the node's own copy, whatever its role.
func dialLocal(n *testnode.Node) (*wire.Conn, error) {
	c, err := n.Dial()
	if err == nil {
		_, _ = c.Do("READONLY") // a node outside a cluster does not need it
	}
	return c, err
}

// firstUnreadable returns the first record that the node does not return correctly, or -1.
func firstUnreadable(n *testnode.Node) (record int, reply wire.Value, err error) {
	c, err := dialLocal(n)
	if err != nil {
		return 0, reply, err
	}
	defer c.Close()
	const pipeline = 50 // divides flipRecords
	for i := range flipRecords {
		if i%pipeline == 0 {
			for j := range pipeline {
				c.Send("GET", checked.Key(i+j))
			}
			if err := c.Flush(); err != nil {
				return 0, reply, err
			}
		}
		if reply, err = c.Receive(); err != nil || reply.Text != checked.Value(i, 0) {
			return i, reply, err
		}
	}
	return -1, reply, nil
}

func hasRecord(n *testnode.Node, record int) bool {
	c, err := dialLocal(n)
	if err != nil {
		return false
	}
	defer c.Close()
	v, err := c.Do("GET", checked.Key(record))
	return err == nil && v.Text == checked.Value(record, 0)
}

// pair is a primary with a flipped bit and its replica. They may swap roles.
type pair struct {
	name            string
	damaged, intact *testnode.Node
	redirected      bool
}

// succeeds sends a request to the primary, following a redirection as a cluster client does.
func (p *pair) succeeds(r checked.Request) bool {
	n := p.damaged
	if p.redirected {
		n = p.intact
	}
	v, err := n.Do(r.Args...)
	if v.Code() == "MOVED" && !p.redirected {
		p.redirected = true
		return p.succeeds(r)
	}
	_, ok := r.Check(v)
	return err == nil && ok
}

// observe reads the damaged record and writes new ones until the damaged node has recovered.
func (p *pair) observe(ctx context.Context, record int) error {
	never := fmt.Sprintf("not within %v", flipTimeout)
	readable, repaired, began := never, never, time.Now()
	var writes, failed int
	var slowest time.Duration
	for ; (readable == never || repaired == never) && time.Since(began) < flipTimeout; writes++ {
		sent := time.Now()
		if !p.succeeds(checked.Set(flipRecords+writes, 0)) {
			failed++
		}
		slowest = max(slowest, time.Since(sent))
		if readable == never && p.succeeds(checked.Get(record)) {
			readable = time.Since(began).Round(time.Millisecond).String()
		}
		if repaired == never && hasRecord(p.damaged, record) {
			repaired = time.Since(began).Round(time.Millisecond).String()
		}
		if err := wake.Sleep(ctx, probeInterval); err != nil {
			return err
		}
	}
	if repaired != never {
		if record, reply, err := firstUnreadable(p.damaged); err != nil || record >= 0 {
			return errors.Join(err, fmt.Errorf("%s: record %d after the repair: %s", p.name, record, reply))
		}
	}
	row(p.name+": key readable / copy repaired, from the first error", "%s / %s", readable, repaired)
	row(p.name+": writes meanwhile", "%d of %d failed, the slowest took %v", failed, writes, slowest.Round(time.Millisecond))
	row(p.name+": the other copy has the key", "%t", hasRecord(p.intact, record))
	return nil
}
