package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// LabelIndex is the name of the built-in index of the labels of time series.
const LabelIndex = "\x00labels"

// LabelEntry returns the catalog entry of LabelIndex. It is the same on every node, so any primary
// can store it without asking the others.
func LabelEntry(db int) index.Entry {
	return index.Entry{DB: db, Name: LabelIndex, Version: index.Version{Counter: 1}, Args: schema.LabelArgs()}
}

// ErrLabelsIndexing means that LabelIndex does not have all series yet. Its text is the reply to
// the client.
var ErrLabelsIndexing = errors.New("TRYAGAIN the index of time series labels is still being built")

// maxLockedScan limits the keys that a transaction scans, while all other clients wait.
const maxLockedScan = 100_000

// SeriesOptions determines how a shard runs a SeriesRequest.
type SeriesOptions struct {
	DB    int
	Slots *index.SlotSet // nil for all slots
	// Readable reports whether the user may read a key.
	Readable func(key []byte) bool
	// Scan finds the series by scanning the database instead of using LabelIndex.
	Scan bool
	// Cluster makes the query ignore compaction rules that link series in different slots.
	Cluster bool
	// Separate returns a group for each series, so that MergeSeries can drop those that another
	// node has also returned.
	Separate bool
	// Page selects the part of the result that SeriesPage returns.
	Page SeriesPage
	// Pause is Query.Pause.
	Pause func(wait func() error) error
}

// Series returns this shard's part of a label query for MergeSeries, and the log offset on which it
// depends. The result is never partial: unless o.Scan is set, the error is index.ErrNoIndex or
// ErrLabelsIndexing until LabelIndex is complete.
func (s *Shard) Series(ctx context.Context, t *engine.Txn, r *SeriesRequest, o SeriesOptions) ([]SeriesRows, engine.Offset, error) {
	o.Page = SeriesPage{}
	part, barrier, err := s.SeriesPage(ctx, t, r, o)
	return part.Rows, barrier, err
}

// SeriesPage is like Series, but returns this shard's part of o.Page for MergeSeriesPage.
func (s *Shard) SeriesPage(ctx context.Context, t *engine.Txn, r *SeriesRequest, o SeriesOptions) (SeriesPart, engine.Offset, error) {
	x := &seriesRun{run: s.newRun(ctx, t, &Query{DB: o.DB, Index: LabelIndex, Slots: o.Slots, Pause: o.Pause}), r: r, o: o, groups: groups{}}
	defer x.close()
	if limit := x.limits.MaxBytes; limit > 0 {
		x.o.Page.Bytes = min(o.Page.Bytes, limit/pageShare)
	}
	find := x.lookUp
	if o.Scan {
		find = x.scan
	}
	err := find(ctx)
	if err == nil {
		err = x.visitCandidates(ctx)
	}
	if err != nil {
		return SeriesPart{}, 0, MapTimeout(err)
	}
	return SeriesPart{append(x.found, x.groups.rows(r.Range)...), x.next}, x.barrier, nil
}

// seriesRun is the state of one label query on a shard.
type seriesRun struct {
	*run
	r *SeriesRequest
	o SeriesOptions

	names  [][]byte // a superset of the matches; visit checks their current labels
	found  []SeriesRows
	groups groups

	nameBytes, resultBytes int64  // the sizes of names, and of found and groups
	next                   string // see SeriesPart
}

// addCandidate adds a key unless it is outside the page. With groups, only its labels show that.
func (x *seriesRun) addCandidate(name []byte) error {
	byKey := x.r.Reducer == 0
	if byKey && !inPage(name, x.o.Page.From, x.next) || !x.inRequestedSlots(name) || !x.o.Readable(name) {
		return nil
	}
	x.names = append(x.names, bytes.Clone(name))
	x.nameBytes += candidateBytes(name)
	err := x.memory.Charge(candidateBytes(name))
	if byKey && len(x.names) > 1 && x.exceedsPage(x.nameBytes) {
		x.dropCandidates()
	}
	return err
}

// visitCandidates reads the candidates until the page is full.
func (x *seriesRun) visitCandidates(ctx context.Context) error {
	slices.SortFunc(x.names, bytes.Compare) // also keeps rounding independent of the segments
	for _, name := range x.names {
		if err := ctx.Err(); err != nil {
			return err
		}
		before := len(x.found)
		err := x.visit(ctx, name)
		if x.overflows(before) {
			x.found, x.next = slices.Delete(x.found, before, len(x.found)), string(name)
			return nil
		}
		if err != nil {
			return err
		}
		for len(x.groups) > 1 && x.exceedsPage(x.resultBytes) {
			x.dropGroups()
		}
	}
	return nil
}

// overflows reports whether the series that follows n others must be left to the next page.
func (x *seriesRun) overflows(n int) bool {
	return x.r.Reducer == 0 && n > 0 && x.exceedsPage(x.resultBytes)
}

// chargeResult accounts for a part of the result.
func (x *seriesRun) chargeResult(size int64) error {
	x.resultBytes += size
	return x.memory.Charge(size)
}

// selection returns the query for the filters that select values. The other filters cannot use the
// index, because different labels can share a term.
func selection(filters []series.Filter) *query.Query {
	all := &query.And{Slop: -1, Weight: 1}
	for _, f := range filters {
		if !f.Selects() {
			continue
		}
		if len(f.Values) == 0 {
			return &query.Query{Root: &query.None{}}
		}
		values := &query.Or{Weight: 1}
		for _, v := range f.Values {
			term := string(schema.AppendLabelTerm(nil, f.Label, v))
			values.Children = append(values.Children, &query.Term{Fields: []int{0}, Texts: []string{term}, Weight: 1})
		}
		all.Children = append(all.Children, values)
	}
	return &query.Query{Root: all}
}

func (x *seriesRun) lookUp(ctx context.Context) (err error) {
	err = x.openView(ctx, func() (int, error) { return index.AllFields, nil })
	if errors.Is(err, errBuilding) || errors.Is(err, index.ErrBehind) {
		return ErrLabelsIndexing
	} else if err != nil {
		return err
	}
	x.parsed = selection(x.r.Filters)
	if x.matches, err = plan.Run(ctx, x.config()); err != nil {
		return err
	}
	for cursor := x.matches.Cursor(false); ; {
		batch, err := cursor.Next(ctx)
		if len(batch) == 0 {
			return err
		}
		for i := range batch {
			if err := x.addCandidate(batch[i].Key); err != nil {
				return err
			}
		}
	}
}

func (x *seriesRun) scan(ctx context.Context) error {
	const keysPerStep = 256
	store := x.shard.store
	if x.ownTxn {
		x.txn.Lock(nil, false)
	}
	db := store.DB(x.o.DB)
	if x.ownTxn {
		x.txn.Discard()
	} else if x.txn.DBCounts(db).Keys > maxLockedScan {
		return ErrLabelsIndexing
	}
	for cursor := uint64(0); ; {
		var full, err error
		cursor, err = store.Scan(x.txn, db, cursor, keysPerStep, -1, func(name []byte, rec engine.Record) {
			if rec.Type == series.Code && full == nil {
				full = x.addCandidate(name)
			}
		})
		if err = cmp.Or(err, full, ctx.Err()); err != nil || cursor == 0 {
			x.barrier = store.End()
			return err
		}
	}
}

// errNeedsSlot means that a series refers to a key in a slot that is not locked.
var errNeedsSlot = errors.New("search: the slot of a linked key is not locked")

// visit reads one candidate under the lock of its slot. For LATEST, it also locks the slot of the
// series' source.
func (x *seriesRun) visit(ctx context.Context, name []byte) error {
	k := engine.Key{Slot: keys.Slot(name), Name: name}
	other := k.Slot
	resolve := func(from engine.Key, name []byte) (engine.Key, bool, error) {
		to := engine.Key{Slot: keys.Slot(name), DB: from.DB, Name: name}
		switch {
		case to.Slot == from.Slot:
		case x.o.Cluster:
			return to, false, nil
		case x.ownTxn && to.Slot != other:
			other = to.Slot
			return to, false, errNeedsSlot
		}
		return to, true, nil
	}
	attempt := func() error {
		if x.ownTxn {
			x.txn.SetNoTouch(!x.r.Last && x.r.Range == nil)
			x.txn.Lock([]uint16{k.Slot, other}, false)
			defer x.txn.Discard()
		}
		k.DB, x.barrier = x.shard.store.DB(x.o.DB), max(x.barrier, x.txn.Barrier())
		s, err := series.Open(x.txn, k, resolve)
		if errors.Is(err, types.ErrNoKey) || errors.Is(err, types.ErrWrongType) {
			return nil
		}
		if err != nil {
			return err
		}
		return x.readSeries(ctx, string(name), s)
	}
	for {
		if err := attempt(); !errors.Is(err, errNeedsSlot) {
			return err
		}
	}
}

// readSeries adds a series to the result if it matches. It adds nothing before it has followed the
// links, so it can be repeated after errNeedsSlot.
func (x *seriesRun) readSeries(ctx context.Context, name string, s *series.Series) error {
	labels, err := s.Labels()
	if err != nil || slices.ContainsFunc(x.r.Filters, func(f series.Filter) bool { return !f.Matches(labels) }) {
		return err
	}
	// Reading the source may reuse the memory of labels.
	out := SeriesRows{Name: name, Labels: x.returnedLabels(labels)}
	if x.r.Reducer != 0 {
		value, ok := series.Label(labels, x.r.GroupBy)
		if !ok || !inPage(value, x.o.Page.From, x.next) {
			return nil
		}
		out = SeriesRows{Name: string(value), Sources: []string{name}}
	}
	latest := chunk.None
	if x.r.Latest {
		if latest, err = s.Latest(); err != nil {
			return err
		}
	}
	if x.r.Last {
		if !latest.Exists() {
			latest = s.Last()
		}
		if latest.Exists() {
			out.Times, out.Values = []int64{latest.Time}, []float64{latest.Value}
		}
	}
	size := out.Bytes()
	for _, label := range x.r.Labels { // the reply also names those that are absent
		size += int64(labelBytes + len(label))
	}
	if x.r.Reducer != 0 && !x.o.Separate {
		x.resultBytes += candidateBytes(name) // its memory is already charged
		if size = 0; x.groups[out.Name] == nil {
			size = groupBytes(out.Name)
		}
	}
	if err := x.chargeResult(size); err != nil {
		return err
	}
	if x.r.Range == nil {
		x.found = append(x.found, out)
		return nil
	}
	q := *x.r.Range
	q.Latest, q.Interrupt = latest, ctx.Err
	return x.readRange(s, &q, out)
}

func (x *seriesRun) returnedLabels(labels series.Labels) (out series.Labels) {
	for i := 0; i < len(labels); i += 2 {
		if x.r.AllLabels || slices.Contains(x.r.Labels, string(labels[i])) {
			out = append(out, bytes.Clone(labels[i]), bytes.Clone(labels[i+1]))
		}
	}
	return out
}

// readRange adds the rows of a series to out, or to its group.
func (x *seriesRun) readRange(s *series.Series, q *series.Query, out SeriesRows) error {
	var g *group
	if x.r.Reducer != 0 && !x.o.Separate {
		g = x.groups.get(out.Name)
		g.sources = append(g.sources, out.Sources...)
	}
	var full error
	err := s.Range(q, func(at int64, values []float64) bool {
		switch {
		case g != nil:
			if g.add(at, series.ReductionOf(values[0])) {
				full = x.chargeResult(valueBytes + reductionBytes)
			}
		case x.r.Reducer != 0:
			out.Times, out.Reductions = append(out.Times, at), append(out.Reductions, series.ReductionOf(values[0]))
			full = x.chargeResult(valueBytes + reductionBytes)
		default:
			out.Times, out.Values = append(out.Times, at), append(out.Values, values...)
			full = x.chargeResult(int64(valueBytes * (1 + len(values))))
		}
		return full == nil && !x.overflows(len(x.found))
	})
	if g == nil {
		x.found = append(x.found, out)
	}
	return cmp.Or(err, full)
}
