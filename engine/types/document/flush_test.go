package document

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/tools/seeds"
)

// scarceMemory is an engine.Meter that denies all optional memory, so that edits copy the document.
type scarceMemory struct{}

func (scarceMemory) Charge(int) error   { return nil }
func (scarceMemory) TryCharge(int) bool { return false }
func (scarceMemory) Refund(int)         {}
func (scarceMemory) Err() error         { return nil }

func TestEditsThatCopy(t *testing.T) {
	t.Parallel()
	g := generator{rand.New(rand.NewPCG(seeds.Next(t), 0))}
	f := newFixture(t, &tinyLimits)
	for range seeds.Cases(10) {
		root := g.value(300)
		f.set(root.String())
		for range 10 {
			f.update(func(d *Document) error {
				defer d.txn.StopMeter()
				for range 3 { // a copy must include the transaction's earlier writes
					if d.txn.StopMeter(); g.IntN(2) == 0 {
						d.txn.StartMeter(scarceMemory{})
					}
					must(t, errors.Join(g.edit(t, root, d), g.edit(t, root, d), d.Save()))
				}
				compare(t, root, d.Root())
				return nil
			})
		}
		f.view(func(d *Document) { compare(t, root, d.Root()) })
		f.check()
	}
}

// exhaustedMemory is an engine.LimitedMeter that is always at its limit, but denies nothing.
type exhaustedMemory struct{ scarceMemory }

func (exhaustedMemory) Usage() (used, limit int) { return chargeStep, chargeStep }

func TestEditsContinueOnACopy(t *testing.T) {
	t.Parallel()
	const members = 3000
	f := newFixture(t, &tinyLimits)
	object := "{" + repeated(`"m%d":1`, members) + "}"
	f.set("[" + object + "," + object + "," + object + "]")
	f.update(func(d *Document) error {
		d.txn.StartMeter(exhaustedMemory{})
		defer d.txn.StopMeter()
		must(t, d.Delete(at(2)))
		for i := 1; i < members; i++ {
			must(t, d.Delete(at(1, fmt.Sprint("m", i*7%members))))
			if d.charged > 2*chargeStep {
				t.Fatalf("%d bytes are buffered", d.charged)
			}
		}
		return d.Delete(at(0))
	})
	if got := f.text(); got != `[{"m0":1}]` {
		t.Errorf("got %.100s", got)
	}
	f.check()
}

func TestDeleteSpans(t *testing.T) {
	t.Parallel()
	f := newFixture(t, &tinyLimits)
	f.set(`[0,1,[2],3,4,[5,6],{"":7,"a":8},9,10]`)
	f.update(func(d *Document) error {
		n, err := d.DeleteSpans([]Span{{at(8), 5}, {at(3), 1}, {at(1), 2}, {at(2, 0), 0}, {at(5, 0), 0}, {at(6, ""), 0}, {at(-1), 0}})
		if n != 7 {
			t.Errorf("deleted %d values, want 7", n)
		}
		return err
	})
	if got := f.text(); got != `[0,[6],{"a":8},9]` {
		t.Errorf("got %s", got)
	}
}

func TestDeleteManyMembers(t *testing.T) {
	t.Parallel()
	const members, remaining = 3000, 100
	// In place, each sub-key is written at most once. A copy leaves only its last part pending.
	for inPlace, maxWrites := range map[int]int{math.MaxInt: members * 3 / 2, 0: remaining} {
		l := tinyLimits
		l.inPlace = inPlace
		f := newFixture(t, &l)
		f.set("{" + repeated(`"m%d":1`, members) + "}")
		deleteMost := func(d *Document) error {
			var locations []json.Location
			for i := range members - remaining {
				locations = append(locations, at(fmt.Sprint("m", i*7%members)))
			}
			_, err := d.DeleteAll(locations)
			return err
		}

		before, aborted := f.text(), errors.New("aborted")
		err := f.Update(func(txn *engine.Txn) error {
			txn.WriteInParts(l.page)
			d, err := Open(txn, f.key)
			must(t, err)
			d.limits = &l
			must(t, errors.Join(deleteMost(d), d.Save()))
			return aborted
		}, f.key)
		if !errors.Is(err, aborted) || f.text() != before {
			t.Fatalf("the transaction was not rolled back: %v", err)
		}

		if writes, _ := f.update(deleteMost); writes > maxWrites {
			t.Errorf("got %d writes, want at most %d", writes, maxWrites)
		}
		if got := parse(t, f.text()).Len(); got != remaining {
			t.Errorf("%d members remain", got)
		}
		f.check()
	}
}

func TestDeleteWithLowDiskSpace(t *testing.T) {
	t.Parallel()
	f := newFixture(t, &tinyLimits)
	f.set("[" + repeated("%d", 1000) + "]")
	f.update(func(d *Document) error {
		f.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 900 << 20, TotalBytes: 2 << 30})
		f.SetFreeSpaceReserve(1 << 30)
		d.txn.StartMeter(scarceMemory{})
		defer d.txn.StopMeter()
		return errors.Join(d.Delete(at(500)), d.Delete(at(0)), d.Save())
	})
	if got := parse(t, f.text()).Len(); got != 998 {
		t.Errorf("%d elements remain", got)
	}
}
