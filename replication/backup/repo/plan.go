package repo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Target specifies what to restore.
type Target struct {
	// Cut is the name of a backup. If several backups have that name, the newest is used.
	Cut string
	// Time is the point in time to restore. If both Cut and Time are unset, the newest time that
	// all lines can restore is used.
	Time time.Time
	// Slots selects the slots to restore; nil selects all.
	Slots *slotmap.Set
	// Branch selects histories for lines that have several (see AmbiguousError). It is a
	// comma-separated list with a prefix of the ID of each history's last term.
	Branch string
}

func (w *Target) slots() *slotmap.Set {
	if w.Slots == nil {
		return allSlots()
	}
	return w.Slots
}

// Restore is a restore plan: the objects needed to rebuild the data at one point in time.
type Restore struct {
	Cut   *Cut // nil for a point-in-time restore
	Time  time.Time
	Lines []RestoreLine // sorted by line
	// Unowned holds the requested slots that had no owner.
	Unowned *slotmap.Set
}

// RestoreLine is the plan for one line: a snapshot, and the log from the snapshot's start to the
// limit.
type RestoreLine struct {
	Line string
	// Slots holds the requested slots whose keys are in this line.
	Slots *slotmap.Set
	// Uncertain holds the requested slots that moved to or from this line within a minute of the
	// target time. Because clocks differ, the line that lists such a slot in its Slots may still be
	// importing it or have none of it. This line's copy is then used.
	Uncertain *slotmap.Set
	// Moves is set if any requested slot has changed owners within a minute of the target time.
	Moves *MoveLog
	// Open lists the requested slots whose keys are split between this line and another one, which
	// is also in the plan and has a matching entry. If both have a key, the owner's copy wins.
	Open []OpenSlot
	// ImportsComplete indicates that the line has all keys of the slots in Slots, even of those
	// that it is still importing. The line reported owning them at exactly this log position, and
	// ownership is granted only after all keys have been transferred.
	ImportsComplete bool
	Snapshot        SnapshotRef
	Log             []Part // contiguous from the snapshot's start; see OpenLog
	Limit           Limit
}

// Part is the range of a piece that a restore needs, from From to To.
type Part struct {
	Piece
	From, To uint64
}

// Limit specifies where a restore stops in a line's log. All records before MinOffset are included.
// If MinOffset is less than Offset, the restore stops before the first record after MinOffset whose
// timestamp is later than Wall, or at Offset if there is none.
type Limit struct {
	Offset, MinOffset uint64
	Wall              int64
}

var (
	// ErrNoCut indicates that no backup has the requested name.
	ErrNoCut = errors.New("there is no backup with this name")
	// ErrNotRestorable indicates that the requested time cannot be restored. A NotRestorableError
	// gives the reason.
	ErrNotRestorable = errors.New("this point in time can't be restored")
)

// NotRestorableError explains why a point in time cannot be restored.
type NotRestorableError struct {
	Time time.Time
	Why  string
	Next time.Time // the next restorable time, or zero
}

func (e *NotRestorableError) Error() string {
	text := FormatTime(e.Time) + " can't be restored: " + e.Why
	if !e.Next.IsZero() {
		text += "; the next restorable time is " + FormatTime(e.Next)
	}
	return text
}

func (e *NotRestorableError) Unwrap() error { return ErrNotRestorable }

// Plan determines the objects that restore a target. It uses no clock and performs no I/O. Possible
// errors include ErrNoCut, NotRestorableError and AmbiguousError.
func Plan(l *Listing, want Target) (*Restore, error) {
	v, err := newView(l, want.Branch)
	if err != nil {
		return nil, err
	}
	p := &planner{view: v, want: want}
	p.want.Slots = want.slots()
	if want.Cut != "" {
		cut, err := l.cut(want.Cut)
		if err != nil {
			return nil, err
		}
		return p.planCut(cut)
	}
	return p.planTime()
}

// CheckCut returns an error unless the bucket has a restore plan for a cut that is not stored yet.
func CheckCut(ctx context.Context, b bucket.Bucket, cut *Cut) error {
	if err := cut.prepare(); err != nil {
		return err
	}
	l, err := Load(ctx, b)
	if err != nil {
		return err
	}
	l.Cuts = append(l.Cuts, cut)
	_, err = Plan(l, Target{Cut: cut.Title})
	return err
}

type planner struct {
	*view
	want Target
	out  *Restore
}

// cut returns the newest backup with the given name.
func (l *Listing) cut(title string) (*Cut, error) {
	var cut *Cut
	for _, c := range l.Cuts {
		if c.Title == title && (cut == nil || c.Wall > cut.Wall) {
			cut = c
		}
	}
	if cut == nil {
		return nil, fmt.Errorf("%w: %q", ErrNoCut, title)
	}
	return cut, nil
}

// planCut plans the restore of a named backup.
func (p *planner) planCut(cut *Cut) (*Restore, error) {
	p.out = &Restore{Cut: cut, Time: time.UnixMilli(cut.Wall)}
	p.out.Unowned = p.want.Slots
	owners, open := map[string]*slotmap.Set{}, openSlots{}
	for i := range cut.Lines {
		c := &cut.Lines[i]
		slots, err := ParseSlots(c.Slots)
		if err != nil {
			return nil, fmt.Errorf("backup %s: %w", cut.Title, err)
		}
		owners[c.Line] = slots
		for _, o := range c.Open {
			open.add(c.Line, o)
		}
	}
	for i := range cut.Lines {
		c := &cut.Lines[i]
		slots := owners[c.Line]
		line := RestoreLine{
			Line: c.Line, Slots: slotmap.Intersect(slots, p.want.Slots), Uncertain: &slotmap.Set{}, Open: p.relevantOpenSlots(owners, c.Line, open[c.Line]), ImportsComplete: true,
		}
		p.out.Unowned = slotmap.Without(p.out.Unowned, slots)
		if line.Slots.Len() == 0 && len(line.Open) == 0 {
			continue
		}
		h := p.position(c)
		if !h.fill(&line, Limit{Offset: c.Offset, MinOffset: c.Offset}) {
			why, _ := h.whyUnreachable(Limit{Offset: c.Offset, MinOffset: c.Offset}, slots)
			return nil, &NotRestorableError{Time: p.out.Time, Why: why}
		}
		p.out.Lines = append(p.out.Lines, line)
	}
	return p.done(), nil
}

func (p *planner) done() *Restore {
	slices.SortFunc(p.out.Lines, func(a, b RestoreLine) int { return cmp.Compare(a.Line, b.Line) })
	return p.out
}

// position returns the history up to a cut's position in a line.
func (p *planner) position(c *CutLine) *history {
	x := p.lines[c.Line]
	if x == nil {
		x = &line{id: c.Line, listing: p.Listing}
	}
	h := &history{line: x, terms: x.fullTerms(c.Terms), end: c.Offset}
	h.buildIndex()
	return h
}

// fill selects a snapshot and log pieces that reach limit, and reports whether it found them.
func (h *history) fill(line *RestoreLine, limit Limit) bool {
	s := h.snapshot(limit)
	if s == nil {
		return false
	}
	line.Limit, line.Snapshot, line.Log = limit, s.SnapshotRef, h.chain(s.Start, limit.Offset)
	return true
}

// whyUnreachable explains why limit cannot be reached, and reports whether the cause is corruption.
func (h *history) whyUnreachable(limit Limit, slots *slotmap.Set) (why string, isCorrupt bool) {
	affected := "slots " + FormatSlots(slots)
	if !slices.ContainsFunc(h.snapshots, func(s ListedSnapshot) bool { return s.Until <= min(limit.MinOffset, h.termEnd(s.Term)) }) {
		return "there is no snapshot of " + affected + " before that time", false
	}
	for _, head := range h.heads {
		for _, hole := range slices.Backward(head.Holes) {
			if hole.From < limit.Offset {
				return fmt.Sprintf("a part of the log of %s was not archived: %s", affected, hole.Why), false
			}
		}
	}
	return "a part of the log of " + affected + " is missing", true
}

// planTime plans a point-in-time restore.
func (p *planner) planTime() (*Restore, error) {
	wall := p.want.Time.UnixMilli()
	if p.want.Time.IsZero() {
		if err := p.ambiguity(func(c *Conflict) bool { return slotmap.Intersect(c.Slots, p.want.Slots).Len() > 0 }); err != nil {
			return nil, err
		}
		r := p.coverage(p.want.Slots)
		if len(r.Times) == 0 {
			return nil, fmt.Errorf("%w: %s", ErrNotRestorable, r.Why)
		}
		wall = r.Times[len(r.Times)-1].To.UnixMilli()
	}
	owners, around, open := p.owners(wall), p.ownersAround(wall), p.openAt(wall)
	err := p.ambiguity(func(c *Conflict) bool {
		needed := slotmap.Intersect(slotsOf(around, c.Line), p.want.Slots).Len() > 0 || len(p.relevantOpenSlots(owners, c.Line, open[c.Line])) > 0
		return needed && wall >= c.Since.UnixMilli()
	})
	if err != nil {
		return nil, err
	}
	p.out = &Restore{Time: time.UnixMilli(wall), Unowned: p.want.Slots}
	ids := slices.AppendSeq(slices.Collect(maps.Keys(around)), maps.Keys(open))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		line := RestoreLine{Line: id, Slots: slotmap.Intersect(slotsOf(owners, id), p.want.Slots), Open: p.relevantOpenSlots(owners, id, open[id])}
		line.Uncertain = slotmap.Without(slotmap.Intersect(slotsOf(around, id), p.want.Slots), line.Slots)
		p.out.Unowned = slotmap.Without(p.out.Unowned, line.Slots)
		if line.Slots.Len() == 0 && line.Uncertain.Len() == 0 && len(line.Open) == 0 {
			continue
		}
		if err := p.lineAt(&line, wall); err != nil {
			return nil, err
		}
		p.out.Lines = append(p.out.Lines, line)
	}
	if len(p.out.Lines) == 0 {
		return nil, p.notRestorable(wall, "the slots had no owner")
	}
	p.planMoves(wall)
	return p.out, nil
}

// lineAt plans the restore of one line at a time.
func (p *planner) lineAt(line *RestoreLine, wall int64) error {
	affected := &slotmap.Set{}
	addAll(affected, line.Slots)
	addAll(affected, line.Uncertain)
	x := p.lines[line.Line]
	if x == nil || len(x.leaves) == 0 {
		return p.notRestorable(wall, neverBackedUp(affected))
	}
	h, there := x.historyAt(wall)
	limit, ok := h.at(there)
	switch {
	case !ok:
		return p.notRestorable(wall, h.whyOutOfRange(wall, affected))
	case wall < p.pruned() && h.betweenTerms(limit, there):
		return p.notRestorable(wall, "retention may have deleted the history of slots "+FormatSlots(affected)+" for that time")
	case !h.fill(line, limit):
		why, _ := h.whyUnreachable(limit, affected)
		return p.notRestorable(wall, why)
	}
	return nil
}

// whyOutOfRange explains why a time is outside the history.
func (h *history) whyOutOfRange(wall int64, slots *slotmap.Set) string {
	if wall > h.wall {
		return fmt.Sprintf("the backup of slots %s ends at %s", FormatSlots(slots), FormatTime(time.UnixMilli(h.wall)))
	}
	return fmt.Sprintf("the backup of slots %s begins later", FormatSlots(slots))
}

func neverBackedUp(slots *slotmap.Set) string {
	return fmt.Sprintf("slots %s have never been backed up", FormatSlots(slots))
}

// notRestorable returns a NotRestorableError that includes the next restorable time.
func (p *planner) notRestorable(wall int64, why string) error {
	e := &NotRestorableError{Time: time.UnixMilli(wall), Why: why}
	for _, w := range p.coverage(p.want.Slots).Times {
		if w.From.After(e.Time) {
			e.Next = w.From
			break
		}
	}
	return e
}

// relevantOpenSlots omits open slots that were not requested, and those owned by a third line,
// which are stale markers from before the slot moved elsewhere.
func (p *planner) relevantOpenSlots(owners map[string]*slotmap.Set, line string, open []OpenSlot) []OpenSlot {
	var out []OpenSlot
	for _, o := range open {
		owner := ownerOf(owners, o.Slot)
		if p.want.Slots.Has(o.Slot) && (owner == "" || owner == line || owner == o.Line) {
			out = append(out, o)
		}
	}
	return out
}

// ownerOf returns the line that owns a slot, or "".
func ownerOf(owners map[string]*slotmap.Set, slot uint16) string {
	for line, set := range owners {
		if set.Has(slot) {
			return line
		}
	}
	return ""
}

func slotsOf(sets map[string]*slotmap.Set, line string) *slotmap.Set {
	if s := sets[line]; s != nil {
		return s
	}
	return &slotmap.Set{}
}
