package repo

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Storage may limit the versions of an object, so the head of a term moves through a sequence of
// objects. Readers need only two of them: the last, and number 0, which is the only one that
// earlier releases read and write.

const sequenceDigits = 10

// HeadRef holds the fields that are encoded in the name of a head.
type HeadRef struct {
	Line, Term string
	Sequence   uint64
}

// Name returns the head's object name. The names of a term sort by Sequence.
func (r HeadRef) Name() string {
	name := HeadDir(r.Line) + r.Term
	if r.Sequence > 0 {
		name += "." + digits(r.Sequence, sequenceDigits)
	}
	return name
}

// ParseHead is the inverse of HeadRef.Name.
func ParseHead(name string) (r HeadRef, err error) {
	p := newParser(name, headDir)
	if r.Line = p.id("/"); len(p.rest) <= idDigits {
		r.Term = p.id("")
		return r, p.err()
	}
	r.Term, r.Sequence = p.id("."), p.fixed(sequenceDigits, 64, "")
	p.bad = p.bad || r.Sequence == 0
	return r, p.err()
}

// Ref returns the fields that are encoded in the head's name.
func (h *Head) Ref() HeadRef { return HeadRef{h.Line, h.Terms.Last(), h.Sequence} }

// Name returns the head's object name.
func (h *Head) Name() string { return h.Ref().Name() }

// First returns the first object of the same term.
func (r HeadRef) First() HeadRef { return HeadRef{Line: r.Line, Term: r.Term} }

// currentHead chooses between the first and the last object of a term. The first is further if a
// primary of an earlier release has finished archiving the term.
func currentHead(first, last *Head) *Head {
	if first.Offset > last.Offset {
		return first
	}
	return last
}

// GetHead returns the head of a term, given its last object.
func GetHead(ctx context.Context, b bucket.Bucket, last HeadRef) (*Head, error) {
	head, err := Get[Head](ctx, b, last.Name())
	if err != nil || last.Sequence == 0 {
		return head, err
	}
	first, err := Get[Head](ctx, b, last.First().Name())
	switch {
	case isLost(err), errors.Is(err, bucket.ErrArchived):
		return head, nil
	case err != nil:
		return nil, err
	}
	return currentHead(first, head), nil
}

// skipSupersededHeads excludes the heads between the first and the last of each term from reading.
func (l *loader) skipSupersededHeads() {
	last := map[HeadRef]uint64{}
	for _, name := range l.metadata {
		if r, err := ParseHead(name); err == nil {
			last[r.First()] = r.Sequence
		}
	}
	needed := l.metadata[:0]
	for _, name := range l.metadata {
		if r, err := ParseHead(name); err == nil && r.Sequence > 0 && r.Sequence < last[r.First()] {
			l.superseded = append(l.superseded, name)
		} else {
			needed = append(needed, name)
		}
	}
	l.metadata = needed
}

// addHead retains one head per term. It must be called in the order of the names.
func (l *loader) addHead(h *Head) {
	if n := len(l.Heads); n > 0 && l.Heads[n-1].Ref() == h.Ref().First() {
		l.Heads[n-1] = currentHead(l.Heads[n-1], h)
		return
	}
	l.Heads = append(l.Heads, h)
}

// supersededHeads returns the unneeded heads that were last written before the given time.
func (l *Listing) supersededHeads(before time.Time) (names []string) {
	for _, name := range l.superseded {
		if l.Times[name].Before(before) {
			names = append(names, name)
		}
	}
	return names
}
