package engine

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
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
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Report is the result of Check.
type Report struct {
	LogRecords uint64 // records read
	LogBytes   uint64
	Applied    Offset // offset up to which Pebble has applied the log
	LogEnd     Offset
	Keys       uint64
	Expires    uint64
	SubKeys    uint64 // elements and chunks
	Garbage    uint64 // dead ids awaiting reclamation
	Importing  uint64 // slots that are being imported
	Bytes      uint64 // total size of keys and values
	// Problems describes the first 100 problems. ProblemCount is the total.
	Problems     []string
	ProblemCount int
}

const maxProblems = 100

func (r *Report) problem(format string, args ...any) {
	r.ProblemCount++
	if len(r.Problems) < maxProblems {
		r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
	}
}

// Err returns an ErrCorrupt that lists the problems, or nil if there are none.
func (r *Report) Err() error {
	if r.ProblemCount == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d problems:\n  %s", ErrCorrupt, r.ProblemCount, strings.Join(r.Problems, "\n  "))
}

// Check verifies the data directory of a store that is not open. It does not modify the directory:
// the log after the applied offset is replayed in memory. An error means that the check could not
// be completed; inconsistencies are listed in the report.
func Check(ctx context.Context, dir string, o Options) (*Report, error) {
	o.ReadOnly = true
	s, err := Open(dir, o)
	if err != nil {
		return nil, err
	}
	r, err := s.Check(ctx)
	return r, errors.Join(err, s.Close())
}

// Check verifies a snapshot of the open store. It reads all data, without holding locks while it
// does, and checks that:
//
//   - every record in the log and the store decodes and has a valid checksum;
//   - so has every block of every table, including the filters;
//   - the counters match the stored keys;
//   - the expiry index lists exactly the keys that expire;
//   - every sub-key belongs to a value or to a dead id;
//   - the size of each collection's sub-keys matches its record; and
//   - Options.Verify reports no error.
func (s *Store) Check(ctx context.Context) (*Report, error) {
	c := &checker{s: s, ctx: ctx, r: &Report{}}
	if err := c.start(); err != nil {
		return nil, err
	}
	defer s.closeMu.RUnlock()
	defer c.snap.Close()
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
	s     *Store
	ctx   context.Context
	r     *Report
	snap  *pebble.Snapshot
	table *dbtable.Table
	from  Offset
	// memory is a copy of the in-memory counters at the time of the snapshot.
	memory    [keys.Slots]keys.Counters
	importing map[uint16]bool // true once the slot's import marker is found
	commits   uint64

	slot       int  // current slot, or -1
	unreadable bool // the slot could not be read completely
	// inImport is set if the slot is being imported, and so may be inconsistent.
	inImport bool
	stored   keys.Counters
	counted  map[uint8]*Counts
	ids      map[uint64]*spread // ids that may have sub-keys; nil for dead ids
	expires  uint64             // expiry index entries
	fields   uint64             // hashes with expiring fields; each has one index entry
	lastSub  uint64
	spread   *spread // owner of the current sub-keys; nil if it is not live
	keyBuf   []byte
	arena    arena.Arena
}

// start takes a snapshot of Pebble and of the in-memory counters. On success, s.closeMu is held.
func (c *checker) start() error {
	s := c.s
	if err := s.drainer.drain(); err != nil { // do most of the draining before locking
		return err
	}
	s.world.Lock()
	defer s.world.Unlock()
	if s.closed.Load() {
		return ErrClosed
	}
	if err := s.drainer.drain(); err != nil {
		return err
	}
	s.closeMu.RLock()
	c.snap = s.db.NewSnapshot()
	c.table = s.dbs.Load()
	c.r.LogEnd = s.log.End()
	c.from = s.log.Start()
	c.commits = s.commits.Load()
	c.importing = map[uint16]bool{}
	for _, slot := range s.Importing() {
		c.importing[slot] = false
	}
	for slot := range c.memory {
		s.counters.StoredLocked(&c.memory[slot], uint16(slot), s.slots[slot].nextID, nil, false)
	}
	return nil
}

// checkLog reads the whole log.
func (c *checker) checkLog() error {
	if err := c.readApplied(); err != nil {
		return err
	}
	if !c.s.o.ReadOnly {
		if _, err := c.s.log.Flush(); err != nil {
			return err
		}
	}
	cur, err := c.s.log.Read(c.from)
	// Segments may have been dropped since start, and are dropped one at a time, so retry.
	for errors.Is(err, wal.ErrDropped) {
		c.from = c.s.log.Start()
		cur, err = c.s.log.Read(c.from)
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
		c.s.o.progress("checking the log", rec.End-c.from, c.r.LogEnd-c.from)
	}
	if !boundary {
		c.r.problem("the applied offset %d is not a record boundary in the log, which holds %d to %d", c.r.Applied, c.from, c.r.LogEnd)
	}
	return nil
}

func (c *checker) readApplied() error {
	v, closer, err := c.snap.Get(keys.AppliedKey)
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

// checkTables verifies the blocks that checkStore does not read. It reports only files that no
// problem names yet.
func (c *checker) checkTables() error {
	failed, err := c.s.db.VerifyTables(c.ctx, func(done, total int64) {
		c.s.o.progress("checking the tables", uint64(done), uint64(total))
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
	it, err := c.snap.NewIter(&pebble.IterOptions{LowerBound: keys.AppendSlot(nil, from)})
	if err != nil {
		return 0, err
	}
	defer it.Close()
	total := lsm.DiskUsage(c.s.db.Metrics())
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
			c.s.o.progress("checking the store", min(c.r.Bytes, total), total)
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

// Digest returns a hash of all stored data except node-local keys, and the offset at which it was
// computed. Two stores whose logs are identical up to that offset have the same digest.
func (s *Store) Digest(ctx context.Context) (sum string, at Offset, err error) {
	s.world.Lock()
	if s.closed.Load() {
		s.world.Unlock()
		return "", 0, ErrClosed
	}
	if err := s.drainer.drain(); err != nil {
		s.world.Unlock()
		return "", 0, err
	}
	s.closeMu.RLock()
	snap := s.db.NewSnapshot()
	at = s.log.End()
	s.world.Unlock()
	defer s.closeMu.RUnlock()
	defer snap.Close()
	it, err := snap.NewIter(nil)
	if err != nil {
		return "", 0, storeerr.Wrap(err)
	}
	defer it.Close()
	h := sha256.New()
	n := 0
	for ok := it.First(); ok; ok = it.Next() {
		if nodeLocal(it.Key()) {
			continue
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return "", 0, storeerr.Wrap(err)
		}
		var size [16]byte
		binary.BigEndian.PutUint64(size[:], uint64(len(it.Key())))
		binary.BigEndian.PutUint64(size[8:], uint64(len(v)))
		h.Write(size[:])
		h.Write(it.Key())
		h.Write(v)
		if n++; n%1024 == 0 && ctx.Err() != nil {
			return "", 0, ctx.Err()
		}
	}
	if err := it.Error(); err != nil {
		return "", 0, storeerr.Wrap(err)
	}
	return hex.EncodeToString(h.Sum(nil)), at, nil
}

// nodeLocal reports whether a key is node-local, that is, not replicated.
func nodeLocal(key []byte) bool {
	for _, k := range [][]byte{keys.AppliedKey, keys.ReachedDirectKey, keys.ReachedDrainKey, keys.SummaryKey} {
		if bytes.Equal(key, k) {
			return true
		}
	}
	return false
}
