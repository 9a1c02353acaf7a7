// Package integrity verifies a snapshot of a store: its log, its files, the relations between its
// keys, and their agreement with the in-memory state. engine.Store.Check lists the checks.
package integrity

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/recordcache"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Store is the view of an open store that Check needs. The store must stay open during the check,
// but may commit.
type Store struct {
	DB       *lsm.DB
	Log      *wal.Log
	Records  *recordcache.Cache
	ReadOnly bool

	// These fields describe one instant, at which Pebble contained all writes.
	Snapshot         *pebble.Snapshot
	LogStart, LogEnd uint64
	Databases        *dbtable.Table
	Importing        []uint16
	Counters         [keys.Slots]keys.Counters // as they were in memory

	// Unchanged reports whether nothing was committed since that instant.
	Unchanged func() bool
	// ExpiresLate returns a slot's cached earliest expiry time, and whether that time is certainly
	// too late for a key of the snapshot that expires at the given time.
	ExpiresLate func(slot uint16, at int64) (earliest int64, late bool)
	// Verify validates the encoding of a value, as engine.Options.Verify does. It may be nil.
	Verify func(Record) (Verifier, error)
	// Progress receives the completed and total bytes of each phase.
	Progress func(phase string, done, total uint64)
}

// Record is a decoded meta record.
type Record struct {
	keys.Header
	Value []byte
}

// Verifier validates the sub-keys of a value; see engine.Verifier.
type Verifier interface {
	Sub(sub, value []byte) error
	End() error
}

// Report is the result of Check. It is converted to engine.Report, which documents the fields.
type Report struct {
	LogRecords, LogBytes                              uint64
	Applied, LogEnd                                   uint64
	Keys, Expires, SubKeys, Garbage, Importing, Bytes uint64
	Problems                                          []string
	ProblemCount                                      int
}

const maxProblems = 100

func (r *Report) problem(format string, args ...any) {
	r.ProblemCount++
	if len(r.Problems) < maxProblems {
		r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
	}
}

// Check reads all data of s. An error means that the check could not be completed; inconsistencies
// are listed in the report.
func Check(ctx context.Context, s *Store) (*Report, error) {
	c := &checker{s: s, ctx: ctx, r: &Report{LogEnd: s.LogEnd}, from: s.LogStart, importing: map[uint16]bool{}}
	for _, slot := range s.Importing {
		c.importing[slot] = false
	}
	if err := c.checkLog(); err != nil {
		return c.r, err
	}
	if err := c.checkStore(); err != nil {
		return c.r, err
	}
	return c.r, c.checkTables()
}

// checker holds the state of one run of Check.
type checker struct {
	s         *Store
	ctx       context.Context
	r         *Report
	from      uint64          // where the log is read from
	importing map[uint16]bool // true once the slot's import marker is found

	slot       int  // current slot, or -1
	unreadable bool // the slot could not be read completely
	// inImport is set if the slot is being imported, and so may be inconsistent.
	inImport bool
	stored   keys.Counters
	counted  map[uint8]*counters.Counts
	ids      map[uint64]*spread // ids that may have sub-keys; nil for dead ids
	expires  uint64             // expiry index entries
	fields   uint64             // hashes with expiring fields; each has one index entry
	lastSub  uint64
	spread   *spread // owner of the current sub-keys; nil if it is not live
	keyBuf   []byte
	arena    arena.Arena
}

// checkLog reads the whole log.
func (c *checker) checkLog() error {
	if err := c.readApplied(); err != nil {
		return err
	}
	if !c.s.ReadOnly {
		if _, err := c.s.Log.Flush(); err != nil {
			return err
		}
	}
	cur, err := c.s.Log.Read(c.from)
	// Segments may have been dropped since the snapshot, and are dropped one at a time, so retry.
	for errors.Is(err, wal.ErrDropped) {
		c.from = c.s.Log.Start()
		cur, err = c.s.Log.Read(c.from)
	}
	if err != nil {
		return err
	}
	defer cur.Close()
	boundary := c.r.Applied <= c.from
	for cur.Offset() < c.r.LogEnd {
		if err := c.ctx.Err(); err != nil {
			return err
		}
		rec, err := cur.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if errors.Is(err, wal.ErrDropped) {
			return nil // a concurrent flush has made these records obsolete
		}
		if err != nil {
			c.r.problem("log: %v", err)
			return nil
		}
		c.r.LogRecords++
		c.r.LogBytes += rec.End - rec.Start
		boundary = boundary || rec.End == c.r.Applied
		c.checkRecord(&rec)
		c.s.Progress("checking the log", rec.End-c.from, c.r.LogEnd-c.from)
	}
	if !boundary {
		c.r.problem("the applied offset %d is not a record boundary in the log, which holds %d to %d", c.r.Applied, c.from, c.r.LogEnd)
	}
	return nil
}

func (c *checker) readApplied() error {
	v, closer, err := c.s.Snapshot.Get(keys.AppliedKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		c.r.problem("reading the applied offset: %v", err)
		return nil
	}
	defer closer.Close()
	if len(v) != 8 {
		c.r.problem("the applied offset has %d bytes", len(v))
		return nil
	}
	c.r.Applied = binary.BigEndian.Uint64(v)
	return nil
}

// checkRecord decodes a log record's batch and checks that it writes only to the slots that the
// record lists.
func (c *checker) checkRecord(rec *wal.Record) {
	if rec.Kind == wal.KindTerm {
		return
	}
	count, ops, err := logrecord.Ops(rec)
	if err == nil {
		err = logrecord.EachDelta(rec, func([]byte, delta.Delta) {})
	}
	if err != nil {
		c.r.problem("log: record at %d: %v", rec.Start, err)
		return
	}
	named := make(map[uint16]bool, len(rec.Slots))
	for _, slot := range rec.Slots {
		named[slot] = true
	}
	reader := batchrepr.Reader(ops)
	for n := uint64(0); ; n++ {
		_, key, _, ok, err := reader.Next()
		if !ok {
			if err != nil || n != count {
				c.r.problem("log: record at %d: batch ends after %d of %d operations: %v", rec.Start, n, count, err)
			}
			return
		}
		if len(key) >= 2 && key[0] < keys.Slots>>8 && !named[binary.BigEndian.Uint16(key)] {
			c.r.problem("log: record at %d: writes slot %d without listing it", rec.Start, binary.BigEndian.Uint16(key))
		}
	}
}

// checkStore checks every key. After a read error it continues with the next slot.
func (c *checker) checkStore() error {
	c.slot = -1
	var gap unreadableRange
	for from := 0; from <= keys.Slots; {
		at, err := c.checkFrom(from, &gap)
		if c.ctx.Err() != nil {
			return c.ctx.Err()
		}
		if err == nil {
			break
		}
		last := max(c.slot, from, at)
		c.skipTo(last, &gap, err)
		from = last + 1
	}
	gap.report(c.r)
	c.endSlots(keys.Slots)
	for slot, found := range c.importing {
		if !found {
			c.r.problem("slot %d: is being imported, but has no import marker", slot)
		}
	}
	return nil
}

// checkTables verifies the blocks that checkStore does not read. It reports only files that are not
// already named in a problem.
func (c *checker) checkTables() error {
	failed, err := c.s.DB.VerifyTables(c.ctx, func(done, total int64) {
		c.s.Progress("checking the tables", uint64(done), uint64(total))
	})
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		number, _, _ := strings.Cut(name, ".") // some of Pebble's errors have no suffix
		if !slices.ContainsFunc(c.r.Problems, func(p string) bool { return strings.Contains(p, "file "+number) }) {
			c.r.problem("file %s is corrupt: %v", name, failed[name])
		}
	}
	return err
}

// checkFrom checks every key, starting at a slot. On error it returns the slot of the key whose
// value could not be read, or 0 if that is unknown.
func (c *checker) checkFrom(from int, gap *unreadableRange) (at int, err error) {
	it, err := c.s.Snapshot.NewIter(&pebble.IterOptions{LowerBound: keys.AppendSlot(nil, from)})
	if err != nil {
		return 0, err
	}
	defer it.Close()
	total := lsm.DiskUsage(c.s.DB.Metrics())
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return slotOf(it.Key()), err
		}
		// A slot's counters may be readable even if the rest of the slot is not.
		if p, _ := keys.Parse(it.Key()); p.Kind != keys.KindCounters {
			gap.report(c.r)
		}
		c.r.Bytes += uint64(len(it.Key()) + len(v))
		c.checkKey(it.Key(), v)
		if c.r.Keys%1024 == 0 {
			if err := c.ctx.Err(); err != nil {
				return 0, err
			}
			c.s.Progress("checking the store", min(c.r.Bytes, total), total)
		}
	}
	return 0, it.Error()
}

// slotOf returns the slot of a stored key, or keys.Slots for a node-local key.
func slotOf(key []byte) int {
	if len(key) < 2 {
		return 0
	}
	return min(int(binary.BigEndian.Uint16(key)), keys.Slots)
}

// skipTo records that slot last is fully or partly unreadable.
func (c *checker) skipTo(last int, gap *unreadableRange, err error) {
	if c.slot < last {
		c.endSlots(min(last, keys.Slots))
	}
	c.slot, c.unreadable, c.spread = last, true, nil
	if last > gap.last+1 { // the slots in between are empty
		gap.report(c.r)
	}
	if gap.err == nil {
		*gap = unreadableRange{first: last, err: err}
	}
	gap.last = last
}

// unreadableRange is a range of slots with read errors.
type unreadableRange struct {
	first, last int
	err         error
}

// blobName matches the name of a blob file in an error. fileName matches the number of a corrupt
// sstable or other file in an error from Pebble.
var (
	blobName = regexp.MustCompile(`\d{6,}\.blob`)
	fileName = regexp.MustCompile(`(table|file) (\d{6,})`)
)

// report adds the range to the report, if it is not empty, and resets it.
func (u *unreadableRange) report(r *Report) {
	if u.err == nil {
		return
	}
	file := "a store file"
	if name := blobName.FindString(u.err.Error()); name != "" {
		file = "file " + name
	} else if m := fileName.FindStringSubmatch(u.err.Error()); m != nil {
		file = "file " + m[2]
		if m[1] == "table" {
			file += ".sst"
		}
	}
	switch {
	case u.first >= keys.Slots:
		r.problem("node-local records could not be read: %s is corrupt", file)
	case u.first == u.last:
		r.problem("slot %d could not be read completely: %s is corrupt", u.first, file)
	default:
		r.problem("slots %d-%d could not be read completely: %s is corrupt", u.first, min(u.last, keys.Slots-1), file)
	}
	*u = unreadableRange{}
}
