package engine

import (
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// On a large machine, adjacent slot ranges are encoded concurrently and then joined into one batch.
// A batch per range would multiply the memory of a drain and the number of files in level 0.

const (
	maxDrainParts = 8
	// drainPartScale is the size of a range, as a multiple of Options.minPartBytes. A range should
	// still be in the CPU's cache when it is copied.
	drainPartScale = 16
	// maxRetainedDrainOps is the maximum capacity in ops that the drainer retains between slots.
	maxRetainedDrainOps = 4096
)

// encode adds slots to b until it reaches limit bytes, and returns how many it completed.
func (d *drainer) encode(b *pebble.Batch, slots []uint16, limit int) (n int, err error) {
	parts := min(d.s.o.cores/2, maxDrainParts)
	if parts < 2 {
		return d.own.run(b, slots, limit)
	}
	for n < len(slots) && b.Len() < limit && err == nil {
		var done int
		if ranges := d.divide(slots[n:], parts, limit-b.Len()); len(ranges) > 0 && !d.own.midSlot {
			done, err = d.encodeRanges(b, ranges)
		} else {
			done, err = d.own.run(b, slots[n:n+1], limit)
		}
		n += done
	}
	return n, err
}

// divide splits the first slots into up to n ranges that together fit into space bytes.
func (d *drainer) divide(slots []uint16, n, space int) (ranges [][]uint16) {
	const counterBytes = 32
	target := drainPartScale * d.s.o.minPartBytes
	for len(ranges) < n {
		count := 0
		for size := 0; count < len(slots) && size < target; count++ {
			next := d.s.records.TakenBytes(slots[count]) + counterBytes
			if next > int64(min(space, 2*target)) { // a large slot is not worth copying twice
				break
			}
			size, space = size+int(next), space-int(next)
		}
		if count == 0 {
			break
		}
		ranges, slots = append(ranges, slots[:count]), slots[count:]
	}
	return ranges
}

// encodeRanges adds all slots of the ranges to b, and returns their number.
func (d *drainer) encodeRanges(b *pebble.Batch, ranges [][]uint16) (n int, err error) {
	for len(d.parts) < len(ranges) {
		d.parts = append(d.parts, &drainPart{s: d.s})
	}
	err = inParallel(len(ranges), func(i int) error {
		p := d.parts[i]
		p.scratch.Reset()
		_, err := p.run(&p.scratch, ranges[i], math.MaxInt)
		return err
	})
	for i := 0; i < len(ranges) && err == nil; i++ {
		n, err = n+len(ranges[i]), b.Apply(&d.parts[i].scratch, nil)
	}
	return n, err
}

// releaseParts frees the buffers, and unpins the trees of the last slots.
func (d *drainer) releaseParts() {
	d.own.subs.Begin(nil)
	d.parts = nil
}

// drainPart encodes the writes taken from a range of slots.
type drainPart struct {
	s       *Store
	ops     []writeset.Op
	arena   arena.Arena
	subs    subtree.Drain // position in the current slot's sub-keys
	midSlot bool          // the current slot is partly drained
	counted keys.Counters
	key     []byte
	val     []byte
	scratch pebble.Batch
}

// run is like drainer.encode, on one core.
func (d *drainPart) run(b *pebble.Batch, slots []uint16, limit int) (n int, err error) {
	slice := timeslice.New(&d.s.admission.lagging)
	for ; n < len(slots) && b.Len() < limit; n++ {
		slice.Step()
		if !d.midSlot {
			if err := d.encodeUnsaved(b, slots[n]); err != nil {
				return 0, err
			}
			d.subs.Begin(d.s.records.TakenTrees(slots[n]))
		}
		done, err := d.subs.Encode(b, limit, &slice)
		if d.midSlot = !done; d.midSlot || err != nil {
			return n, err
		}
	}
	return n, nil
}

// encodeUnsaved adds a slot's taken records and its counters to b. The counters may already reflect
// writes after the offset being drained; replaying those log records rewrites them.
func (d *drainPart) encodeUnsaved(b *pebble.Batch, slot uint16) error {
	d.arena.Reset()
	d.ops = d.s.records.AppendTaken(d.ops[:0], &d.arena, slot)
	if d.s.records.CountersTaken(slot) { // 'c' sorts before 'm'
		d.s.counters.Logged(&d.counted, slot)
		d.key = keys.AppendCounters(d.key[:0], slot)
		d.val = d.counted.Append(d.val[:0])
		if err := b.Set(d.key, d.val, nil); err != nil {
			return err
		}
	}
	for i := range d.ops {
		if err := writeset.EncodeOp(b, &d.ops[i]); err != nil {
			return err
		}
	}
	if cap(d.ops) > maxRetainedDrainOps {
		d.ops = nil
	}
	return nil
}
