package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/keys"
)

// TableWriter writes slots, in ascending order, into a series of tables for Builder.Assemble.
// Different writers can run concurrently.
type TableWriter struct {
	b      *Builder
	prefix string
	paths  []string
	table  *sstable.Writer // nil between tables

	// unmeasured counts the bytes added since the size of the table was last estimated.
	unmeasured int
}

// NewTableWriter returns a writer whose tables have paths that start with prefix.
func (b *Builder) NewTableWriter(prefix string) *TableWriter {
	return &TableWriter{b: b, prefix: prefix}
}

// AddLibraries copies the function libraries of a store. No slot may follow.
func (w *TableWriter) AddLibraries(from *Store) error {
	if text := from.Libraries(); text != nil {
		return w.set(keys.LibrariesKey, *text)
	}
	return nil
}

func (w *TableWriter) set(key, value []byte) error {
	if w.table == nil {
		path := fmt.Sprintf("%s-%d%s", w.prefix, len(w.paths), storefs.TableSuffix)
		f, err := w.b.o.FS.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		// Dirty pages count against a cgroup's memory limit, so they are written back early.
		f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: 4 << 20})
		w.table = sstable.NewWriter(objstorageprovider.NewFileWritable(f), w.b.tableOptions)
		w.paths = append(w.paths, path)
	}
	if err := w.table.Set(key, value); err != nil {
		return err
	}
	if w.unmeasured += len(key) + len(value); w.unmeasured < 64<<10 {
		return nil
	}
	w.unmeasured = 0
	if w.table.Raw().EstimatedSize() < uint64(w.b.tableBytes) {
		return nil
	}
	return w.closeTable()
}

func (w *TableWriter) closeTable() error {
	table := w.table
	if w.table = nil; table == nil {
		return nil
	}
	return table.Close()
}

// Finish makes the tables durable and returns their paths.
func (w *TableWriter) Finish() (paths []string, err error) {
	if err := w.closeTable(); err != nil {
		return nil, err
	}
	return w.paths, fsutil.SyncDir(w.b.o.FS, w.b.o.FS.PathDir(w.prefix))
}

// Abort releases the writer's resources, and does nothing after Finish. The caller removes the
// files.
func (w *TableWriter) Abort() { _ = w.closeTable() }

// InlineString is a string that fits into its meta record.
type InlineString struct {
	Name, Value []byte
	ExpireAt    int64 // unix milliseconds, or 0
	DB          uint8 // logical
}

func (s *InlineString) header(modified uint32) keys.Header {
	return keys.Header{Type: keys.TypeString, ExpireAt: s.ExpireAt, Modified: modified}
}

// AddSlot writes a slot that consists of strs and of the keys that from has in the slot. No key may
// be in both, and strs must be sorted by keys.Hash of the name, database and name. from may be nil;
// otherwise its expiry must be suspended, and it must have no open transaction.
func (w *TableWriter) AddSlot(slot uint16, strs []InlineString, from *Store) error {
	if from != nil {
		if err := w.b.needFormat(from.Format()); err != nil {
			return err
		}
	}
	src, err := openSlotSource(from, slot)
	if err != nil {
		return err
	}
	return errors.Join(w.addSlot(slot, strs, src), src.close())
}

// addSlot writes the kinds of keys in their stored order.
func (w *TableWriter) addSlot(slot uint16, strs []InlineString, src *slotSource) error {
	if len(strs) == 0 && len(src.dbs) == 0 {
		return nil
	}
	counters := src.counters
	countStrings(&counters, strs)
	if err := w.set(keys.AppendCounters(nil, slot), counters.Append(nil)); err != nil {
		return err
	}
	if err := w.merge(append(src.byDatabase(keys.KindExpiry), stringExpiries(slot, strs))); err != nil {
		return err
	}
	modified := uint32(w.b.o.Now().Unix())
	if err := w.merge(append(src.byDatabase(keys.KindMeta), stringRecords(slot, strs, modified))); err != nil {
		return err
	}
	return w.merge(src.subKeys())
}

// entryStream returns the next entry in key order, or a nil key at the end. An entry is valid until
// the next call.
type entryStream func() (key, value []byte)

// merge writes the entries of a few streams in key order.
func (w *TableWriter) merge(streams []entryStream) error {
	type head struct {
		key, value []byte
		next       entryStream
	}
	var heads []head
	for _, next := range streams {
		if key, value := next(); key != nil {
			heads = append(heads, head{key, value, next})
		}
	}
	for len(heads) > 0 {
		least := 0
		for i := 1; i < len(heads); i++ {
			if bytes.Compare(heads[i].key, heads[least].key) < 0 {
				least = i
			}
		}
		h := &heads[least]
		if err := w.set(h.key, h.value); err != nil {
			return err
		}
		if h.key, h.value = h.next(); h.key == nil {
			heads = slices.Delete(heads, least, least+1)
		}
	}
	return nil
}

func countStrings(c *keys.Counters, strs []InlineString) {
	for i := range strs {
		s := &strs[i]
		at, found := slices.BinarySearchFunc(c.DBs, s.DB, func(d keys.DBCounters, db uint8) int { return cmp.Compare(d.DB, db) })
		if !found {
			c.DBs = slices.Insert(c.DBs, at, keys.DBCounters{DB: s.DB})
		}
		d, h := &c.DBs[at], s.header(0)
		d.Keys++
		d.Bytes += uint64(keys.MetaOverhead + len(s.Name) + h.Len() + len(s.Value))
		if s.ExpireAt != 0 {
			d.Expires++
		}
	}
}

func stringRecords(slot uint16, strs []InlineString, modified uint32) entryStream {
	var key, record []byte
	return func() ([]byte, []byte) {
		if len(strs) == 0 {
			return nil, nil
		}
		s, h := &strs[0], strs[0].header(modified)
		strs = strs[1:]
		key = keys.AppendMeta(key[:0], slot, s.DB, s.Name)
		record = append(h.Append(record[:0]), s.Value...)
		return key, record
	}
}

func stringExpiries(slot uint16, strs []InlineString) entryStream {
	var expiring []*InlineString
	for i := range strs {
		if strs[i].ExpireAt != 0 {
			expiring = append(expiring, &strs[i])
		}
	}
	slices.SortFunc(expiring, func(a, b *InlineString) int {
		if c := cmp.Or(cmp.Compare(a.ExpireAt, b.ExpireAt), cmp.Compare(a.DB, b.DB)); c != 0 {
			return c
		}
		return bytes.Compare(a.Name, b.Name)
	})
	var key []byte
	return func() ([]byte, []byte) {
		if len(expiring) == 0 {
			return nil, nil
		}
		s := expiring[0]
		expiring = expiring[1:]
		key = keys.AppendExpiry(key[:0], slot, s.ExpireAt, keys.ExpireKey, s.DB, s.Name)
		return key, nil
	}
}

// slotSource reads the live keys of a store's slot, with logical database numbers. It skips dead
// ids and flushed databases, which are all that the store's workers can change meanwhile.
type slotSource struct {
	s        *Store
	slot     uint16
	counters keys.Counters
	dbs      []uint8 // physical numbers of the databases that have keys
	logical  dbtable.Inverse
	liveIDs  []uint64 // bitmap, filled while the meta records are read

	iters []*pebble.Iterator
	err   error // ends a stream early, and is returned by close
}

func openSlotSource(s *Store, slot uint16) (*slotSource, error) {
	src := &slotSource{s: s, slot: slot, counters: keys.Counters{NextID: 1}}
	if s == nil || s.SlotCounts(slot).Keys == 0 {
		return src, nil
	}
	if s.drainer.drained.Load() < s.log.End() {
		if err := s.drainer.drain(); err != nil {
			return nil, err
		}
	}
	var stored keys.Counters
	s.counters.Logged(&stored, slot)
	src.logical = s.dbs.Load().Inverse()
	for _, d := range stored.DBs {
		if _, live := src.logical.Of(d.DB); live {
			src.dbs = append(src.dbs, d.DB)
		}
	}
	src.liveIDs = make([]uint64, stored.NextID/64+1)
	_, err := src.counters.Decode(src.logical.Counters(&stored))
	return src, err
}

// byDatabase returns the meta records or expiry entries. Renumbering the databases can change the
// order of their keys, so each has its own stream.
func (src *slotSource) byDatabase(kind keys.Kind) (streams []entryStream) {
	for _, physical := range src.dbs {
		db, _ := src.logical.Of(physical)
		next := src.scan(kind, func(p keys.Parsed) bool { return p.DB == physical })
		var renumbered []byte
		streams = append(streams, func() ([]byte, []byte) {
			key, value := next()
			if key == nil {
				return nil, nil
			}
			if kind == keys.KindMeta {
				src.markLive(value)
			}
			renumbered = append(renumbered[:0], key...)
			keys.SetDB(renumbered, db)
			return renumbered, value
		})
	}
	return streams
}

func (src *slotSource) markLive(record []byte) {
	var h keys.Header
	if _, err := h.Decode(record); err != nil {
		src.err = corruptRecord(src.slot, err)
		return
	}
	src.liveIDs[h.ID/64] |= 1 << (h.ID % 64)
}

// subKeys returns the sub-keys of the meta records that have been read.
func (src *slotSource) subKeys() []entryStream {
	if src.counters.NextID == 1 {
		return nil
	}
	return []entryStream{src.scan(keys.KindSub, func(p keys.Parsed) bool {
		return src.liveIDs[p.ID/64]&(1<<(p.ID%64)) != 0
	})}
}

func (src *slotSource) scan(kind keys.Kind, wanted func(keys.Parsed) bool) entryStream {
	it, err := src.s.db.NewIter(&pebble.IterOptions{
		LowerBound: keys.AppendKind(nil, src.slot, kind),
		UpperBound: keys.AppendKindEnd(nil, src.slot, kind),
	})
	if err != nil {
		src.err = storeerr.Wrap(err)
		return func() ([]byte, []byte) { return nil, nil }
	}
	src.iters = append(src.iters, it)
	started := false
	return func() ([]byte, []byte) {
		var ok bool
		if started {
			ok = it.Next()
		} else {
			ok, started = it.First(), true
		}
		for ; ok; ok = it.Next() {
			if p, _ := keys.Parse(it.Key()); !wanted(p) {
				continue
			}
			value, err := it.ValueAndErr()
			if err != nil {
				src.err = storeerr.Wrap(err)
				break
			}
			return it.Key(), value
		}
		return nil, nil
	}
}

// close returns the first error that has ended a stream.
func (src *slotSource) close() error {
	for _, it := range src.iters {
		src.err = cmp.Or(src.err, storeerr.Wrap(it.Close()))
	}
	return src.err
}
