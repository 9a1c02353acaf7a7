package cache

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	writePolicy = "allkeys-lru"
	writeWindow = 16
	// replyTimeout is long, so that a stall is measured instead of ending the run.
	replyTimeout   = 2 * time.Minute
	sampleInterval = 100 * time.Millisecond
)

// writer writes new keys with random values to one node at full speed.
type writer struct {
	node               *testnode.Node
	clients, valueSize int

	next, written, failed atomic.Int64
	firstFailure          atomic.Pointer[string]
	slowest               atomic.Int64 // the longest time for one window, in nanoseconds
}

func (b benchmark) newWriter(n *testnode.Node) *writer {
	return &writer{node: n, clients: b.Clients, valueSize: b.RecordSize}
}

// writeUntil writes at least one window per client, until done returns true. It counts error
// replies and continues after them.
func (w *writer) writeUntil(ctx context.Context, done func() bool) error {
	return parallel(ctx, w.clients, func(ctx context.Context, _ int) error {
		c, err := w.node.Dial()
		if err != nil {
			return err
		}
		defer c.Close()
		defer c.CloseOnDone(ctx)()
		c.Timeout = replyTimeout
		set, key, value := []byte("SET"), []byte(nil), make([]byte, w.valueSize)
		rng := rand.NewChaCha8([32]byte([]byte(fmt.Sprintf("%032x", rand.Uint64()))))
		for more := true; more; more = !done() {
			began, first := time.Now(), int(w.next.Add(writeWindow))-writeWindow
			for i := range writeWindow {
				_, _ = rng.Read(value) // never fails
				key = checked.AppendKey(key[:0], first+i)
				if err := c.SendBytes(set, key, value); err != nil {
					return err
				}
			}
			if err := c.Flush(); err != nil {
				return err
			}
			for range writeWindow {
				failure, err := c.ReceiveStatus()
				if err != nil {
					return fmt.Errorf("%w\n%s", err, w.node.LogTail(2000))
				}
				w.record(failure)
			}
			took := int64(time.Since(began))
			for old := w.slowest.Load(); took > old && !w.slowest.CompareAndSwap(old, took); {
				old = w.slowest.Load()
			}
		}
		return nil
	})
}

func (w *writer) record(failure string) {
	if failure == "" {
		w.written.Add(1)
	} else if w.failed.Add(1) == 1 {
		first := failure // only this branch allocates
		w.firstFailure.Store(&first)
	}
}

func (w *writer) writeFor(ctx context.Context, d time.Duration) error {
	end := time.Now().Add(d)
	return w.writeUntil(ctx, func() bool { return time.Now().After(end) })
}

// overfill writes until the node has received twice maxDisk.
func (w *writer) overfill(ctx context.Context, maxDisk int64) error {
	return w.writeUntil(ctx, func() bool { return w.next.Load()*int64(w.valueSize) >= 2*maxDisk })
}

// reportFailures prints the row of failed writes.
func (b benchmark) reportFailures(name string, w *writer) {
	result := fmt.Sprintf("%d of %d", w.failed.Load(), w.next.Load())
	if first := w.firstFailure.Load(); first != nil {
		result += fmt.Sprintf(", first %q", *first)
	}
	b.row(name, result, "0", w.failed.Load() == 0)
}

// peaks holds the largest sizes that parts of a data directory have had, in bytes.
type peaks struct {
	data, store, log int64 // data is everything but the log
}

func (p *peaks) sample(dir string) error {
	entries, err := os.ReadDir(dir)
	var data int64
	for _, e := range entries {
		size := harness.DiskUsage(filepath.Join(dir, e.Name()))
		switch e.Name() {
		case "log":
			p.log = max(p.log, size)
			continue
		case harness.StoreDir:
			p.store = max(p.store, size)
		}
		data += size
	}
	p.data = max(p.data, data)
	return err
}

// diskUsage measures the data directory during sustained writes.
func (b benchmark) diskUsage(ctx context.Context) error {
	n, err := b.start(writePolicy)
	if err != nil {
		return err
	}
	defer discard(n)
	w, began, done := b.newWriter(n), time.Now(), make(chan error, 1)
	go func() {
		// The node must reach maxdisk even if the configured write time is short.
		err := w.writeFor(ctx, b.WriteTime)
		if err == nil {
			err = w.overfill(ctx, b.MaxDisk)
		}
		done <- err
	}()
	p, err := b.watch(w, done)
	if err != nil {
		return err
	}
	elapsed, written := time.Since(began), float64(w.written.Load())
	evicted, err := evictedKeys(ctx, n)
	if err != nil {
		return err
	}
	b.row("written in "+elapsed.Round(time.Second).String(), fmt.Sprintf("%.1f times maxdisk, %.0f keys/s; %d keys evicted",
		written*float64(b.RecordSize)/float64(b.MaxDisk), written/elapsed.Seconds(), evicted), "", true)
	b.row("peak of the data directory without the log", fmt.Sprintf("%.2f times maxdisk (the store alone: %.2f)", b.share(p.data), b.share(p.store)),
		fmt.Sprint("at most ", maxDiskRatio), b.share(p.data) <= maxDiskRatio)
	b.row("peak of the log", fmt.Sprint(p.log>>20, " MiB"), "", true)
	b.row("slowest pipeline", time.Duration(w.slowest.Load()).Round(time.Millisecond).String(), "", true)
	b.reportFailures("failed writes", w)
	return nil
}

// watch samples the data directory until the writer is done.
func (b benchmark) watch(w *writer, done <-chan error) (p peaks, err error) {
	samples, reports := time.Tick(sampleInterval), time.Tick(10*time.Second)
	for {
		select {
		case err := <-done:
			return p, errors.Join(err, p.sample(w.node.Dir))
		case <-samples:
			_ = p.sample(w.node.Dir) // the last sample reports an unreadable directory
		case <-reports:
			harness.Progress("  %d keys written, %d failed; store %.2f times maxdisk, peak %.2f",
				w.written.Load(), w.failed.Load(), b.share(harness.StoreBytes(w.node.Dir)), b.share(p.store))
		}
	}
}

func (b benchmark) share(bytes int64) float64 { return float64(bytes) / float64(b.MaxDisk) }

// side is a node in the comparison of throughput. It is suspended except during its turns, so that
// it neither takes CPU time from the other node nor compacts without being timed.
type side struct {
	*writer
	keys    int64
	elapsed time.Duration
}

func (s *side) turn(ctx context.Context, d time.Duration) error {
	if err := s.node.Resume(); err != nil {
		return err
	}
	before, began := s.written.Load(), time.Now()
	if err := s.writeFor(ctx, d); err != nil {
		return err
	}
	s.keys += s.written.Load() - before
	s.elapsed += time.Since(began)
	return s.node.Pause()
}

// rate is the mean over all turns. A median would hide stalls.
func (s *side) rate() float64 { return float64(s.keys) / s.elapsed.Seconds() }

// throughput compares the write throughput with and without eviction.
func (b benchmark) throughput(ctx context.Context) error {
	var evicting, unbounded side
	for policy, s := range map[string]*side{writePolicy: &evicting, "": &unbounded} {
		n, err := b.start(policy)
		if err != nil {
			return err
		}
		defer discard(n)
		s.writer = b.newWriter(n)
		if err := errors.Join(s.overfill(ctx, b.MaxDisk), n.Pause()); err != nil {
			return err
		}
	}
	for round := range b.Rounds {
		for _, s := range []*side{&unbounded, &evicting} {
			if err := s.turn(ctx, b.RowTime); err != nil {
				return err
			}
		}
		harness.Progress("  after round %d: %.0f keys/s with eviction, %.0f without", round+1, evicting.rate(), unbounded.rate())
	}
	if failure := unbounded.firstFailure.Load(); failure != nil {
		return fmt.Errorf("the node without maxdisk rejected a write: %s", *failure)
	}
	if err := evicting.node.Resume(); err != nil {
		return err
	}
	if _, err := evictedKeys(ctx, evicting.node); err != nil {
		return err
	}
	ratio := evicting.rate() / unbounded.rate()
	b.row("throughput with / without eviction", fmt.Sprintf("%.0f / %.0f keys/s, ratio %.2f", evicting.rate(), unbounded.rate(), ratio),
		fmt.Sprint("at least ", minThroughput), ratio >= minThroughput)
	b.reportFailures("failed writes in that comparison", evicting.writer)
	return nil
}
