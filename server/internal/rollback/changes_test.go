package rollback

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// changed follows the log to its end.
func (f *fixture) changed(since Position, names string) (changed []string, err error) {
	all := bytes.Fields([]byte(names))
	for c := (Changes{Next: since, More: true}); c.More && err == nil; {
		c, err = ChangedSince(f.Context(), f.store, c.Next, 0, all)
		for _, i := range c.Keys {
			changed = append(changed, string(all[i]))
		}
	}
	slices.Sort(changed)
	return slices.Compact(changed), err
}

func TestChangedSince(t *testing.T) {
	t.Parallel()
	putSub := func(f *fixture) {
		f.update("spread", func(t *engine.Txn, k engine.Key) error {
			rec, _, err := t.Get(k)
			return errors.Join(err, t.PutSub(k.Slot, rec.ID, []byte("sub"), []byte("new")))
		})
	}
	for _, c := range []struct {
		name, want string
		change     func(*fixture)
	}{
		{"nothing", "", func(f *fixture) { f.set("{common}other", 1) }},
		{"write", "missing", func(f *fixture) { f.set("missing", 1) }},
		{"deletion", "common", func(f *fixture) { f.del("common") }},
		{"write and deletion", "missing", func(f *fixture) { f.set("missing", 1); f.del("missing") }},
		{"sub-key", "spread", putSub},
		{"after much log", "common", func(f *fixture) {
			for range maxChangesBytes>>20 + 1 {
				f.set("filler", 1<<20)
			}
			f.set("common", 2)
		}},
		{"slot move", "missing", func(f *fixture) {
			slots := []uint16{keys.Slot([]byte("missing"))}
			_, err := f.store.BeginImport(slots)
			f.must(err)
			_, err = f.store.EndImport(slots)
			f.must(err)
		}},
		{"flush", "common missing spread", func(f *fixture) {
			f.update("", func(t *engine.Txn, _ engine.Key) error { return t.FlushAll() })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			f.must(f.store.Log().BeginTerm(strings.Repeat("a", 40)))
			f.update("spread", func(t *engine.Txn, k engine.Key) error {
				id, err := t.NewID(k.Slot)
				return errors.Join(err, t.Put(k, keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: id}, nil))
			})
			fork := positionIn(f.store.Log().Terms(), f.store.End())
			f.must(f.store.Log().BeginTerm(strings.Repeat("b", 40)))
			c.change(f)
			if got, err := f.changed(fork, "common missing spread"); err != nil || strings.Join(got, " ") != c.want {
				t.Errorf("got %q and %v, want %q", got, err, c.want)
			}
		})
	}
}

func TestChangedSinceNeedsTheHistory(t *testing.T) {
	f := newFixture(t)
	log := f.store.Log()
	f.must(log.BeginTerm(strings.Repeat("a", 40)))
	fork := positionIn(log.Terms(), log.End())
	f.must(log.BeginTerm(strings.Repeat("b", 40)))
	f.set("new", 1)
	for since, want := range map[Position]string{{}: "common new", {log.End(), fork.Term}: "new"} {
		if got, err := f.changed(since, "common missing new"); err != nil || strings.Join(got, " ") != want {
			t.Errorf("since %v: got %q and %v, want %q", since, got, err, want)
		}
	}
	if _, err := f.changed(Position{fork.Offset, strings.Repeat("c", termPrefix)}, "new"); !errors.Is(err, errOtherHistory) {
		t.Errorf("got %v, want %v", err, errOtherHistory)
	}
	for range 3 {
		f.set("filler", 1<<20)
	}
	f.must(log.Drop(log.End()))
	if _, err := f.changed(fork, "new"); !errors.Is(err, errLogTooShort) {
		t.Errorf("got %v, want %v", err, errLogTooShort)
	}
}
