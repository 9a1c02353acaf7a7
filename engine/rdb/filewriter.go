package rdb

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// FileStats describes a file that WriteFile has written.
type FileStats struct {
	Version int
	Keys    int64
	Bytes   int64
	// Omitted is the number of keys that the format cannot hold; see types.RDBCodec.CairnOnly.
	Omitted int64
	// OmittedNames lists the first few omitted keys, quoted and separated by commas.
	OmittedNames string
}

// maxOmittedNames is the number of keys that FileStats.OmittedNames lists.
const maxOmittedNames = 100

func (w *FileStats) omit(name []byte) {
	switch w.Omitted++; {
	case w.Omitted == 1:
		w.OmittedNames = fmt.Sprintf("%.100q", name)
	case w.Omitted <= maxOmittedNames:
		w.OmittedNames += fmt.Sprintf(", %.100q", name)
	case w.Omitted == maxOmittedNames+1:
		w.OmittedNames += ", …"
	}
}

// Format selects the server that a file is written for. Redis and Valkey read the same files
// unless fields or members have expiry times, which the two encode incompatibly.
type Format string

const (
	// FormatRedis is the oldest version of Redis's format that can hold the keys.
	FormatRedis Format = "redis"
	// FormatValkey is the oldest version of Valkey's format that can hold the keys.
	FormatValkey Format = "valkey"
	// FormatNewest is for Cairn itself: it avoids an extra pass over the keys, and keeps the active
	// times of stream consumers.
	FormatNewest Format = "newest"
)

// fileBatch is the number of keys scanned at a time.
const fileBatch = 256

// fileWriter writes an RDB file.
type fileWriter struct {
	ctx context.Context
	out io.Writer
	s   *engine.Store
	txn *engine.Txn
	w   writer
	sum uint64 // checksum of the bytes written
	FileStats

	format Format
	only   [][]byte     // names of the keys to write, or nil for all
	names  []byte       // concatenated names of the current batch
	batch  []engine.Key // keys of the current batch
	slots  []uint16
}

// Since returns the oldest Redis version that can load the file.
func (w *FileStats) Since() string {
	switch {
	case w.Version > fieldExpiryVersion:
		return "8.12"
	case w.Version > Version:
		return "7.4"
	}
	return "7.0"
}

// Readers returns the names of the oldest servers that can load the file.
func (w *FileStats) Readers() string {
	switch {
	case w.Version > valkeyFirst:
		return "Valkey 10"
	case w.Version == valkeyFirst:
		return "Valkey 9.0"
	case w.Version > Version:
		return "Redis " + w.Since()
	}
	return "Redis 7.0, Valkey 7.2"
}

// WriteFile is WriteFileAs with FormatRedis.
func WriteFile(ctx context.Context, out io.Writer, s *engine.Store) (FileStats, error) {
	return WriteFileAs(ctx, out, s, FormatRedis)
}

// WriteFileAs writes all keys of a store as an RDB file. The store must not be modified during the
// call (see Snapshot), and out should be buffered. Large values are streamed, not held in memory.
func WriteFileAs(ctx context.Context, out io.Writer, s *engine.Store, format Format) (FileStats, error) {
	f := &fileWriter{ctx: ctx, out: out, s: s, txn: s.NewTxn(), format: format}
	f.w.file = f
	err := f.run()
	f.txn.Discard()
	return f.FileStats, err
}

// WriteKeys writes an RDB file with only the named keys, skipping those that do not exist. It reads
// no other keys.
func WriteKeys(ctx context.Context, out io.Writer, s *engine.Store, names [][]byte) (FileStats, error) {
	f := &fileWriter{ctx: ctx, out: out, s: s, txn: s.NewTxn(), format: FormatNewest, only: append([][]byte{}, names...)}
	f.w.file = f
	err := f.run()
	f.txn.Discard()
	return f.FileStats, err
}

func (f *fileWriter) run() error {
	var err error
	if f.Version, err = f.versionOfAll(); err != nil {
		return err
	}
	f.w.version = uint16(f.Version)
	if isValkey(f.Version) {
		f.w.raw(fmt.Appendf(nil, "VALKEY%03d", f.Version))
	} else {
		f.w.raw(fmt.Appendf(nil, "REDIS%04d", f.Version))
	}
	f.aux("redis-bits", "64")
	f.aux("ctime", fmt.Sprint(time.Now().Unix()))
	if libraries := f.s.Libraries(); libraries != nil && f.only == nil {
		f.w.raw(*libraries)
	}
	for db := range f.s.Databases() {
		if err := f.database(db); err != nil {
			return err
		}
	}
	f.w.raw([]byte{opEnd})
	if err := f.w.spill(); err != nil {
		return err
	}
	f.w.littleEndian(f.sum)
	return f.w.spill()
}

func (f *fileWriter) aux(name, value string) {
	f.w.raw([]byte{opAux})
	f.w.string([]byte(name))
	f.w.string([]byte(value))
}

// Write writes part of the file and updates the checksum.
func (f *fileWriter) Write(p []byte) (int, error) {
	if err := context.Cause(f.ctx); err != nil {
		return 0, err
	}
	f.sum = addChecksum(f.sum, p)
	n, err := f.out.Write(p)
	f.Bytes += int64(n)
	return n, err
}

// versionOfAll returns the version for the file's header: that of the newest encoding that any
// value needs.
func (f *fileWriter) versionOfAll() (version int, err error) {
	if f.format == FormatNewest {
		return redisVersion, nil
	}
	version = Version
	for logical := range f.s.Databases() {
		for cursor, first := uint64(0), true; (first || cursor != 0) && version < redisVersion; first = false {
			cursor, err = f.s.Scan(nil, f.s.DB(logical), cursor, fileBatch, -1, func(_ []byte, r engine.Record) {
				version = max(version, versionOf(r))
			})
			if err = cmp.Or(err, context.Cause(f.ctx)); err != nil {
				return 0, err
			}
		}
	}
	switch {
	case f.format != FormatValkey || version == Version:
		return version, nil
	case version == fieldExpiryVersion:
		return valkeyFirst, nil
	}
	return valkeyVersion, nil
}

// versionOf returns the RDB version that a value's encoding requires.
func versionOf(r engine.Record) int {
	switch {
	case !isCore(r.Type):
		if c := fieldCodec(r.Type); c.Kind != 0 {
			return c.Version
		}
		return Version
	case r.FieldExpireAt == 0:
		return Version
	case r.Type == keys.TypeSet:
		return redisVersion
	}
	return fieldExpiryVersion
}

// database writes the keys of a database, unless it is empty.
func (f *fileWriter) database(logical int) error {
	db := f.s.DB(logical)
	n := f.s.DBCounts(db)
	if n.Keys == 0 {
		return nil
	}
	f.w.raw([]byte{opSelectDB})
	f.w.length(uint64(logical))
	f.w.raw([]byte{opResizeDB})
	f.w.length(uint64(n.Keys))
	f.w.length(uint64(n.Expires))
	if f.only != nil {
		return f.selected(db)
	}
	for cursor := uint64(0); ; {
		f.names, f.batch, f.slots = f.names[:0], f.batch[:0], f.slots[:0]
		next, err := f.s.Scan(nil, db, cursor, fileBatch, -1, func(name []byte, _ engine.Record) {
			at := len(f.names)
			f.names = append(f.names, name...)
			slot := keys.Slot(name)
			f.slots = append(f.slots, slot)
			f.batch = append(f.batch, engine.Key{Slot: slot, DB: db, Name: f.names[at:len(f.names):len(f.names)]})
		})
		if err == nil {
			err = f.values()
		}
		if err != nil || next == 0 {
			return err
		}
		cursor = next
	}
}

// selected writes the keys in f.only that exist in a database.
func (f *fileWriter) selected(db uint8) error {
	for _, name := range f.only {
		slot := keys.Slot(name)
		f.slots, f.batch = append(f.slots[:0], slot), append(f.batch[:0], engine.Key{Slot: slot, DB: db, Name: name})
		if err := f.values(); err != nil {
			return err
		}
	}
	return nil
}

// values writes the keys of the current batch.
func (f *fileWriter) values() error {
	f.txn.Lock(f.slots, false)
	defer f.txn.Discard()
	for _, k := range f.batch {
		rec, found, err := f.txn.Get(k)
		if err != nil {
			return err
		}
		if !found { // expired since the scan
			continue
		}
		if f.format != FormatNewest && !isCore(rec.Type) && fieldCodec(rec.Type).CairnOnly {
			f.omit(k.Name)
			continue
		}
		f.w.name, f.w.expireAt = k.Name, rec.ExpireAt
		err = f.w.value(f.txn, k, rec)
		if f.w.fits(0); err == nil {
			err = f.w.err
		}
		if err != nil {
			return fmt.Errorf("rdb: key %.100q: %w", k.Name, err)
		}
		f.Keys++
	}
	return nil
}
