package document

import (
	"iter"
	"maps"
	"math/bits"
	"slices"
)

// Freed pages stay stored until Save, which either deletes them or leaves them out of a copy.

// minRangeDelete is the number of consecutive pages that justifies a range deletion.
const minRangeDelete = 128

// freedPages is a sparse bitmap of page numbers. Its keys are the numbers divided by 64.
type freedPages map[uint64]freedWord

type freedWord struct {
	pages   uint64
	indexes uint64 // the roots of objects whose indexes are still stored
}

func (f freedPages) has(number uint64) bool { return f[number/64].pages>>(number%64)&1 != 0 }

// freedRun is the pages [from, to).
type freedRun struct {
	from, to uint64
	index    bool // one of them has a stored index
}

func (r freedRun) long() bool { return r.to-r.from >= minRangeDelete }

// runs iterates over the maximal runs in ascending order.
func (f freedPages) runs() iter.Seq[freedRun] {
	return func(yield func(freedRun) bool) {
		var r freedRun
		for _, i := range slices.Sorted(maps.Keys(f)) {
			for w := f[i]; w.pages != 0; w.pages &= w.pages - 1 {
				bit := uint64(bits.TrailingZeros64(w.pages))
				if number := 64*i + bit; number != r.to {
					if r.from < r.to && !yield(r) {
						return
					}
					r = freedRun{from: number, to: number}
				}
				r.to, r.index = r.to+1, r.index || w.indexes>>bit&1 != 0
			}
		}
		if r.from < r.to {
			yield(r)
		}
	}
}

// deletions returns the number of writes that flushFreed makes.
func (f freedPages) deletions() (n int) {
	if len(f) == 0 {
		return 0
	}
	for r := range f.runs() {
		if r.index {
			n++
		}
		if r.long() {
			n++
		} else {
			n += int(r.to - r.from)
		}
	}
	return n
}

// free deletes a page. If index is set, it also deletes any index entries of the object whose root
// is that page.
func (d *Document) free(p *page, index bool) {
	d.count(-1, subKey(pagePrefix, p.number), p.stored)
	d.discardDirty(p.number)
	if d.freed == nil {
		d.freed = freedPages{}
	}
	w, bit := d.freed[p.number/64], uint64(1)<<(p.number%64)
	if w.pages |= bit; index {
		w.indexes |= bit
	}
	d.freed[p.number/64] = w
}

// flushFreed deletes the freed pages. A value that was written in one operation has consecutive
// pages, so a few range deletions remove it. GetSub may still return sub-keys that a range deletion
// has removed. That is harmless, because page numbers are never reused.
func (d *Document) flushFreed() {
	if len(d.freed) == 0 {
		return
	}
	slot, id := d.key.Slot, d.header.ID
	for r := range d.freed.runs() {
		for number := r.from; number < r.to && !r.long() && d.err == nil; number++ {
			d.err = d.txn.DeleteSub(slot, id, subKey(pagePrefix, number))
		}
	}
	// Ranges come last, because the transaction commits no part of a value after one.
	for r := range d.freed.runs() {
		if r.index && d.err == nil {
			d.err = d.txn.DeleteSubRange(slot, id, subRange(indexPrefix, r.from, r.to))
		}
		if r.long() && d.err == nil {
			d.err = d.txn.DeleteSubRange(slot, id, subRange(pagePrefix, r.from, r.to))
		}
	}
	d.freed = nil
}
