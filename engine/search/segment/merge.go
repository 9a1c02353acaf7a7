package segment

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// The parts of Build that merge the inverted indexes. A merge has few parts, so a linear search for
// the least one is faster than a heap.

func (b *builder) writeValues() error {
	for field := range b.schema.Fields {
		if err := b.mergeValues(field); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) mergeValues(field int) (err error) {
	type run struct {
		next    valueCursor
		entries []valueEntry
	}
	var runs []*run
	for part, s := range b.sources {
		runs = append(runs, &run{next: s.valueCursor(field, b.remap[part])})
	}
	ended := func(r *run) bool {
		if len(r.entries) == 0 && err == nil {
			r.entries, err = r.next()
		}
		return len(r.entries) == 0
	}
	var block []valueEntry
	var number uint32
	seen := make([]uint64, b.header.docs/64+1)
	b.traits[field] |= singleValued
	for runs = slices.DeleteFunc(runs, ended); len(runs) > 0 && err == nil; {
		least := 0
		for i := 1; i < len(runs); i++ {
			if compareEntries(runs[i].entries[0], runs[least].entries[0]) < 0 {
				least = i
			}
		}
		r := runs[least]
		e := r.entries[0]
		block, r.entries = append(block, e), r.entries[1:]
		if seen[e.doc/64]&(1<<(e.doc%64)) != 0 {
			b.traits[field] &^= singleValued
		}
		seen[e.doc/64] |= 1 << (e.doc % 64)
		if ended(r) {
			runs = slices.Delete(runs, least, least+1)
		}
		if len(block) == blockValues || len(runs) == 0 {
			b.key = binary.BigEndian.AppendUint64(b.newKey(valuesKind, uint32(field)), e.key)
			b.key, b.value = binary.BigEndian.AppendUint32(b.key, number), appendValuesBlock(b.value[:0], block)
			b.out.set(b.key, b.value)
			b.header.stats.Records += uint64(len(block))
			err = cmp.Or(err, b.step(len(block)))
			block, number = block[:0], number+1
		}
	}
	return err
}

func (b *builder) writeTerms() error {
	w := &postingsWriter{id: b.id, chunks: &b.out, positionBlocks: &b.positions}
	for field := range b.schema.Fields {
		if err := b.mergeTerms(field, w); err != nil {
			return err
		}
	}
	b.positions.appendTo(&b.out)
	b.terms.appendTo(&b.out)
	return b.out.err
}

// termRun is a termCursor with its current term.
type termRun struct {
	cursor termCursor
	term   []byte
	ok     bool
}

func (b *builder) mergeTerms(field int, w *postingsWriter) (err error) {
	runs := make([]termRun, 0, len(b.sources))
	defer func() {
		for _, r := range runs {
			err = cmp.Or(err, r.cursor.close())
		}
	}()
	for part, s := range b.sources {
		c, err := s.termCursor(field, b.remap[part])
		if err != nil {
			return err
		}
		term, ok := c.nextTerm()
		runs = append(runs, termRun{c, term, ok})
	}
	var least []*termRun
	docs := make([]uint32, len(runs))
	for {
		if least = leastTerms(least[:0], runs); len(least) == 0 {
			return nil
		}
		if err := b.mergePostings(w, least, docs[:len(least)]); err != nil {
			return err
		}
		if w.count > 0 {
			b.header.stats.Terms++
			b.header.stats.Records += uint64(w.count)
			b.key = append(b.newKey(termKind, uint32(field)), least[0].term...)
			b.terms.set(b.key, w.endTerm())
		}
		for _, r := range least {
			r.term, r.ok = r.cursor.nextTerm()
		}
	}
}

// leastTerms appends the runs that have the least term to the empty slice least.
func leastTerms(least []*termRun, runs []termRun) []*termRun {
	for i := range runs {
		r, order := &runs[i], 0
		if !r.ok {
			continue
		}
		if len(least) > 0 {
			order = bytes.Compare(r.term, least[0].term)
		}
		if order < 0 {
			least = least[:0]
		}
		if order <= 0 {
			least = append(least, r)
		}
	}
	return least
}

// mergePostings adds the postings of the runs' current term to w. docs is scratch space.
func (b *builder) mergePostings(w *postingsWriter, runs []*termRun, docs []uint32) error {
	for i, r := range runs {
		docs[i] = r.cursor.nextDoc()
	}
	for {
		// The index is in the low bits, so that the search has no unpredictable branch.
		least := uint64(Dropped) << 32
		for i, doc := range docs {
			least = min(least, uint64(doc)<<32|uint64(i))
		}
		doc, i := uint32(least>>32), uint32(least)
		if doc == Dropped {
			return b.step(8 * len(runs))
		}
		c := runs[i].cursor
		w.add(doc, c.positions())
		docs[i] = c.nextDoc()
		if err := b.step(1); err != nil {
			return err
		}
	}
}
