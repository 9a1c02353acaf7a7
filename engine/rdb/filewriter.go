package rdb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// FileStats describes a file that WriteFile has written.
type FileStats struct {
	Format  Format
	Version int
	Keys    int64
	Bytes   int64
	// Omitted is the number of keys that the format cannot hold completely.
	Omitted int64
	// OmittedNames lists the first few of them, quoted and separated by commas.
	OmittedNames string
}

// ErrOmits means that a format cannot hold all of a store, and that nothing has been written.
// FileStats.Omissions has the details.
var ErrOmits = errors.New("rdb: the format cannot hold all keys")

// Omissions describes what the format cannot hold.
func (w *FileStats) Omissions() string {
	return fmt.Sprintf("a file for Redis or Valkey cannot hold vector sets or the idempotency IDs of streams (%d of the keys: %s)", w.Omitted, w.OmittedNames)
}

// maxOmittedNames is the number of keys that FileStats.OmittedNames lists.
const maxOmittedNames = 10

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
	// FormatCairn is for Cairn itself. It holds every value, and needs no extra pass over the keys.
	FormatCairn Format = "cairn"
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

	partial bool         // omit what the format cannot hold
	only    [][]byte     // names of the keys to write, or nil for all
	names   []byte       // concatenated names of the current batch
	batch   []engine.Key // keys of the current batch
	slots   []uint16
}

// Since returns the oldest Redis version that can load the file.
func (w *FileStats) Since() string {
	switch {
	case w.Version == redisVersion:
		return "8.12"
	case w.Version > idempotencyVersion:
		return "8.8"
	case w.Version == idempotencyVersion:
		return "8.6"
	case w.Version > Version:
		return "7.4"
	}
	return "7.0"
}

// Readers returns the names of the oldest servers that can load the file.
func (w *FileStats) Readers() string {
	switch {
	case w.Format == FormatCairn:
		return "This release of Cairn"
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

// WriteFileAs writes all of a store as an RDB file, or returns ErrOmits. The store must not be
// modified during the call (see Snapshot), and out should be buffered. Large values are streamed,
// not held in memory.
func WriteFileAs(ctx context.Context, out io.Writer, s *engine.Store, format Format) (FileStats, error) {
	return writeFile(&fileWriter{ctx: ctx, out: out, s: s, Format: format})
}

// WritePartialFile is like WriteFileAs, but omits what the format cannot hold.
func WritePartialFile(ctx context.Context, out io.Writer, s *engine.Store, format Format) (FileStats, error) {
	return writeFile(&fileWriter{ctx: ctx, out: out, s: s, Format: format, partial: true})
}

// WriteKeys writes an RDB file with only the named keys, skipping those that do not exist. It reads
// no other keys.
func WriteKeys(ctx context.Context, out io.Writer, s *engine.Store, names [][]byte) (FileStats, error) {
	return writeFile(&fileWriter{ctx: ctx, out: out, s: s, Format: FormatCairn, only: append([][]byte{}, names...)})
}

func writeFile(f *fileWriter) (FileStats, error) {
	f.txn = f.s.NewTxn()
	defer f.txn.Discard()
	err := f.run()
	return f.FileStats, err
}

func (f *fileWriter) run() (err error) {
	if f.Version, err = f.versionOfAll(); err != nil {
		return err
	}
	if f.Omitted > 0 && !f.partial {
		return ErrOmits
	}
	f.w.file, f.w.version = f, uint16(f.Version)
	f.w.foreign, f.w.valkey = f.Format != FormatCairn, f.Format == FormatValkey
	if isValkey(f.Version) {
		f.w.raw(fmt.Appendf(nil, "VALKEY%03d", f.Version))
	} else {
		f.w.raw(fmt.Appendf(nil, "REDIS%04d", f.Version))
	}
	f.aux("redis-bits", "64")
	f.aux("ctime", fmt.Sprint(time.Now().Unix()))
	if f.only == nil {
		if err := f.definitions(); err != nil {
			return err
		}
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

// definitions writes the data that belongs to no key.
func (f *fileWriter) definitions() error {
	catalog, err := encodeCatalog(f.s)
	if len(catalog) > 0 {
		f.aux(catalogField, string(catalog))
	}
	if libraries := f.s.Libraries(); libraries != nil {
		f.w.raw(*libraries)
	}
	return err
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
// value needs. It also counts the keys that the format cannot hold.
func (f *fileWriter) versionOfAll() (version int, err error) {
	if f.Format == FormatCairn {
		return redisVersion, nil
	}
	version = Version
	for logical := range f.s.Databases() {
		db := f.s.DB(logical)
		for cursor, first := uint64(0), true; first || cursor != 0; first = false {
			var streams []engine.Key
			cursor, err = f.s.Scan(nil, db, cursor, fileBatch, -1, func(name []byte, r engine.Record) {
				if version = max(version, versionOf(r)); isCairnOnly(r.Type) {
					f.omit(name)
				} else if r.Type == keys.TypeStream {
					streams = append(streams, engine.Key{Slot: keys.Slot(name), DB: db, Name: bytes.Clone(name)})
				}
			})
			for i := 0; i < len(streams) && err == nil; i++ {
				var needed int
				needed, err = f.versionOfStream(streams[i])
				version = max(version, needed)
			}
			if err = cmp.Or(err, context.Cause(f.ctx)); err != nil {
				return 0, err
			}
		}
	}
	switch {
	case f.Format != FormatValkey || version == Version:
		return version, nil
	case version == fieldExpiryVersion:
		return valkeyFirst, nil
	}
	return valkeyVersion, nil
}

// versionOfStream returns the version that a stream's idempotency state requires, and counts the
// stream if the format cannot hold that state.
func (f *fileWriter) versionOfStream(k engine.Key) (version int, err error) {
	f.txn.Lock([]uint16{k.Slot}, false)
	defer f.txn.Discard()
	s, err := types.OpenStream(f.txn, k)
	if err != nil || !s.Exists() {
		return Version, err
	}
	m, err := openIdempotency(s, f.txn.Now())
	if m.retained > 0 || m.HasLimits() && f.Format == FormatValkey {
		f.omit(k.Name)
	}
	if m.HasLimits() && f.Format == FormatRedis {
		return idempotencyVersion, err
	}
	return Version, err
}

func isCairnOnly(t keys.Type) bool { return !isCore(t) && fieldCodec(t).CairnOnly }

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
		if f.w.foreign && isCairnOnly(rec.Type) {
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
