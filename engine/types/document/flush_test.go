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
