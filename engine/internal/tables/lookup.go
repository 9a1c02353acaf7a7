package tables

import (
	"bytes"
	"errors"
	"math/bits"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2/sstable/block"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/keys"
)

// Status is the state of a Lookup.
type Status uint8

const (
	// Unknown means that the key must be looked up in Pebble.
	Unknown Status = iota
	// Unflushed means that the key must be looked up in Pebble, and is most likely in a memtable.
	Unflushed
	// Absent means that the key does not exist.
	Absent
	// Found means that Lookup.Value is the key's value.
	Found
	// NeedsRead means that the lookup continues with Prepare and Continue, or with a Reader.
	NeedsRead
	// Skipped means that the key exists, and that Lookup.Summary describes its value.
	Skipped
)

// MaxBlock bounds the blocks that lookups read. Larger ones hold one large value, whose size
// dominates the cost of reading it through Pebble.
const MaxBlock = 256 << 10

// Lookup searches for one key. It holds no resource except between Prepare and Continue.
type Lookup struct {
	// Value is not nil if the key was found, and is valid until the Decoder is used again.
	Value []byte
	// Request is the read that Prepare has set up.
	Request diskio.Request
	// Keep makes Continue cache its blocks.
	Keep bool
	// Skip selects the separated values at whose handles the lookup ends.
	Skip    keys.Skip
	Summary keys.Summary

	set  *Set
	view *view
	key  []byte
	run  int        // the next run to search
	span *span      // the table that is being searched
	dead *tombstone // its range deletion that covers the key, if any

	file    *file
	handle  *diskio.Handle
	block   block.Handle
	blobRow int // the value's row if the block belongs to a blob file, otherwise -1
}

// Start begins a lookup of a record or sub-key. The result reflects every batch for which Apply
// has returned. The key must not change until the lookup ends.
func (l *Lookup) Start(s *Set, key []byte) Status {
	l.set, l.key = s, key
	return l.restart()
}

func (l *Lookup) restart() Status {
	l.view, l.run = l.set.view.Load(), 0
	if l.view.layout == nil || !searchable(l.key) {
		return Unknown
	}
	if l.view.mayBeUnflushed(l.key) {
		return Unflushed
	}
	return l.search()
}

// mayBeUnflushed reports whether a memtable may have a write that affects key.
func (v *view) mayBeUnflushed(key []byte) bool {
	if len(v.generations) == 0 {
		return false
	}
	hash := hashKey(key)
	return slices.ContainsFunc(v.generations, func(g *generation) bool { return g.covers(key, hash) })
}

// Reset drops the lookup's references to its view, so that the view's memory can be freed.
func (l *Lookup) Reset() { *l = Lookup{Request: diskio.Request{Owner: l.Request.Owner}} }

// search advances to the next table that may hold the key.
func (l *Lookup) search() Status {
	hash, prefix := filterHash(l.key), abbreviate(l.key)
	var buf [24]candidate
	for l.run < len(l.view.runs) {
		candidates := buf[:min(len(buf), len(l.view.runs)-l.run)]
		for i := range candidates {
			candidates[i] = candidate{span: seekSpan(l.view.runs[l.run+i], l.key, prefix)}
		}
		resolve(candidates, l.key, prefix, hash)
		for _, c := range candidates {
			if l.run++; c.table == nil {
				continue
			}
			m := c.metadata
			if m == nil {
				return Unknown
			}
			l.span, l.dead = c.span, m.deletion(l.key)
			if m.filter.probe(c.line, hash) {
				if h, ok := m.index.find(l.key); ok {
					return l.need(&c.table.file, h, -1)
				}
			}
			if l.dead != nil {
				return Absent
			}
		}
	}
	return Absent
}

// candidate is the path from a run to the filter line of a key.
type candidate struct {
	span     *span
	table    *table // nil if no span of the run contains the key
	metadata *tableMetadata
	line     *[filterLine]byte
}

// resolve completes candidates from their spans. Every step is a cache miss that depends on the
// previous one, so each has a short loop of its own, in which the misses of all runs overlap.
func resolve(candidates []candidate, key []byte, prefix uint64, hash uint32) {
	for i := range candidates {
		if s := candidates[i].span; s != nil && (s.low < prefix || bytes.Compare(s.smallest, key) <= 0) {
			candidates[i].table = s.table
		}
	}
	for i := range candidates {
		if c := &candidates[i]; c.table != nil {
			c.metadata = c.table.metadata.Load()
		}
	}
	for i := range candidates {
		if c := &candidates[i]; c.metadata != nil {
			c.line = c.metadata.filter.line(hash)
		}
	}
	for i := range candidates {
		if line := candidates[i].line; line != nil {
			btree.Prefetch(line, 1)
		}
	}
}

// seekSpan returns the first span of a run that does not end before a key, or nil.
func seekSpan(run []runEntry, key []byte, prefix uint64) *span {
	// Search without branches, which would be mispredicted because keys are hashed.
	i := 0
	for n := len(run); n > 0; n /= 2 {
		_, less := bits.Sub64(run[i+n/2].high, prefix, 0)
		i += (n - n/2) & -int(less)
	}
	if rest := run[i:]; len(rest) > 0 && rest[0].high == prefix {
		i += sort.Search(len(rest), func(i int) bool { return rest[i].high > prefix || !rest[i].endsBefore(key) })
	}
	if i == len(run) {
		return nil
	}
	return run[i].span
}

func (l *Lookup) need(f *file, h block.Handle, blobRow int) Status {
	if h.Length > MaxBlock {
		return Unknown
	}
	l.file, l.block, l.blobRow = f, h, blobRow
	return NeedsRead
}

// ReadLen returns the length of the read that the lookup needs.
func (l *Lookup) ReadLen() int { return int(l.block.Length + block.TrailerLen) }

// Prepare sets up Request with a buffer of diskio.BufferSize(ReadLen()) bytes or more, and reports
// whether the caller must perform the read. Continue must be called in either case, unless Busy
// returns true.
func (l *Lookup) Prepare(buf []byte) bool {
	h, err := l.file.Acquire(false)
	if err != nil {
		l.Request.Err, l.Request.Waited = err, false
		return false
	}
	l.handle = h
	l.Request.Prepare(&h.File, buf, int64(l.block.Offset), l.ReadLen())
	l.set.countRead()
	return true
}

// Busy reports whether Prepare has failed because all file descriptors are in use. It may then be
// repeated after another lookup has continued.
func (l *Lookup) Busy() bool { return errors.Is(l.Request.Err, diskio.ErrBusy) }

// Continue searches the block that Request has read.
func (l *Lookup) Continue(d *Decoder) (status Status) {
	if l.handle != nil {
		l.handle.Release()
		l.handle = nil
	}
	if l.Request.Err != nil {
		l.set.reportRead(l.file, l.Request.Err)
		if l.view.layout != l.set.view.Load().layout {
			return l.restart() // a compaction may have deleted the file
		}
		return Unknown
	}
	defer l.recoverTo(&status)
	if l.Keep {
		b, err := d.decodeCached(l.set, l.file, l.Request.Data, l.block)
		if err != nil {
			return l.fail(err)
		}
		return l.consume(d.hold(b))
	}
	data, err := d.decode(l.Request.Data, l.block, 4*MaxBlock)
	if err != nil {
		return l.fail(err)
	}
	d.lastID, d.last = l.Block(), data
	return l.consume(data)
}

// Retain caches the block that d has decoded for the lookup, as if Keep had been set.
func (l *Lookup) Retain(d *Decoder) {
	if isSub(l.key) && d.lastID == l.Block() {
		b := newCachedBlock(d.lastID, len(d.last))
		b.data = append(b.data[:0], d.last...)
		l.set.cache.add(b)
		b.release()
	}
}

// Block returns the block that the lookup needs.
func (l *Lookup) Block() BlockID { return BlockID{l.file.id, l.block.Offset} }

// Reuse continues a lookup that needs a read for as long as its blocks are cached, or were just
// decoded by d for another lookup.
func (l *Lookup) Reuse(d *Decoder) (status Status) {
	defer l.recoverTo(&status)
	for status = NeedsRead; status == NeedsRead; {
		if d.lastID == l.Block() {
			status = l.consume(d.last)
		} else if !isSub(l.key) {
			break
		} else if b := l.set.cache.get(l.Block()); b != nil {
			status = l.consume(d.hold(b))
		} else {
			break
		}
	}
	return status
}

// recoverTo turns a decoder's panic into a failure. It must be deferred.
func (l *Lookup) recoverTo(status *Status) {
	if p := recover(); p != nil {
		*status = l.fail(panicError(p))
	}
}

// consume searches the decoded block that the lookup needs.
func (l *Lookup) consume(data []byte) Status {
	if l.blobRow < 0 {
		return l.searchBlock(data)
	}
	value, found := blobValue(data, l.blobRow)
	if !found {
		return l.fail(errNoValue)
	}
	return l.found(value)
}

// fail makes the lookup fall back to Pebble, because of an error in the file that it read last.
func (l *Lookup) fail(err error) Status {
	l.set.reportRead(l.file, err)
	return Unknown
}

func (l *Lookup) found(value []byte) Status {
	if l.Value = value; value == nil {
		l.Value = []byte{}
	}
	return Found
}

func (l *Lookup) searchBlock(data []byte) Status {
	e, found := searchData(data, l.key)
	switch {
	case l.dead != nil && (!found || e.trailer.SeqNum() < l.dead.seqNum):
		return Absent
	case !found:
		return l.search()
	}
	if status := e.status(); status != Found {
		return status
	}
	if !e.external {
		return l.found(e.value)
	}
	if summary := e.summary(); l.Skip.Has(summary) {
		l.Summary = summary
		return Skipped
	}
	return l.followHandle(e.value)
}

// followHandle continues in the blob file that holds the value.
func (l *Lookup) followHandle(encoded []byte) Status {
	at, err := l.view.locateBlob(l.span, encoded)
	if err != nil {
		return l.fail(err)
	}
	return l.need(at.file, at.block, at.row)
}
