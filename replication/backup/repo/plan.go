package repo

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Want is what somebody wants back.
type Want struct {
	// Cut is a backup's name; of several with that name the newest is meant.
	Cut string
	// Time is a moment. If there is no name either, the newest that all lines have is meant.
	Time time.Time
	// Slots are those whose keys are wanted; nil for all.
	Slots *slotmap.Set
	// Branch selects histories where lines have several (see AmbiguousError): a prefix of the ID of
	// each one's last term, separated by commas.
	Branch string
}

func (w *Want) slots() *slotmap.Set {
	if w.Slots == nil {
		return allSlots()
	}
	return w.Slots
}

// Restore is what makes a store of a moment.
type Restore struct {
	Cut   *Cut // nil for a time
	Time  time.Time
	Lines []RestoreLine // ascending by line
	// Unowned are wanted slots that belonged to nobody.
	Unowned *slotmap.Set
}

// RestoreLine is a line's part: its snapshot's files, and the log from the snapshot's start to the
// limit.
type RestoreLine struct {
	Line string
	// Slots are the wanted ones whose keys are here.
	Slots *slotmap.Set
	// Maybe are wanted slots that came here or went away within a minute of the time. Clocks
	// differ: if the line that has them among its Slots is still importing them, or has nothing of
	// them, the copy here counts.
	Maybe *slotmap.Set
	// Open are wanted slots whose keys lie here and on another line, which is in the plan, too, and
	// tells the same. Where both have a key the owner's counts.
	Open []OpenSlot
	// Arrived: what the line is still importing of its Slots is whole. It has told at this very
	// place of its log that they are its own, which nobody grants before all of their keys are
	// there.
	Arrived  bool
	Snapshot SnapshotRef
	Log      []Part // from the snapshot's start on, without a gap; see OpenLog
	Limit    Limit
}

// Part is the part of a piece that is needed: the log from From to To.
type Part struct {
	Piece
	From, To uint64
}

// Limit tells where a line's log ends for a moment: at Offset if Sure is the same, else before the
// first record behind Sure whose clock is later than Wall, and at Offset if there is none.
type Limit struct {
	Offset, Sure uint64
	Wall         int64
}

var (
	// ErrNoCut: there is no backup of this name.
	ErrNoCut = errors.New("there is no backup with this name")
	// ErrNoMoment: the moment can't be restored; a MomentError tells why.
	ErrNoMoment = errors.New("this moment can't be restored")
)

// MomentError tells why a moment can't be restored.
type MomentError struct {
	Time time.Time
	Why  string
	Next time.Time // the next time that can; zero for none
}

func (e *MomentError) Error() string {
	text := FormatTime(e.Time) + " can't be restored: " + e.Why
	if !e.Next.IsZero() {
		text += "; the next time that can is " + FormatTime(e.Next)
	}
	return text
}

func (e *MomentError) Unwrap() error { return ErrNoMoment }

// Plan tells what restores a moment. It needs no clock and reads nothing. Errors: ErrNoCut,
// MomentError, AmbiguousError.
func Plan(l *Listing, want Want) (*Restore, error) {
	v, err := look(l, want.Branch)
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
		return p.place(cut)
	}
	return p.time()
}

type planner struct {
	*view
	want Want
	out  *Restore
}

// cut finds a named backup, the newest with that name.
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

// place plans for a named backup.
func (p *planner) place(cut *Cut) (*Restore, error) {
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
			Line: c.Line, Slots: slotmap.Both(slots, p.want.Slots), Maybe: &slotmap.Set{}, Open: p.between(owners, c.Line, open[c.Line]), Arrived: true,
		}
		p.out.Unowned = slotmap.Without(p.out.Unowned, slots)
		if line.Slots.Len() == 0 && len(line.Open) == 0 {
			continue
		}
		h := p.position(c)
		if !h.fill(&line, Limit{Offset: c.Offset, Sure: c.Offset}) {
			why, _ := h.lack(Limit{Offset: c.Offset, Sure: c.Offset}, slots)
			return nil, &MomentError{Time: p.out.Time, Why: why}
		}
		p.out.Lines = append(p.out.Lines, line)
	}
	return p.done(), nil
}

func (p *planner) done() *Restore {
	slices.SortFunc(p.out.Lines, func(a, b RestoreLine) int { return cmp.Compare(a.Line, b.Line) })
	return p.out
}

// position is the history up to a cut's place in a line.
func (p *planner) position(c *CutLine) *history {
	x := p.lines[c.Line]
	if x == nil {
		x = &line{id: c.Line, listing: p.Listing}
	}
	h := &history{line: x, terms: x.whole(c.Terms), end: c.Offset}
	h.survey()
	return h
}

// fill finds a snapshot and log for the limit.
func (h *history) fill(line *RestoreLine, limit Limit) bool {
	s := h.snapshot(limit)
	if s == nil {
		return false
	}
	line.Limit, line.Snapshot, line.Log = limit, s.SnapshotRef, h.chain(s.Start, limit.Offset)
	return true
}

// lack tells why nothing leads to a moment, and whether that is damage.
func (h *history) lack(limit Limit, slots *slotmap.Set) (why string, damage bool) {
	who := "slots " + FormatSlots(slots)
	if !slices.ContainsFunc(h.snapshots, func(s ListedSnapshot) bool { return s.Until <= min(limit.Sure, h.reach(s.Term)) }) {
		return "there is no snapshot of " + who + " from before", false
	}
	for _, head := range h.heads {
		for _, hole := range slices.Backward(head.Holes) {
			if hole.From < limit.Offset {
				return fmt.Sprintf("a part of the log of %s was not archived: %s", who, hole.Why), false
			}
		}
	}
	return "a part of the log of " + who + " is missing", true
}

// time plans for a moment.
func (p *planner) time() (*Restore, error) {
	wall := p.want.Time.UnixMilli()
	if p.want.Time.IsZero() {
		if err := p.ambiguity(func(c *Conflict) bool { return slotmap.Both(c.Slots, p.want.Slots).Len() > 0 }); err != nil {
			return nil, err
		}
		r := p.reach(p.want.Slots)
		if len(r.Times) == 0 {
			return nil, fmt.Errorf("%w: %s", ErrNoMoment, r.Why)
		}
		wall = r.Times[len(r.Times)-1].To.UnixMilli()
	}
	owners, around, open := p.owners(wall), p.around(wall), p.openAt(wall)
	err := p.ambiguity(func(c *Conflict) bool {
		needed := slotmap.Both(of(around, c.Line), p.want.Slots).Len() > 0 || len(p.between(owners, c.Line, open[c.Line])) > 0
		return needed && wall >= c.Since.UnixMilli()
	})
	if err != nil {
		return nil, err
	}
	p.out = &Restore{Time: time.UnixMilli(wall), Unowned: p.want.Slots}
	ids := slices.AppendSeq(slices.Collect(maps.Keys(around)), maps.Keys(open))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		line := RestoreLine{Line: id, Slots: slotmap.Both(of(owners, id), p.want.Slots), Open: p.between(owners, id, open[id])}
		line.Maybe = slotmap.Without(slotmap.Both(of(around, id), p.want.Slots), line.Slots)
		p.out.Unowned = slotmap.Without(p.out.Unowned, line.Slots)
		if line.Slots.Len() == 0 && line.Maybe.Len() == 0 && len(line.Open) == 0 {
			continue
		}
		if err := p.lineAt(&line, wall); err != nil {
			return nil, err
		}
		p.out.Lines = append(p.out.Lines, line)
	}
	if len(p.out.Lines) == 0 {
		return nil, p.refuse(wall, "the slots belonged to nobody")
	}
	return p.out, nil
}

// lineAt finds what restores a line at a time.
func (p *planner) lineAt(line *RestoreLine, wall int64) error {
	who := &slotmap.Set{}
	addAll(who, line.Slots)
	addAll(who, line.Maybe)
	x := p.lines[line.Line]
	if x == nil || len(x.leaves) == 0 {
		return p.refuse(wall, never(who))
	}
	h, there := x.historyAt(wall)
	limit, ok := h.at(there)
	switch {
	case !ok:
		return p.refuse(wall, h.outside(wall, who))
	case wall < p.pruned() && h.betweenTerms(limit, there):
		return p.refuse(wall, "retention may have deleted the history of slots "+FormatSlots(who)+" for that time")
	case !h.fill(line, limit):
		why, _ := h.lack(limit, who)
		return p.refuse(wall, why)
	}
	return nil
}

// outside tells why a time has no place in the history.
func (h *history) outside(wall int64, slots *slotmap.Set) string {
	if wall > h.wall {
		return fmt.Sprintf("the backup of slots %s ends at %s", FormatSlots(slots), FormatTime(time.UnixMilli(h.wall)))
	}
	return fmt.Sprintf("the backup of slots %s begins later", FormatSlots(slots))
}

func never(slots *slotmap.Set) string {
	return fmt.Sprintf("slots %s have never been backed up", FormatSlots(slots))
}

// refuse tells why a time can't be restored, and the next one that can.
func (p *planner) refuse(wall int64, why string) error {
	e := &MomentError{Time: time.UnixMilli(wall), Why: why}
	for _, w := range p.reach(p.want.Slots).Times {
		if w.From.After(e.Time) {
			e.Next = w.From
			break
		}
	}
	return e
}

// between leaves out open slots that nobody asked for, and those that a third line owns: marks that
// were left behind, when the slot had gone elsewhere.
func (p *planner) between(owners map[string]*slotmap.Set, line string, open []OpenSlot) []OpenSlot {
	var out []OpenSlot
	for _, o := range open {
		owner := ownerOf(owners, o.Slot)
		if p.want.Slots.Has(o.Slot) && (owner == "" || owner == line || owner == o.Line) {
			out = append(out, o)
		}
	}
	return out
}

// ownerOf is the line that has a slot, "" for none.
func ownerOf(owners map[string]*slotmap.Set, slot uint16) string {
	for line, set := range owners {
		if set.Has(slot) {
			return line
		}
	}
	return ""
}

func of(sets map[string]*slotmap.Set, line string) *slotmap.Set {
	if s := sets[line]; s != nil {
		return s
	}
	return &slotmap.Set{}
}
