package index

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/keys"
)

// The keys of a slot that is being imported are indexed as they arrive, so that little is left to
// do when the slot becomes visible. An import is not atomic for each key, however. It starts with a
// copy of the slot, in which all meta records precede all sub-keys, and continues with the source's
// later writes, in batches that can end within a transaction. So a key is queued:
//
//   - immediately, if its value is in its meta record;
//   - when its sub-keys add up to the size in its header, if it belongs to the copy; and
//   - otherwise at the end of the import.
//
// An index that has not seen the entire import verifies the slot at its end.

// slotImport is an import that the follower has seen from its start.
type slotImport struct {
	began   engine.Offset
	hasSubs bool // the meta records of the copy are complete
	// partial holds the keys of the copy that lack sub-keys, by id.
	partial map[uint64]*partialKey
	// deferred holds the keys to queue at the end of the import, each as its physical database
	// followed by its name.
	deferred map[string]struct{}
	bytes    int
}

type partialKey struct {
	key     engine.Key
	missing int64 // bytes
}

func (f *follower) importOf(slot uint16) *slotImport {
	if len(f.imports) == 0 {
		return nil
	}
	return f.imports[slot]
}

// resetImport forgets the keys of an import, and the import itself if it has ended.
func (f *follower) resetImport(slot uint16, ended bool) {
	if imp := f.imports[slot]; imp != nil {
		f.importBytes -= imp.bytes
		*imp = slotImport{began: imp.began, hasSubs: true}
		if ended {
			delete(f.imports, slot)
		}
	}
}

// deferImported reports whether an imported key must not be queued yet.
func (f *follower) deferImported(imp *slotImport, c *logrecord.Change) bool {
	var h keys.Header
	if _, err := h.Decode(c.Value); err != nil || h.ID == 0 {
		return false
	}
	covered := false
	f.router.match(c.Name, func(ix *index) { covered = covered || ix.physical == c.DB })
	if !covered {
		return true
	}
	if imp.partial == nil {
		imp.partial, imp.deferred = map[uint64]*partialKey{}, map[string]struct{}{}
	}
	tagged := string([]byte{c.DB}) + string(c.Name)
	if _, known := imp.deferred[tagged]; known {
		return true
	}
	if imp.hasSubs || imp.partial[h.ID] != nil {
		imp.deferred[tagged] = struct{}{}
	} else {
		imp.partial[h.ID] = &partialKey{engine.Key{Slot: c.Slot, DB: c.DB, Name: []byte(tagged[1:])}, int64(h.Bytes)}
	}
	f.accountImport(imp, len(c.Name)+queuedOverhead)
	if f.importBytes > f.m.share(importShare) {
		f.resetImport(c.Slot, true)
	}
	return true
}

func (f *follower) accountImport(imp *slotImport, bytes int) {
	imp.bytes += bytes
	f.importBytes += bytes
}

func (f *follower) importedSub(imp *slotImport, c *logrecord.Change, at engine.Offset) error {
	imp.hasSubs = true
	p := imp.partial[c.ID]
	if p == nil || c.Value == nil {
		return nil
	}
	if p.missing -= int64(keys.SubBytes(c.Sub, c.Value)); p.missing > 0 {
		return nil
	}
	delete(imp.partial, c.ID)
	f.accountImport(imp, -len(p.key.Name)-queuedOverhead)
	return f.enqueue(p.key, at)
}

func (f *follower) endImport(slot uint16, at engine.Offset) error {
	imp := f.imports[slot]
	for _, ix := range f.indexes {
		if imp == nil || ix.since > imp.began {
			f.markStale(ix, oneSlot(slot))
		}
	}
	if imp == nil {
		return nil
	}
	partial, deferred := imp.partial, imp.deferred
	f.resetImport(slot, true)
	for _, p := range partial {
		if err := f.enqueue(p.key, at); err != nil {
			return err
		}
	}
	for tagged := range deferred {
		if err := f.enqueue(engine.Key{Slot: slot, DB: tagged[0], Name: []byte(tagged[1:])}, at); err != nil {
			return err
		}
	}
	return nil
}
