package writeset

import (
	"bytes"
	"iter"
	"slices"
)

// An Op and its index entry take about ten times the memory of a small write. Pack therefore
// replaces the point writes after a savepoint by one op of the kind OpRun, which stands for a run
// (run.go). Packed writes are slower to find, so only a transaction that lacks memory packs them.
//
// An op is marked as superseded if a later run has its key. A run is immutable, so whether its
// writes are superseded is determined when they are read.
//
// A run follows the range deletions that preceded any of its writes. It may also follow later
// ones, which is safe because a transaction deletes its own writes in a range individually.

// Packed returns the number of packed writes, and their size in a log record.
func (w *Set) Packed() (ops, bytes int) {
	for _, r := range w.runs {
		ops, bytes = ops+len(r.entries), bytes+r.bytes
	}
	return ops, bytes
}

// PackedSince reports whether there is a run at or after index from.
func (w *Set) PackedSince(from int) bool { return len(w.runsFrom(from)) > 0 }

func (w *Set) runsFrom(from int) []*run {
	i := len(w.runs)
	for i > 0 && w.runs[i-1].at >= from {
		i--
	}
	return w.runs[i:]
}

// findPacked returns the newest write of key in the runs at or after index from, or a nil run.
func (w *Set) findPacked(from int, key []byte) (r *run, i int) {
	for _, r := range slices.Backward(w.runsFrom(from)) {
		if i, found := r.search(key); found {
			return r, i
		}
	}
	return nil, 0
}

// packedAfter reports whether a run after index i has key.
func (w *Set) packedAfter(i int, key []byte) bool {
	r, _ := w.findPacked(i+1, key)
	return r != nil
}

// Pack is like Compact, but also merges the runs and the packable ops at or after index from into
// one run. Ops for which pinned returns true are not packed, and follow the run.
func (w *Set) Pack(from int, obsolete, pinned func(*Op) bool) {
	w.carryDeltas(from)
	var before, after []Op
	var fresh []*Op
	for i := from; i < len(w.ops); i++ {
		switch o := &w.ops[i]; {
		case o.Kind == OpRun || o.Undo == nil && obsolete(o):
		case !o.Packable():
			if o.Undo != nil || !o.Superseded {
				before = append(before, *o)
			}
		case w.find(o.Hash, o.Key) != i: // a later op has its delta
		case !o.Superseded && pinned(o):
			after = append(after, *o)
		default:
			fresh = append(fresh, o)
		}
	}
	old := w.runsFrom(from)
	r := mergeRuns(old, fresh, obsolete)
	ops := slices.Concat(w.ops[:from], before)
	w.runs = slices.Clone(w.runs[:len(w.runs)-len(old)])
	if len(r.entries) > 0 {
		w.runs, ops = append(w.runs, r), append(ops, Op{Kind: OpRun, Superseded: true})
	}
	w.truncate()
	w.ops = nil
	for _, o := range append(ops, after...) {
		w.addCopy(&o)
	}
	w.indexRuns()
}

// mergeRuns returns a run with the newest write of each key in runs and ops, whose keys are
// distinct. An op is newer than the runs unless it is marked as superseded.
func mergeRuns(runs []*run, ops []*Op, obsolete func(*Op) bool) *run {
	slices.SortFunc(ops, compareOps)
	var c Cursor
	count := len(ops)
	for _, r := range runs {
		c.spans, count = append(c.spans, span{r, 0, len(r.entries)}), count+len(r.entries)
	}
	b := runBuilder{entries: make([]entry, 0, count)}
	for c.Next() {
		newest := c.Op()
		for ; len(ops) > 0 && compareOps(ops[0], newest) < 0; ops = ops[1:] {
			b.add(ops[0])
		}
		if len(ops) > 0 && bytes.Equal(ops[0].Key, newest.Key) {
			older := ops[0]
			if ops = ops[1:]; !older.Superseded {
				older, newest = newest, older
			}
			newest.Delta.Add(older.Delta)
		}
		if !obsolete(newest) {
			b.add(newest)
		}
	}
	for _, o := range ops {
		b.add(o)
	}
	return b.finish()
}

// indexRuns records the positions of the runs, and updates which ops they supersede.
func (w *Set) indexRuns() {
	next := 0
	for i := range w.ops {
		if w.ops[i].Kind == OpRun {
			w.runs[next].at = i
			next++
		}
	}
	for i := range w.ops {
		if o := &w.ops[i]; o.Kind <= OpDelete && w.find(o.Hash, o.Key) == i {
			w.setSuperseded(o, w.packedAfter(i, o.Key))
		}
	}
}

// PackedIn returns a cursor over the packed writes in [lower, upper), or nil if there are none.
func (w *Set) PackedIn(lower, upper []byte) *Cursor {
	var spans []span
	for _, r := range w.runsFrom(w.flush) {
		from, _ := r.search(lower)
		if to, _ := r.search(upper); from < to {
			spans = append(spans, span{r, from, to})
		}
	}
	if spans == nil {
		return nil
	}
	return &Cursor{spans: spans}
}

// LivePacked iterates over the packed writes in [lower, upper) that are not superseded, in key
// order. An op is valid only during its step, but its key and value remain valid.
func (w *Set) LivePacked(lower, upper []byte) iter.Seq[*Op] {
	return func(yield func(*Op) bool) {
		for c := w.PackedIn(lower, upper); c != nil && c.Next(); {
			o := c.Op()
			o.Hash = Hash(o.Key)
			if i := w.find(o.Hash, o.Key); (i < w.flush || w.ops[i].Superseded) && !yield(o) {
				return
			}
		}
	}
}

// unpack sets o to a write of a run.
func (w *Set) unpack(o *Op, r *run, i int) {
	r.decode(o, i)
	o.Hash = Hash(o.Key)
	o.Superseded = w.find(o.Hash, o.Key) > r.at || w.packedAfter(r.at, o.Key)
}

// All iterates over the writes at or after index from, including packed and superseded ones, with
// their indexes. Packed writes share the index of their run. An op is valid only during its step,
// but its key and value remain valid.
func (w *Set) All(from int) iter.Seq2[int, *Op] {
	return func(yield func(int, *Op) bool) { w.all(from, yield) }
}

func (w *Set) all(from int, yield func(int, *Op) bool) {
	for i := from; i < len(w.ops); i++ {
		if o := &w.ops[i]; o.Kind != OpRun {
			if !yield(i, o) {
				return
			}
			continue
		}
		r, o := w.runsFrom(i)[0], new(Op)
		for j := range r.entries {
			if w.unpack(o, r, j); !yield(i, o) {
				return
			}
		}
	}
}

// EncodePacked calls include for each effective packed write that is not superseded. It returns
// those for which that is true, in Pebble's batch format, in slices that refer to the runs.
func (w *Set) EncodePacked(include func(*Op) bool) (encoded [][]byte) {
	for _, r := range w.runsFrom(w.flush) {
		o, from := new(Op), 0 // the writes in [from, i) are included, and are in one chunk
		for i := range r.entries {
			w.unpack(o, r, i)
			included := !o.Superseded && include(o)
			if from < i && (!included || r.entries[i].chunk != r.entries[from].chunk) {
				encoded, from = append(encoded, r.encoded(from, i)), i
			}
			if !included {
				from = i + 1
			}
		}
		if from < len(r.entries) {
			encoded = append(encoded, r.encoded(from, len(r.entries)))
		}
	}
	return encoded
}

// Consume passes the effective writes to fn in order, in batches that are valid during the call.
// It frees the runs as it proceeds, so that fn can copy them without more memory. The set must be
// reset afterwards.
func (w *Set) Consume(fn func([]Op)) {
	from := w.flush
	for _, r := range w.runsFrom(from) {
		fn(w.ops[from:r.at])
		w.consumeRun(r, fn)
		from = r.at + 1
	}
	fn(w.ops[from:])
}

func (w *Set) consumeRun(r *run, fn func([]Op)) {
	const batchOps = 256
	defer func() { r.entries = nil }() // a rollback after a panic must not read the freed chunks
	batch, freed := make([]Op, batchOps), 0
	for from := 0; from < len(r.entries); from += batchOps {
		batch = batch[:min(batchOps, len(r.entries)-from)]
		for i := range batch {
			w.unpack(&batch[i], r, from+i)
		}
		fn(batch)
		chunk := int(r.entries[from+len(batch)-1].chunk)
		clear(r.chunks[freed:chunk])
		freed = chunk
	}
}
