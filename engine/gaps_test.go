package engine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// gapsTest has one collection that is never resident, and drains in single steps.
type gapsTest struct {
	stepsTest
	slot uint16
	id   uint64
}

func newGapsTest(t *testing.T, seed uint64, elements int) *gapsTest {
	g := &gapsTest{}
	g.d = openTest(t, "d", testOptions(vfs.NewMem()))
	g.subsTest = newSubsTest(t, g.d, "a")
	g.rng, g.slot = rand.New(rand.NewPCG(seed, 7)), g.slots[0]
	g.subs[g.slot] = map[string]string{}
	inTxn(t, g.s, g.slot, func(tx *Txn) (err error) {
		if g.id, err = tx.NewID(g.slot); err != nil {
			return err
		}
		g.write(tx, g.subs[g.slot], 0, elements, true)
		return tx.Put(g.names[g.slot], keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: g.id}, nil)
	})
	limitTrees(g.s, 0)
	g.fatal(g.s.drainer.drain())
	limitTrees(g.s, 16<<10) // enough for gaps, but not for loading the collection
	g.s.drainer.mu.Lock()
	t.Cleanup(func() {
		g.finishDrain()
		g.s.drainer.mu.Unlock()
	})
	return g
}

func (g *gapsTest) finishDrain() {
	for g.busy {
		g.step()
	}
}

func subName(i int) string { return fmt.Sprintf("sub%04d", i) }

// write sets or deletes a range of numbered sub-keys.
func (g *gapsTest) write(tx *Txn, model map[string]string, from, to int, set bool) {
	for i := from; i < to; i++ {
		if sub := subName(i); set {
			model[sub] = fmt.Sprint(g.rng.IntN(1000))
			g.fatal(tx.PutSub(g.slot, g.id, []byte(sub), []byte(model[sub])))
		} else {
			delete(model, sub)
			g.fatal(tx.DeleteSub(g.slot, g.id, []byte(sub)))
		}
	}
}

// walk compares an iteration over part of the collection with the model, while the drain advances.
func (g *gapsTest) walk(tx *Txn, model map[string]string) {
	var r SubRange
	if g.rng.IntN(3) > 0 {
		r.From = []byte(g.sub())
	}
	if g.rng.IntN(3) > 0 {
		r.To = []byte(g.sub())
	}
	if g.rng.IntN(3) == 0 {
		tx.OnStep(func() {
			if g.rng.IntN(100) == 0 {
				g.step()
			}
		})
		defer tx.OnStep(nil)
	}
	reverse, left := g.rng.IntN(2) == 0, 1+g.rng.IntN(5)
	// An iteration that stops early also records gaps.
	g.fatal(tx.WalkSub(g.slot, g.id, SubRange{From: []byte(g.sub())}, reverse, func(_, _ []byte) bool { left--; return left > 0 }))
	wantWalk(g.t, tx, g.slot, g.id, r, reverse, model)
}

// change writes and deletes runs of sub-keys in a transaction that also iterates, and may be rolled
// back.
func (g *gapsTest) change() {
	tx := g.s.NewTxn()
	tx.Lock([]uint16{g.slot}, true)
	defer tx.Discard()
	model := maps.Clone(g.subs[g.slot])
	for range g.rng.IntN(4) {
		from := g.rng.IntN(2000)
		to := min(from+1+g.rng.IntN([]int{1, 200}[g.rng.IntN(2)]), 2000)
		if g.rng.IntN(20) == 0 {
			g.fatal(tx.DeleteSubRange(g.slot, g.id, SubRange{From: []byte(subName(from)), To: []byte(subName(to))}))
			maps.DeleteFunc(model, func(sub, _ string) bool { return subName(from) <= sub && sub < subName(to) })
		} else {
			g.write(tx, model, from, to, g.rng.IntN(2) == 0)
		}
		g.walk(tx, model)
	}
	if g.rng.IntN(4) > 0 {
		g.fatal(tx.Commit())
		g.subs[g.slot] = model
	}
}

// TestGapSkippingSeesAllWrites checks that iterations that skip gaps see all writes, including
// those within gaps, however they interleave with the drainer.
func TestGapSkippingSeesAllWrites(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	rounds := soak.Size(150, 600)
	for range soak.Size(1, 2) {
		g, withGaps := newGapsTest(t, seeds.Next(t), 2000), 0
		for range rounds {
			switch n := g.rng.IntN(10); {
			case n < 5:
				g.change()
			case n < 9 || g.s.records.UnsavedBytes() > g.s.records.Limit()/4:
				g.step()
			default:
				g.paused(g.change)
			}
			for g.s.records.UnsavedBytes() > g.s.records.Limit()/4 { // otherwise writes would stall
				g.step()
			}
			tx := g.s.NewTxn()
			tx.Lock([]uint16{g.slot}, false)
			g.walk(tx, g.subs[g.slot])
			if tx.layersOf(subtree.ValueID{Slot: g.slot, ID: g.id}).HasGaps() {
				withGaps++
			}
			tx.Discard()
		}
		if withGaps < rounds/6 {
			t.Errorf("only %d iterations had gaps", withGaps)
		}
	}
}

// TestQueueAfterOldElement checks that reading the head of a queue takes few steps, even if an
// old element precedes all popped ones.
func TestQueueAfterOldElement(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	elements := soak.Size(1500, 4000)
	for _, reverse := range []bool{false, true} {
		g := newGapsTest(t, 1, elements)
		for removed := 1; removed < elements-10; removed++ {
			inTxn(t, g.s, g.slot, func(tx *Txn) error {
				i := removed
				if reverse {
					i = elements - 1 - removed
				}
				g.write(tx, g.subs[g.slot], i, i+1, false)
				return nil
			})
			if removed%100 == 0 {
				g.step()
			}
			tx, seen := g.s.NewTxn(), 0
			tx.Lock([]uint16{g.slot}, false)
			g.fatal(tx.WalkSub(g.slot, g.id, SubRange{}, reverse, func(_, _ []byte) bool { seen++; return seen < 3 }))
			if tx.Discard(); tx.IterSteps() > 3*subtree.MinGapSteps {
				t.Fatalf("reverse %v: iteration took %d steps after %d elements were removed", reverse, tx.IterSteps(), removed)
			}
		}
	}
}
