package recordcache

import "github.com/cairndb/cairn/engine/internal/writeset"

// The record cache evicts with S3-FIFO (Yang et al., "FIFO queues are all you need for cache
// eviction"), a page at a time. A record that is read enters the probation queue, and one that is
// written enters the written queue. When its page reaches the head of the queue, it moves to the
// main queue if it was used again, and is evicted otherwise. As a result, neither uniformly
// distributed reads nor bulk writes displace the hot records in the main queue.

const (
	probationQueue = iota
	writtenQueue
	mainQueue
	pageQueues
)

const (
	// Under memory pressure, the probation queue keeps 1/probationShare of a shard.
	probationShare = 10
	// maxMainRetries is the number of main queue pages that are swept without evicting their used
	// records. The next page is evicted regardless of use.
	maxMainRetries = 8
	// maxSweep bounds the pages that are swept for one allocation. Otherwise a shard that is full
	// of unsaved records would sweep all its pages again and again.
	maxSweep = 16
)

// pageQueue is a FIFO queue of pages.
type pageQueue struct {
	pages   []uint32 // the oldest first, without the current one
	current uint32   // receives new entries; 0 for none
	bytes   int64    // total size of the pages
}

func (sh *shard) push(q *pageQueue, n uint32) {
	if n != 0 {
		q.pages, q.bytes = append(q.pages, n), q.bytes+int64(len(sh.pages[n].buf))
	}
}

func (sh *shard) pop(q *pageQueue) uint32 {
	n := q.pages[0]
	q.pages, q.bytes = q.pages[1:], q.bytes-int64(len(sh.pages[n].buf))
	return n
}

// hasSpace reports whether the queue's current page can take an entry.
func (sh *shard) hasSpace(q *pageQueue, size int) bool {
	p := &sh.pages[q.current]
	return len(p.buf)-p.used >= size
}

// justFilled reports whether the entry at a position of the index is in the newest page of the
// probation queue. A hit on such an entry does not indicate reuse, because the request that caused
// the fill reads the entry right afterwards.
func (sh *shard) justFilled(pos int) bool {
	return uint32(sh.index[pos])>>offsetBits == sh.queues[probationQueue].current
}

// ghost returns the cell of the ghost table for a hash, and the tag that the cell holds if the
// record was recently evicted.
func (sh *shard) ghost(hash uint64) (*uint16, uint16) {
	return &sh.ghosts[int(uint32(hash)>>1)%len(sh.ghosts)], uint16(hash>>32) | 1
}

// admit returns the queue for a record that was read.
func (sh *shard) admit(hash uint64) int {
	if sh.ghosts != nil {
		if ghost, tag := sh.ghost(hash); *ghost == tag {
			return mainQueue
		}
	}
	return probationQueue
}

// alloc returns the location of size bytes at the tail of a queue.
func (sh *shard) alloc(q *pageQueue, size int) uint32 {
	if size > sh.page { // an oversized entry gets a separate page
		n := sh.newPage(size)
		sh.pages[n].used = size
		sh.push(q, n)
		return locate(n, 0)
	}
	if !sh.hasSpace(q, size) {
		n := sh.newPage(sh.page) // may change the main queue's current page
		sh.push(q, q.current)
		q.current = n
	}
	p := &sh.pages[q.current]
	at := p.used
	p.used += size
	return locate(q.current, at)
}

// newPage returns an empty page. It first evicts until the page fits into the shard's quota.
func (sh *shard) newPage(size int) uint32 {
	for try, mainTries := 0, 0; try < maxSweep && sh.bytes+int64(size) > sh.quota.Load(); try++ {
		q := sh.victim()
		if q == nil {
			break
		}
		inMain := q == &sh.queues[mainQueue]
		if inMain {
			mainTries++
		}
		n := sh.pop(q)
		switch {
		case !sh.sweep(n, inMain && mainTries > maxMainRetries, q == &sh.queues[probationQueue]):
		case size == sh.page && len(sh.pages[n].buf) == size && sh.bytes <= sh.quota.Load():
			return n
		default:
			sh.dropPage(n)
		}
	}
	return sh.addPage(size)
}

// shrink evicts until the shard is within its quota, or until it stops making progress.
func (sh *shard) shrink() {
	for shrunk := true; shrunk; {
		sh.mu.Lock()
		before := sh.bytes
		if before > sh.quota.Load() {
			sh.dropPage(sh.newPage(sh.page))
		}
		shrunk = sh.bytes < before
		sh.mu.Unlock()
	}
}

// victim returns the queue to evict from, or nil if all are empty.
func (sh *shard) victim() *pageQueue {
	probation, written, main := &sh.queues[probationQueue], &sh.queues[writtenQueue], &sh.queues[mainQueue]
	minBytes := sh.quota.Load() / probationShare
	switch {
	case written.bytes > max(minBytes, probation.bytes) && !sh.awaitsDrain(written.pages[0]):
		return written
	case probation.bytes > minBytes:
		return probation
	}
	for _, q := range [...]*pageQueue{main, written, probation} {
		if len(q.pages) > 0 {
			return q
		}
	}
	return nil
}

// awaitsDrain reports whether a page has a record that could be evicted if it were saved. Sweeping
// the page now would move that record to the main queue.
func (sh *shard) awaitsDrain(n uint32) bool {
	for e := entry(sh.pages[n].buf[:sh.pages[n].used]); len(e) > 0; e = e[e.size():] {
		if e.valLen() != entryDead && !e.wasUsed() && sh.unsaved(e) {
			return true
		}
	}
	return false
}

// sweep evicts the entries of a page, except for those that it moves to the main queue: the unsaved
// entries and, unless force is set, the recently used ones. It reports whether the page is now
// free. If not, the page itself has been added to the main queue.
func (sh *shard) sweep(n uint32, force, remember bool) (free bool) {
	main, buf := &sh.queues[mainQueue], sh.pages[n].buf[:sh.pages[n].used]
	sh.pages[n].used = 0
	if remember && len(sh.ghosts) <= sh.used/2 {
		sh.ghosts = make([]uint16, sh.used+1)
	}
	for from := 0; from < len(buf); {
		e := entry(buf[from:])
		size, location := e.size(), locate(n, from)
		from += size
		if e.valLen() == entryDead {
			continue
		}
		hash, stale := writeset.Hash(e.key()), sh.stale(e)
		pos := sh.positionOf(hash, location)
		if !sh.unsaved(e) && (force || !e.wasUsed() || stale) {
			sh.forget(pos)
			if e.present() && !stale {
				sh.noteEvicted(e)
			}
			if remember {
				ghost, tag := sh.ghost(hash)
				*ghost = tag
			}
			continue
		}
		e.clearUsed()
		if size > sh.page {
			sh.pages[n].used = size
			sh.push(main, n)
			break
		}
		if !sh.hasSpace(main, size) {
			sh.push(main, main.current)
			main.current = n
		}
		to := &sh.pages[main.current]
		copy(to.buf[to.used:], e[:size])
		sh.index[pos] = sh.index[pos]>>32<<32 | uint64(locate(main.current, to.used))
		to.used += size
	}
	return sh.pages[n].used == 0
}

func (sh *shard) addPage(size int) uint32 {
	sh.bytes += int64(size)
	p := page{buf: make([]byte, size)}
	if last := len(sh.free) - 1; last >= 0 {
		n := sh.free[last]
		sh.free = sh.free[:last]
		sh.pages[n] = p
		return n
	}
	if sh.pages = append(sh.pages, p); len(sh.pages) > len(sh.view.Load().pages) {
		sh.updateView()
	}
	return uint32(len(sh.pages) - 1)
}

func (sh *shard) dropPage(n uint32) {
	sh.bytes -= int64(len(sh.pages[n].buf))
	sh.pages[n] = page{}
	sh.free = append(sh.free, n)
}
