package log

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
)

// recoverTerms completes r.terms from the first n segments if the state file was lost. A header
// names only the last term before it. If an earlier one were left out, its records would pass for
// those of its predecessor, and CommonPoint would overlook that two logs have diverged. A history
// may lack its oldest terms, so it starts after any unreadable record that could be a term.
func (r *recovery) recoverTerms(n int) error {
	if len(r.state.terms) > 0 {
		return nil
	}
	var from uint64
	for i := range max(n, 0) {
		f, next := &r.segs[i], &r.segs[i+1]
		last := next.header.term.Start // 0 if the header is corrupt
		if last <= f.start && next.bad == nil && !next.headerless {
			continue
		}
		at := f.start
		skipTo := func(off uint64) {
			if at < min(off, last) {
				from = at + 1
			}
		}
		err := f.salvage(r.fs, f.start, func(rec *Record) {
			skipTo(rec.Start)
			at = rec.End
			r.noteTerm(rec)
		})
		if err != nil && !errors.Is(err, syscall.EIO) {
			return fmt.Errorf("log: reading %s: %w", f.name, err)
		}
		skipTo(next.start)
	}
	r.terms = slices.DeleteFunc(r.terms, func(t Term) bool { return t.Start < from })
	return nil
}
