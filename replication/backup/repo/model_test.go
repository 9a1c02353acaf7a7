package repo

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
)

// TestRetentionPreservesRestores runs random sequences of writes, archiving, merges, snapshots,
// failovers, holes and cuts over weeks, with prunes between any two steps. Every time within the
// retention period, and every kept cut, must restore exactly.
func TestRetentionPreservesRestores(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w := newModel(t)
		t.Repeat(map[string]func(*rapid.T){
			"write":    w.write,
			"archive":  w.archive,
			"merge":    w.merge,
			"snapshot": w.snapshot,
			"failover": w.failover,
			"hole":     w.hole,
			"rollback": w.rollBack,
			"cut":      w.cut,
			"restore":  w.restore,
			"prune":    w.prune,
			"":         w.check,
		})
	})
}

// record is the model of a log record.
type record struct {
	end  uint64
	wall int64
}

// shard is the current state of a line, and the expected contents of its archive.
type shard struct {
	id            string
	node          string            // the primary
	writers       map[string]string // the node of each term
	terms         Terms
	records       []record
	archived      uint64      // end of the archive
	archivedUntil int64       // everything up to this time is archived
	snapshots     []*Snapshot // snapshots of this history
	small         []Piece     // may be merged
	holes         []Hole      // Wall is when each hole started
	past          []past      // histories from before rollbacks
	files         []string    // data objects of the store
	sent          map[string]int64
	lastFiles     []File    // files of the last snapshot
	pending       *Snapshot // the snapshot in progress
	pendingSince  int64     // when that snapshot started
}

// past is a log that was current until some time.
type past struct {
	until     int64
	cut       bool // ended by a failover, so only the last records differ
	records   []record
	terms     Terms
	snapshots []*Snapshot // its snapshots
}

type model struct {
	t       *rapid.T
	b       *buckettest.Memory
	now     time.Time
	keep    time.Duration
	shards  []*shard
	n       int // for names
	cuts    []*Cut
	plans   []*runningRestore
	pruning bool
}

// runningRestore is a restore in progress, which may take hours.
type runningRestore struct {
	*Restore
	began time.Time
}

func newModel(t *rapid.T) *model {
	w := &model{
		t: t, now: time.UnixMilli(1_700_000_000_000), keep: time.Duration(rapid.IntRange(0, 6).Draw(t, "keep")) * 24 * time.Hour,
	}
	w.b = buckettest.NewMemory(func() time.Time { return w.now })
	for i, slots := range []string{"0-8000", "8001-16383"} {
		s := &shard{id: id(fmt.Sprint(i + 1)), node: id("d"), writers: map[string]string{}, sent: map[string]int64{}}
		w.shards = append(w.shards, s)
		w.begin(s)
		w.put(&Head{Line: s.id, Node: id("d"), Position: Position{s.terms, 0}, Slots: slots})
	}
	w.put(&Identity{Cluster: id("c")})
	w.put(&Map{Generation: 1, Table: 1, Wall: w.now.UnixMilli(), Slots: map[string]string{w.shards[0].id: "0-8000", w.shards[1].id: "8001-16383"}})
	return w
}

func (w *model) put(o Object) {
	if err := Put(context.Background(), w.b, o); err != nil {
		w.t.Fatal(err)
	}
}

func (w *model) name() string {
	w.n++
	return id(fmt.Sprintf("%x", w.n) + "f")
}

func (w *model) drawShard(t *rapid.T) *shard {
	return w.shards[rapid.IntRange(0, len(w.shards)-1).Draw(t, "shard")]
}

// advance advances the clock.
func (w *model) advance(d time.Duration) {
	w.now = w.now.Add(d)
}

func (s *shard) end() uint64 {
	if len(s.records) == 0 {
		return 0
	}
	return s.records[len(s.records)-1].end
}

// append writes a record. No two events share a millisecond.
func (w *model) append(s *shard, size uint64) {
	w.advance(time.Millisecond)
	s.records = append(s.records, record{s.end() + size, w.now.UnixMilli()})
}

// begin starts a term.
func (w *model) begin(s *shard) {
	s.terms = append(slices.Clone(s.terms), log.Term{ID: w.name(), Start: s.end()})
	s.writers[s.terms.Last()] = s.node
	w.append(s, 10)
}

func (w *model) write(t *rapid.T) {
	w.archive(t)
	unit := time.Hour
	if w.pruning { // a prune does not take hours
		unit = time.Minute
	}
	w.advance(time.Duration(rapid.IntRange(1, 20).Draw(t, "hours")) * unit)
	for range rapid.IntRange(1, 4).Draw(t, "records") {
		w.append(w.drawShard(t), 100)
		w.advance(time.Duration(rapid.IntRange(1, 2000).Draw(t, "ms")) * time.Millisecond)
	}
}

// archive uploads the log of all shards, as nodes do every few seconds.
func (w *model) archive(t *rapid.T) {
	w.advance(time.Second)
	for _, s := range w.shards {
		w.archiveOne(s)
	}
}

func (w *model) archiveOne(s *shard) {
	w.advance(time.Millisecond)
	now := w.now.UnixMilli()
	for s.archived < s.end() {
		i := slices.IndexFunc(s.terms, func(t log.Term) bool { return t.Start > s.archived })
		to, term := s.end(), s.terms[len(s.terms)-1]
		if i >= 0 {
			to, term = s.terms[i].Start, s.terms[i-1]
		}
		if term.Start == s.archived {
			w.put(&Head{Line: s.id, Node: s.writers[term.ID], Position: Position{s.terms.Before(term.Start + 1), s.archived}, Wall: s.archivedUntil, Slots: "0"})
			s.small = nil
		}
		p := Piece{Line: s.id, Term: term.ID, From: s.archived, To: to, Wall: now, Size: 1}
		for _, r := range s.records {
			if r.end > p.From && p.Since == 0 {
				p.Since = r.wall
			}
			if r.end == to && to < s.end() {
				p.Wall = r.wall
			}
		}
		w.putPiece(p)
		s.archived, s.small = to, append(s.small, p)
	}
	s.archivedUntil = now
	w.put(&Head{Line: s.id, Node: s.node, Position: Position{s.terms, s.archived}, Wall: now, Slots: "0", Holes: s.holes})
}

func (w *model) putPiece(p Piece) {
	if _, err := w.b.Put(context.Background(), p.Name(), strings.NewReader("x"), 1); err != nil {
		w.t.Fatal(err)
	}
}

func (w *model) merge(t *rapid.T) {
	s := w.drawShard(t)
	if len(s.small) < 2 {
		return
	}
	first, last := s.small[0], s.small[len(s.small)-1]
	p := last
	p.From, p.Since = first.From, first.Since
	w.putPiece(p)
	if rapid.Bool().Draw(t, "crash") { // crash before the small pieces are deleted
		s.small = nil
		return
	}
	for _, old := range s.small {
		_ = w.b.Delete(context.Background(), old.Name())
	}
	s.small = []Piece{p}
}

// snapshot starts a snapshot, or finishes the running one, possibly hours later.
func (w *model) snapshot(t *rapid.T) {
	s := w.drawShard(t)
	if s.pending == nil {
		w.beginSnapshot(t, s)
		return
	}
	m := s.pending
	s.pending = nil
	if w.now.UnixMilli()-s.pendingSince > (24 * time.Hour).Milliseconds() {
		return // a snapshot this old would have to recheck its parent
	}
	w.archiveOne(s)
	w.put(m)
	s.lastFiles = m.Files
	s.snapshots = append(s.snapshots, m)
}

func (w *model) beginSnapshot(t *rapid.T, s *shard) {
	w.n++
	run := fmt.Sprintf("%08x", w.n)
	start := s.records[rapid.IntRange(max(0, len(s.records)-3), len(s.records)-1).Draw(t, "start")].end
	if len(s.holes) > 0 {
		start = max(start, s.holes[len(s.holes)-1].To)
	}
	s.pending = &Snapshot{
		Line: s.id, Node: id("d"), Run: run, Start: Start{Offset: min(start, s.end())}, Until: s.end(), Terms: s.terms, WallUntil: w.now.UnixMilli(),
	}
	s.pendingSince = w.now.UnixMilli()
	// Compactions have replaced some files. The objects of the others are reused if the last
	// snapshot references them or they are recent.
	s.files = slices.DeleteFunc(s.files, func(key string) bool {
		return rapid.IntRange(0, 2).Draw(t, "compacted") == 0 || s.pendingSince-s.sent[key] > (12*time.Hour).Milliseconds() &&
			!slices.ContainsFunc(s.lastFiles, func(f File) bool { return f.Key == key })
	})
	var sum [32]byte
	binary.LittleEndian.PutUint64(sum[:], uint64(w.n))
	key := DataKey(sha256.Sum256(sum[:]), run)
	_, _ = w.b.Put(context.Background(), key, strings.NewReader("x"), 1)
	s.files, s.sent[key] = append(s.files, key), s.pendingSince
	for i, key := range s.files {
		s.pending.Files = append(s.pending.Files, File{Name: fmt.Sprint(i, ".sst"), Size: 1, Stored: 1, Key: key})
	}
}

// failover starts a term. The new term may lack the last records, which were archived but are no
// longer on any node.
func (w *model) failover(t *rapid.T) {
	s := w.drawShard(t)
	if rapid.Bool().Draw(t, "archived") {
		w.append(s, 100)
		w.advance(time.Second)
		w.archiveOne(s)
	}
	n := len(s.records) - 1
	for n > 0 && rapid.Bool().Draw(t, "lost") && w.now.UnixMilli()-s.records[n].wall < 60_000 && s.records[n].end > s.terms[len(s.terms)-1].Start+10 {
		n--
	}
	w.advance(5 * time.Second)
	s.past = append(s.past, past{w.now.UnixMilli(), true, s.records, s.terms, nil})
	s.records = slices.Clone(s.records[:n+1])
	s.dropSnapshots()
	if s.pending != nil && s.pending.Until > s.end() {
		s.pending = nil
	}
	s.archived, s.small = min(s.archived, s.end()), nil
	s.node = id(map[string]string{id("d"): "e", id("e"): "d"}[s.node])
	w.begin(s)
	w.archiveOne(s)
}

// dropSnapshots removes the snapshots that include truncated records.
func (s *shard) dropSnapshots() {
	s.snapshots = slices.DeleteFunc(slices.Clone(s.snapshots), func(m *Snapshot) bool { return m.Until > s.end() })
}

// rollBack continues a shard from a state that is hours old, as after reverting a machine to a disk
// snapshot.
func (w *model) rollBack(t *rapid.T) {
	s := w.drawShard(t)
	if rapid.IntRange(0, 3).Draw(t, "rare") > 0 || len(s.holes) > 0 {
		return
	}
	w.archiveOne(s)
	n := rapid.IntRange(1, len(s.records)).Draw(t, "records")
	if n == len(s.records) || w.now.UnixMilli()-s.records[n].wall < time.Hour.Milliseconds() {
		return
	}
	w.advance(time.Minute)
	s.past = append(s.past, past{w.now.UnixMilli(), false, s.records, s.terms, s.snapshots})
	s.records, s.pending, s.small = slices.Clone(s.records[:n]), nil, nil
	s.dropSnapshots()
	s.terms, s.archived = s.terms.Before(s.end()), s.end()
	w.begin(s)
	w.archiveOne(s)
	l := w.load()
	var ambiguous *AmbiguousError
	if _, err := Plan(l, Target{}); !errors.As(err, &ambiguous) {
		t.Fatalf("the rollback was not reported: %v\n%s", err, w.dump())
	}
	if _, err := Resolve(context.Background(), w.b, l, s.terms.Last()); err != nil {
		t.Fatal(err)
	}
}

// hole drops a part of the log before it is archived.
func (w *model) hole(t *rapid.T) {
	s := w.drawShard(t)
	if rapid.IntRange(0, 3).Draw(t, "rare") > 0 {
		return
	}
	w.archiveOne(s)
	w.advance(time.Minute)
	w.append(s, 100)
	s.holes = append(s.holes, Hole{From: s.archived, To: s.end(), Wall: s.archivedUntil, Why: "the storage was unreachable"})
	s.archived, s.small, s.pending = s.end(), nil, nil
	w.advance(time.Minute)
	w.archiveOne(s)
}

// mustBeRestorable reports whether a time must be restorable: each shard had a snapshot by then,
// with no hole after it.
func (w *model) mustBeRestorable(wall int64) bool {
	for _, s := range w.shards {
		logs := s.at(wall)
		now := logs[len(logs)-1]
		hole := int64(-1)
		for _, h := range s.holes {
			if h.Wall < wall {
				hole = h.Wall
			}
		}
		if wall > s.archivedUntil || !slices.ContainsFunc(now.snapshots, func(m *Snapshot) bool { return m.WallUntil <= wall && m.WallUntil > hole }) {
			return false
		}
	}
	return true
}

// cut creates a named backup.
func (w *model) cut(t *rapid.T) {
	w.archive(t)
	if !w.mustBeRestorable(w.now.UnixMilli()) {
		return
	}
	w.n++
	c := &Cut{Title: fmt.Sprint("cut", w.n), Wall: w.now.UnixMilli(), Exact: true}
	for i, s := range w.shards {
		c.Lines = append(c.Lines, CutLine{Line: s.id, Position: Position{s.terms, s.end()}, Slots: []string{"0-8000", "8001-16383"}[i]})
	}
	w.put(c)
	if rapid.Bool().Draw(t, "keep") {
		w.put(&Kept{Title: c.Title, Wall: c.Wall})
		w.cuts = append(w.cuts, c)
	}
}

// prune deletes expired objects. Any other action may run between its steps.
func (w *model) prune(t *rapid.T) {
	if w.pruning {
		return
	}
	w.pruning = true
	defer func() { w.pruning = false }()
	between := func() {
		second := func(*rapid.T) { w.pruneOnce(w.b, 0) }
		action := rapid.SampledFrom([]func(*rapid.T){w.write, w.archive, w.merge, w.snapshot, w.failover, second, func(*rapid.T) {}}).Draw(t, "between")
		action(t)
	}
	w.pruneOnce(&steppedBucket{w.b, between}, time.Duration(rapid.IntRange(-1, 1000).Draw(t, "clock"))*time.Hour)
}

// pruneOnce prunes with a skewed clock.
func (w *model) pruneOnce(b bucket.Bucket, ahead time.Duration) {
	ctx := context.Background()
	dryRun, err := Prune(ctx, DryRun(w.b), "", w.keep, w.now.Add(ahead))
	if err != nil {
		w.t.Fatal(err)
	}
	done, err := Prune(ctx, b, "", w.keep, w.now.Add(ahead))
	if err != nil || b == w.b && *done != *dryRun {
		w.t.Fatalf("got %+v, but the dry run reported %+v; %v", done, dryRun, err)
	}
}

// steppedBucket calls a function before each deletion.
type steppedBucket struct {
	bucket.Bucket
	between func()
}

func (b *steppedBucket) Delete(ctx context.Context, names ...string) error {
	for _, name := range names {
		b.between()
		if err := b.Bucket.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// restore starts a restore that reads its objects over the following hours.
func (w *model) restore(t *rapid.T) {
	if r, err := Plan(w.load(), Target{}); err == nil {
		w.plans = append(w.plans, &runningRestore{r, w.now})
	}
}

func (w *model) load() *Listing {
	l, err := Load(context.Background(), w.b)
	if err != nil {
		w.t.Fatal(err)
	}
	if len(l.Problems)+len(l.Unrecognized) > 0 {
		w.t.Fatalf("%v %v", l.Problems, l.Unrecognized)
	}
	return l
}

func (w *model) check(t *rapid.T) {
	l := w.load()
	walls := []int64{w.now.UnixMilli()}
	for _, s := range w.shards {
		walls = append(walls, s.archivedUntil)
		for _, m := range s.snapshots {
			walls = append(walls, m.WallUntil)
		}
		for _, r := range s.records {
			walls = append(walls, r.wall-1, r.wall, r.wall+1)
		}
	}
	view, _ := newView(l, "")
	covered := view.coverage(allSlots())
	if len(covered.Conflicts) > 0 {
		t.Fatalf("unexpected conflicts: %v\n%s", covered.Conflicts, w.dump())
	}
	if i := slices.IndexFunc(covered.Gaps, func(g Gap) bool { return g.Corrupt }); i >= 0 {
		t.Fatalf("unexpected corruption: %+v\n%s", covered.Gaps[i], w.dump())
	}
	for range 5 {
		wall := rapid.SampledFrom(walls).Draw(t, "wall")
		at := time.UnixMilli(wall)
		r, err := Plan(l, Target{Time: at})
		inside := slices.ContainsFunc(covered.Times, func(x Window) bool { return !at.Before(x.From) && !at.After(x.To) })
		if inside != (err == nil) && wall >= l.pruned() {
			t.Fatalf("%d: inside windows %v = %v, but Plan returned %v\n%s", wall, covered.Times, inside, err, w.dump())
		}
		if w.mustBeRestorable(wall) && at.After(w.now.Add(-w.keep)) && err != nil {
			t.Fatalf("failed to restore %d: %v\n%s", wall, err, w.dump())
		}
		if err == nil {
			w.checkPlan(t, r, wall)
		}
	}
	for _, c := range w.cuts {
		r, err := Plan(l, Target{Cut: c.Title})
		if err != nil {
			t.Fatalf("%s: %v", c.Title, err)
		}
		for i := range r.Lines {
			if r.Lines[i].Limit.Offset != c.Lines[i].Offset {
				t.Fatalf("%s: %+v", c.Title, r.Lines[i].Limit)
			}
		}
		w.checkObjects(t, r)
	}
	w.plans = slices.DeleteFunc(w.plans, func(r *runningRestore) bool { return w.now.Sub(r.began) > 40*time.Hour })
	for _, r := range w.plans {
		w.checkObjects(t, r.Restore)
	}
}

// dump describes the state, for failure messages.
func (w *model) dump() string {
	var out strings.Builder
	for _, s := range w.shards {
		fmt.Fprintf(&out, "%.4s %.4v known %d holes %v archived %d\n  %v\n", s.id, s.terms, s.archivedUntil, s.holes, s.archived, s.records)
	}
	_ = w.b.List(context.Background(), "", "", func(o bucket.Object) error {
		if !strings.HasPrefix(o.Name, dataDir) {
			fmt.Fprintln(&out, strings.ReplaceAll(o.Name, "0000000000", ""))
		}
		return nil
	})
	return out.String()
}

// checkPlan compares the result of a plan with the shards' states.
func (w *model) checkPlan(t *rapid.T, r *Restore, wall int64) {
	if len(r.Lines) != 2 || r.Unowned.Len() > 0 {
		t.Fatalf("%+v", r)
	}
	for i := range r.Lines {
		var err error
		for _, log := range w.shards[i].at(wall) {
			if err = log.compare(&r.Lines[i], wall); err == nil {
				break
			}
		}
		if err != nil {
			t.Fatalf("%d, shard %d: %v\n%s", wall, i, err, w.dump())
		}
	}
	w.checkObjects(t, r)
}

// at returns the logs that may have been current at a time. There are several if a failover
// discarded the writes of the last minute.
func (s *shard) at(wall int64) []past {
	now := past{0, false, s.records, s.terms, s.snapshots}
	var cut []past
	for _, p := range slices.Backward(s.past) {
		switch {
		case wall > p.until:
		case !p.cut:
			now, cut = p, nil
		case wall > p.until-maxLostTail:
			cut = append(cut, p)
		}
	}
	return append(cut, now)
}

// compare follows a plan through a log.
func (s past) compare(line *RestoreLine, wall int64) error {
	var want, got uint64
	for _, rec := range s.records {
		if rec.wall <= wall {
			want = rec.end
		}
		if rec.end <= line.Limit.MinOffset || rec.end <= line.Limit.Offset && rec.wall <= line.Limit.Wall {
			got = rec.end
		}
	}
	if got != want {
		return fmt.Errorf("restored up to %d, want %d: %+v", got, want, line.Limit)
	}
	at := line.Snapshot.Start
	for _, p := range line.Log {
		j := slices.IndexFunc(s.terms, func(t log.Term) bool { return t.ID == p.Term })
		if p.From != at || p.From < want && (j < 0 || j+1 < len(s.terms) && min(p.To, want) > s.terms[j+1].Start) {
			return fmt.Errorf("the log continues with %+v at %d, up to %d", p, at, want)
		}
		at = p.To
	}
	if at != max(line.Limit.Offset, line.Snapshot.Start) || line.Snapshot.Until > want {
		return fmt.Errorf("the log ends at %d, the limit is %+v, the snapshot's end %d", at, line.Limit, line.Snapshot.Until)
	}
	return nil
}

// checkObjects checks that every object that a plan reads exists. Its log pieces may have been
// replaced by merged ones.
func (w *model) checkObjects(t *rapid.T, r *Restore) {
	ctx := context.Background()
	for i := range r.Lines {
		line := &r.Lines[i]
		m, err := Get[Snapshot](ctx, w.b, line.Snapshot.Name())
		if err != nil {
			t.Fatalf("failed to read the manifest: %v", err)
		}
		for _, f := range m.Files {
			if _, err := w.b.Get(ctx, f.Key, 0, -1); err != nil {
				t.Fatalf("%s of %s: %v", f.Key, line.Snapshot.Name(), err)
			}
		}
		for j := range line.Log {
			if _, err := w.b.Get(ctx, line.Log[j].Name(), 0, -1); errors.Is(err, bucket.ErrNotFound) {
				chain := OpenLog(ctx, w.b, nil, line.Log[j:])
				err := chain.replan(line.Log[j].From)
				chain.Close()
				if err != nil {
					t.Fatalf("%s is missing, and no piece replaces it", line.Log[j].Name())
				}
			}
		}
	}
	slices.SortFunc(r.Lines, func(a, b RestoreLine) int { return cmp.Compare(a.Line, b.Line) })
}
