package segment

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/search/schema"
)

// Commit is a set of changes to a DB.
type Commit struct {
	// Add lists new segments, whose IDs must not be in use.
	Add []*Built
	// Dead replaces the dead documents of these segments. Nil is an empty bitmap.
	Dead map[uint64]*roaring.Bitmap
	// Manifest replaces the manifest, unless it is nil.
	Manifest []byte
}

// commitsPerCompaction bounds the number of tables that hold old manifests and bitmaps. Each
// is a level that every read has to open, and Pebble's iterators get much slower beyond ten levels.
const commitsPerCompaction = 8

// Commit applies c atomically and durably. If it fails, nothing has changed unless Failed returns
// an error, and the caller may retry with the same segments or discard them.
func (db *DB) Commit(c Commit) error {
	if err := db.enterToWrite(); err != nil {
		return err
	}
	defer db.leave()
	db.mu.Lock()
	defer db.mu.Unlock()
	dead := map[uint64]*roaring.Bitmap{}
	for id := range db.removed {
		dead[id] = nil
	}
	var paths []string
	for _, b := range c.Add {
		if err := db.checkNew(b); err != nil {
			return err
		}
		paths = append(paths, b.paths...)
		dead[b.ID] = nil // a former segment with this ID may have left a bitmap
	}
	maps.Copy(dead, c.Dead)
	w := &tableWriter{db: db}
	defer w.discard()
	if err := writeState(w, dead, c.Manifest); err != nil {
		return err
	}
	if paths = append(paths, w.paths...); len(paths) == 0 {
		return nil
	}
	if err := db.result(db.pebble.Ingest(context.Background(), paths)); err != nil {
		return err
	}
	w.paths = nil // Pebble has moved the tables
	for _, b := range c.Add {
		b.paths = nil
	}
	clear(db.removed)
	db.compactState()
	return nil
}

func (db *DB) checkNew(b *Built) error {
	if len(b.paths) == 0 {
		return fmt.Errorf("search: segment %d was already committed or discarded", b.ID)
	}
	start, end := segmentSpan(b.ID)
	var exists error
	err := db.scan(start, end, func(_, _ []byte) bool {
		exists = fmt.Errorf("search: segment %d already exists", b.ID)
		return false
	})
	return cmp.Or(err, exists)
}

// writeState writes the bitmaps and the manifest.
func writeState(w *tableWriter, dead map[uint64]*roaring.Bitmap, manifest []byte) error {
	for _, id := range slices.Sorted(maps.Keys(dead)) {
		if b := dead[id]; b == nil || b.IsEmpty() {
			w.delete(deadKey(id))
		} else {
			w.setBitmap(deadKey(id), b.Clone())
		}
	}
	if manifest != nil {
		w.set(manifestKey, append(appendVersions(nil), manifest...))
	}
	return w.finish()
}

// compactState merges the tables of writeState from time to time. The first commit after startup
// always compacts, because the commit count is not persisted.
func (db *DB) compactState() {
	if db.commits++; db.commits%commitsPerCompaction != 1 {
		return
	}
	if err := db.pebble.Compact(context.Background(), []byte{deadPrefix}, []byte{manifestPrefix, 0}, false); err != nil {
		db.o.Logger.Warn("search: failed to compact old manifests; retrying later", "err", err)
	}
}

func appendVersions(b []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, LayoutVersion), schema.AnalysisVersion)
}

func (d *decoder) versions() error {
	layout, analysis := d.Uvarint(), d.Uvarint()
	switch {
	case d.Failed():
		return corrupt("version")
	case layout < 1 || layout > LayoutVersion || analysis != schema.AnalysisVersion:
		return fmt.Errorf("%w: layout %d, analysis %d", ErrLayout, layout, analysis)
	}
	return nil
}

// Manifest returns the last manifest that was committed, or nil.
func (db *DB) Manifest() (manifest []byte, err error) {
	_, err = db.get(manifestKey, func(value []byte) error {
		d := newDecoder(value)
		if err := d.versions(); err != nil {
			return err
		}
		manifest = slices.Clone(d.Peek())
		return nil
	})
	return manifest, err
}

// Dead returns the last bitmap of dead documents that was committed for a segment, or an empty one.
func (db *DB) Dead(id uint64) (*roaring.Bitmap, error) {
	return db.bitmap(deadKey(id), math.MaxUint32)
}

// bitmap reads the bitmap stored under a key. It returns an empty bitmap if the key is absent.
func (db *DB) bitmap(key []byte, limit uint32) (*roaring.Bitmap, error) {
	b := roaring.New()
	_, err := db.get(key, func(value []byte) (err error) {
		b, err = decodeBitmap(value, limit)
		return err
	})
	return b, err
}

// Remove deletes a segment, which must have no readers. It writes no table, so that it can free
// space on a disk that is nearly full. The segment's bitmap is deleted by the next commit.
func (db *DB) Remove(id uint64) error {
	if err := db.enterToWrite(); err != nil {
		return err
	}
	defer db.leave()
	db.mu.Lock()
	defer db.mu.Unlock()
	start, end := segmentSpan(id)
	if err := db.result(db.pebble.Excise(context.Background(), pebble.KeyRange{Start: start, End: end})); err != nil {
		return err
	}
	db.removed[id] = true
	return nil
}

// RemoveOthers removes the segments for which keep returns false, such as those that a crash has
// left behind. It reads no segment, so it also removes corrupt ones.
func (db *DB) RemoveOthers(keep func(id uint64) bool) error {
	if err := db.enterToWrite(); err != nil {
		return err
	}
	defer db.leave()
	levels, err := db.pebble.SSTables()
	if err != nil {
		return storeerr.Wrap(err)
	}
	ids := map[uint64]bool{}
	note := func(key []byte) {
		if len(key) >= 9 {
			ids[binary.BigEndian.Uint64(key[1:])] = true
		}
	}
	for _, table := range slices.Concat(levels...) {
		if key := table.Smallest.UserKey; len(key) > 0 && key[0] == segmentPrefix {
			note(key)
		}
	}
	err = db.scan([]byte{deadPrefix}, []byte{deadPrefix + 1}, func(key, _ []byte) bool {
		note(key)
		return true
	})
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		if err == nil && !keep(id) {
			err = db.Remove(id)
		}
	}
	return err
}
