package offline

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/tablebuild"
	"github.com/cairndb/cairn/engine/keys"
)

// RangeCopy is a copy of a range of slots, in tables that are synced and verified.
type RangeCopy struct {
	span  pebble.KeyRange
	paths []string
}

// spanOf returns the keys of a range of slots. The slot keys.Slots stands for all other keys.
func spanOf(first, last uint16) pebble.KeyRange {
	span := pebble.KeyRange{Start: keys.AppendSlot(nil, int(first)), End: keys.AppendSlot(nil, int(last)+1)}
	if last == keys.Slots {
		span.End = []byte{0xff, 0xff}
	}
	return span
}

// StageRange writes the output of CopySlots into tables for db, in the staging directory of dir.
func StageRange(ctx context.Context, dir datadir.Dir, db *lsm.DB, first, last uint16, in io.Reader) (c RangeCopy, err error) {
	staging := dir.Join(datadir.NewStoreDir)
	if err := dir.FS.MkdirAll(staging, 0o755); err != nil {
		return c, err
	}
	o := tablebuild.Options{FS: dir.FS}
	o.Table, o.TableBytes = db.LastLevel()
	w := tablebuild.NewWriter(dir.FS.PathJoin(staging, fmt.Sprint("slots-", first)), o)
	defer w.Abort()
	c.span = spanOf(first, last)
	for err == nil {
		err = c.addBatch(w, in)
	}
	if !errors.Is(err, io.EOF) {
		return c, err
	}
	c.paths, err = w.Finish()
	for i := 0; i < len(c.paths) && err == nil; i++ {
		err = lsm.VerifyFile(ctx, dir.FS, c.paths[i])
	}
	return c, err
}

func (c *RangeCopy) addBatch(w *tablebuild.Writer, in io.Reader) error {
	repr, err := slotbatch.ReadVerbatim(in, func(key []byte) bool {
		_, parses := keys.Parse(key)
		return (parses || logrecord.IsStoreWideKey(key)) && bytes.Compare(key, c.span.Start) >= 0 && bytes.Compare(key, c.span.End) < 0
	})
	for reader := batchrepr.Read(repr); len(reader) > 0 && err == nil; {
		_, key, value, _, _ := reader.Next() // ReadVerbatim has decoded it
		err = w.Set(key, value)
	}
	return err
}

// Patch replaces ranges of slots with copies that were made between the offsets from and until of
// the store's own history. It first moves the applied offset back to from, so the next Open yields
// the state at the end of the log (see slotrepair.go). That holds with any subset of the copies, so
// a crash leaves nothing to complete.
func (s *Store) Patch(copies []RangeCopy, from, until uint64) (err error) {
	if err := s.checkReplays(from, until); err != nil {
		return fmt.Errorf("%w: %w", ErrNoRepair, err)
	}
	db, err := s.OpenLSM(false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	applied, err := db.AppliedOffset(false)
	reach, errReach := db.Reach(applied)
	if err := errors.Join(err, errReach); err != nil {
		return err
	}
	// The indexes may lack the keys that were unreadable.
	err = errors.Join(setOffsets(db, min(applied, from), max(reach, until)), s.Dir.RemoveSearch())
	for i := 0; i < len(copies) && err == nil; i++ {
		if err = db.Replace(context.Background(), copies[i].span, copies[i].paths); err == nil {
			err = stale.Forget(db, copies[i].has)
		}
	}
	return err
}

func (c *RangeCopy) has(slot uint16) bool {
	key := keys.AppendSlot(nil, int(slot))
	return bytes.Compare(c.span.Start, key) <= 0 && bytes.Compare(key, c.span.End) < 0
}

// checkReplays returns an error unless the log is readable from an offset, and reaches until.
func (s *Store) checkReplays(from, until uint64) error {
	log, err := s.openOwnLog()
	if err != nil {
		return err
	}
	defer log.Close()
	if log.End() < until {
		return fmt.Errorf("the log ends at %d, but the copies reach %d", log.End(), until)
	}
	cur, err := log.Read(from)
	if err != nil {
		return err
	}
	return errors.Join(readRecords(cur), cur.Close())
}

// setOffsets durably sets the applied offset and the reach, and deletes the shutdown summary.
func setOffsets(db *lsm.DB, applied, reach uint64) error {
	b := db.NewBatch()
	defer func() { _ = b.Close() }()
	value := binary.BigEndian.AppendUint64(nil, reach)
	err := errors.Join(b.Set(keys.ReachedDirectKey, value, nil), b.Set(keys.ReachedDrainKey, value, nil), b.Delete(keys.SummaryKey, nil))
	if err != nil {
		return storeerr.Wrap(err)
	}
	if err := db.ApplyAt(b, keys.AppliedKey, applied); err != nil {
		return err
	}
	return db.FlushAndSettle()
}
