package tables

import (
	"container/list"
	"time"
)

// retryPause is the time between attempts to load a file that could not be read.
const retryPause = 10 * time.Second

// budget divides a number of bytes among claims, in the order of their ranks. Its work is
// proportional to the number of claims that change hands.
type budget struct {
	granted, waiting [ranks]list.List
	failed           list.List // oldest first
	// used is the size of the granted claims, and missing that of all others.
	used, missing int64
}

// claim is the request of one file for a part of a budget.
type claim struct {
	rank int // the lowest is granted first
	size int64
	// estimated means that size is unknown until the claim is granted. Such a claim needs only one
	// free byte.
	estimated bool
	// grant puts the bytes to use, and returns their actual number. revoke undoes it.
	grant  func() (size int64, ok bool)
	revoke func()

	queue    *list.List // nil if the claim is not in a budget
	element  *list.Element
	failedAt time.Time
}

func (b *budget) isGranted(c *claim) bool { return c.queue == &b.granted[c.rank] }

func (b *budget) count(c *claim, size int64) {
	if b.isGranted(c) {
		b.used += size
	} else {
		b.missing += size
	}
}

// remove withdraws a claim, if it is in the budget, without revoking it.
func (b *budget) remove(c *claim) {
	if c.queue != nil {
		b.count(c, -c.size)
		c.queue.Remove(c.element)
		c.queue, c.element = nil, nil
	}
}

func (b *budget) move(c *claim, queue *list.List) {
	b.remove(c)
	c.queue, c.element = queue, queue.PushBack(c)
	b.count(c, c.size)
}

// request adds a claim, or changes its rank.
func (b *budget) request(c *claim, rank int) {
	queue := &b.waiting[rank]
	if b.isGranted(c) {
		queue = &b.granted[rank]
	}
	b.remove(c)
	c.rank = rank
	b.move(c, queue)
}

// shrink revokes claims of minRank or higher until at most limit bytes are used, and reports
// whether that was possible.
func (b *budget) shrink(limit int64, minRank int) bool {
	for rank := ranks - 1; rank >= minRank; rank-- {
		for b.used > limit && b.granted[rank].Len() > 0 {
			c := b.granted[rank].Back().Value.(*claim)
			b.move(c, &b.waiting[rank])
			c.revoke()
		}
	}
	return b.used <= limit
}

// grantNext tries to grant the first waiting claim, if necessary at the expense of higher ranks. It
// returns false if there is none, or if it does not fit.
func (b *budget) grantNext(limit int64) bool {
	for rank := range ranks {
		if b.waiting[rank].Len() == 0 {
			continue
		}
		c := b.waiting[rank].Front().Value.(*claim)
		need := c.size
		if c.estimated {
			need = 1
		}
		if !b.shrink(limit-need, rank+1) {
			return false
		}
		b.remove(c)
		if size, ok := c.grant(); ok {
			c.size, c.estimated = size, false
			b.move(c, &b.granted[rank])
			b.shrink(limit, rank+1)
		} else {
			c.failedAt = time.Now()
			b.move(c, &b.failed)
		}
		return true
	}
	return false
}

// retry makes the claims that failed at least retryPause ago wait again.
func (b *budget) retry(now time.Time) {
	for b.failed.Len() > 0 {
		c := b.failed.Front().Value.(*claim)
		if now.Sub(c.failedAt) < retryPause {
			return
		}
		b.move(c, &b.waiting[c.rank])
	}
}
