package load

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/cairndb/cairn/server/wire"
)

// numberGuard keeps a dataset from overwriting keys that contain a record's number. Each load
// starts at 1, so an existing key most likely has a different record of an earlier load. The keys
// are checked during the first pass, before anything is written.
type numberGuard struct {
	l       *Loader
	refusal atomic.Pointer[error] // the first reason found
}

// Overwrites reports whether the dataset may replace existing keys.
func (d *Dataset) Overwrites() bool { return !d.mapper.Numbered() || d.options.Replace }

// newNumberGuard returns nil if no check is needed.
func newNumberGuard(l *Loader, d *Dataset) *numberGuard {
	if d.Overwrites() || !slices.ContainsFunc(l.Primaries(), l.mayHaveKeys) {
		return nil
	}
	return &numberGuard{l: l}
}

// check requests the check of a key, unless it is nil. The result may come from a later call, or
// from wait. A nil guard accepts all keys.
func (g *numberGuard) check(name []byte) error {
	if g == nil || name == nil || len(name) > g.l.maxBulkLen {
		return nil
	}
	key := string(name)
	return cmp.Or(g.err(), g.l.enqueue(sentCommand{args: []string{"EXISTS", key}, slot: slotOf(key), replied: func(v wire.Value, _ string) {
		switch {
		case v.IsError():
			g.refuse(fmt.Errorf("failed to check that the numbered keys are new: %s (--replace skips the check)", printable(v.Text)))
		case v.Text != "0":
			g.refuse(fmt.Errorf("the key %s exists, and #{#} starts at 1 in each load: choose another key prefix, "+
				"or pass --replace to overwrite the keys, for example to repeat an interrupted load", quoted(key)))
		}
	}}))
}

func (g *numberGuard) refuse(err error) { g.refusal.CompareAndSwap(nil, &err) }

func (g *numberGuard) err() error {
	if err := g.refusal.Load(); err != nil {
		return *err
	}
	return nil
}

// wait returns the result of all checks so far.
func (g *numberGuard) wait() error {
	if g == nil {
		return nil
	}
	return cmp.Or(g.l.awaitReplies(), g.err())
}
