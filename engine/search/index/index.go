package index

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/resident"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
)

// index is the state of one definition. Only the follower changes it, except for expiry.
type index struct {
	id      identity
	name    name
	args    []string
	schema  *schema.Schema
	created time.Time     // zero unless this process has started the backfill
	since   engine.Offset // the follower has routed all records after this offset to the index

	// The follower changes the following under Manager.mu.
	incarnation uint64  // of the definition that the index serves
	physical    uint8   // the physical database whose keys it holds
	parts       []*part // the last one is the growing memory segment, if there is one
	queue       queue
	// unverified holds the slots whose documents may differ from their keys. stale is the subset
	// that queries may already have seen complete, here or on another node. The other unverified
	// slots are being backfilled, which does not delay a failover or a slot migration.
	unverified, stale *roaring.Bitmap
	// previous is the index as it was before FT.ALTER. Until the backfill is complete, it serves
	// the queries that use none of the new fields.
	previous *index
	retired  time.Time // when the definition was dropped or replaced, or zero
	failures failures
	omitted  omissions
	cost     time.Duration // average time to index a queued key
	// expiry covers the keys of all documents, and expiryNotes counts its extensions. A view clears
	// it when it has passed, so the follower too must hold Manager.mu to read it.
	expiry      expiryRange
	expiryNotes uint64

	// The following are private to the follower.
	pass                         *pass // the verification in progress
	successor                    *index
	origins                      segment.Origins
	scheduled, verifying, closed bool
}

// failures describes the keys that could not be indexed.
type failures struct {
	count           uint64
	lastKey, reason string
}

func (f *failures) add(key string, err error) {
	const maxText = 256 // keeps the manifest small
	reason := err.Error()
	*f = failures{f.count + 1, key[:min(len(key), maxText)], reason[:min(len(reason), maxText)]}
}

// passed reports whether the index has handled all keys that were queued from the log before an
// offset.
func (ix *index) passed(off engine.Offset) bool {
	return ix.queue.len() == 0 || ix.queue.items[0].at >= off
}

func (ix *index) docs() (n uint64) {
	for _, p := range ix.parts {
		n += p.live.GetCardinality()
	}
	return n
}

// growing returns the memory segment that takes new documents, or nil.
func (ix *index) growing() *part {
	if n := len(ix.parts); n > 0 && ix.parts[n-1].memory != nil && !ix.parts[n-1].frozen {
		return ix.parts[n-1]
	}
	return nil
}

// part is a segment of an index, and its live documents.
type part struct {
	// Either memory is set, or id and disk are.
	memory *segment.Memory
	id     uint64
	disk   *segment.Disk

	// The following are guarded by Manager.mu.
	snapshot segment.Reader // of memory; nil after each change
	live     *roaring.Bitmap
	shared   bool // live has been shared, and must be copied before it changes
	refs     int  // views and background jobs that read the segment

	masks [2]resident.Entry // of *mask; see view.go

	// The following are private to the follower.
	frozen  bool // the memory segment takes no more documents
	merging bool
	dirty   bool // live has changed since the last flush
	// superseded makes a refresh replace the segment's documents even if they are up to date.
	superseded bool
}

// newPart returns a part without a segment. The caller must set the segment.
func newPart(live *roaring.Bitmap) *part {
	return &part{live: live, masks: [2]resident.Entry{{Preferred: true}, {Preferred: true}}}
}

func newMemoryPart(s *schema.Schema) *part {
	p := newPart(roaring.New())
	p.memory = segment.NewMemory(s)
	return p
}

func newDiskPart(disk *segment.Disk, dead *roaring.Bitmap) *part {
	p := newPart(roaring.Flip(dead, 0, uint64(disk.Docs())))
	p.id, p.disk = disk.ID(), disk
	p.live.RunOptimize()
	return p
}

// reader returns a reader for the part's segment. The caller must hold Manager.mu.
func (p *part) reader() segment.Reader {
	if p.memory == nil {
		return p.disk
	}
	if p.snapshot == nil {
		p.snapshot = p.memory.Snapshot()
	}
	return p.snapshot
}

// share returns the current state, which later changes leave intact. The caller must hold
// Manager.mu.
func (p *part) share() segment.Part {
	p.shared = true
	return segment.Part{Reader: p.reader(), Live: p.live}
}

// edit returns live for modification. The caller must hold Manager.mu.
func (p *part) edit() *roaring.Bitmap {
	if p.shared {
		p.live, p.shared = p.live.Clone(), false
	}
	p.dirty = true
	return p.live
}

// pinned is a set of segments that are not removed from the disk until they are released.
type pinned struct {
	owners []*part
	parts  []segment.Part
}

// pin keeps the segments of the given parts on disk until they are released. It omits the parts
// that have no live document. The caller must hold Manager.mu.
func pin(owners []*part) (s pinned) {
	s.owners, s.parts = make([]*part, 0, len(owners)), make([]segment.Part, 0, len(owners))
	for _, p := range owners {
		if !p.live.IsEmpty() {
			p.refs++
			s.owners, s.parts = append(s.owners, p), append(s.parts, p.share())
		}
	}
	return s
}

// release unpins the segments. The caller must hold Manager.mu.
func (s *pinned) release() {
	for _, p := range s.owners {
		p.refs--
	}
	s.owners = nil
}

// queue holds the names of the keys that an index has yet to read, oldest first and without
// duplicates. A name is removed only when its document has been indexed.
type queue struct {
	items []queued
	names map[string]struct{}
}

type queued struct {
	name string
	// at is the offset of the first log record that named the key, or 0 for a key that must be
	// reindexed.
	at engine.Offset
}

// queuedOverhead is the memory of a queued name beyond its bytes.
const queuedOverhead = 96

func (q *queue) len() int { return len(q.items) }

// push returns the number of bytes that the queue has grown by.
func (q *queue) push(name []byte, at engine.Offset) int {
	if _, ok := q.names[string(name)]; ok {
		return 0
	}
	if q.names == nil {
		q.names = map[string]struct{}{}
	}
	s := string(name)
	q.names[s] = struct{}{}
	q.items = append(q.items, queued{s, at})
	return len(s) + queuedOverhead
}

// pop removes the n oldest names, and returns the number of bytes freed.
func (q *queue) pop(n int) (bytes int) {
	for _, item := range q.items[:n] {
		delete(q.names, item.name)
		bytes += len(item.name) + queuedOverhead
	}
	clear(q.items[:n])
	if q.items = q.items[n:]; len(q.items) == 0 {
		*q = queue{}
	}
	return bytes
}

func (q *queue) first(n int) []string {
	names := make([]string, min(n, q.len()))
	for i := range names {
		names[i] = q.items[i].name
	}
	return names
}

func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(list, func(other T) bool { return other == item })
}
