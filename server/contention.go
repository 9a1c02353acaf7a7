package server

import (
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/stats"
)

// A commit group holds its write locks until it commits, so event loops collide on slots. Three
// rules keep collisions from sending most connections through the workers' queue:
//
//   - The more loops there are, the sooner each releases its locks.
//   - A loop that finds a slot locked releases its own locks, serves other connections, and retries
//     the request. It never waits for the lock.
//   - Retries are not fair, so a request that keeps colliding goes to a worker, which queues for
//     the lock.

const (
	// maxForeignLocks bounds the slots that all other loops have locked. On average they hold half
	// as many, so at most 3% of requests for random keys collide.
	maxForeignLocks = keys.Slots / 16
	// minLockedRun is the number of commands that amortizes the fixed cost of a commit.
	minLockedRun = 64
	// maxCollisions is the number of attempts after which a request goes to a worker.
	maxCollisions = 16
	// slotsPerCollision is the number of a request's slots that count as one more attempt, because
	// many slots are unlikely to be free at the same time.
	slotsPerCollision = 16
)

// contention is an executor's state for sharing slots with other event loops.
type contention struct {
	// lockedRun is the number of commands or written slots after which locks are released. It is 0
	// for a worker or a sole loop.
	lockedRun  int
	releasedAt int  // executor.commands when the locks were last released
	collided   bool // the current request found one of its slots locked
}

// setLoops sets the number of event loops that serve connections, including this executor's.
func (x *executor) setLoops(loops int) {
	x.lockedRun = 0
	if loops > 1 {
		x.lockedRun = max(maxForeignLocks/(loops-1), minLockedRun)
	}
}

// holdsLocksTooLong reports whether the executor should release its locks for other loops.
func (x *executor) holdsLocksTooLong() bool {
	return x.lockedRun > 0 && len(x.wrote) > 0 && max(len(x.wrote), x.commands-x.releasedAt) >= x.lockedRun
}

// releaseLocks commits the group. Its replies still share a log write with later ones, so its
// commands continue to count toward groupIsLarge.
func (x *executor) releaseLocks() {
	commands, busy := x.commands, x.busy
	x.commitGroup()
	x.commands, x.busy, x.releasedAt = commands, busy, commands
}

// afterCollision returns the verdict for a request that found one of its slots locked. A sole loop
// does not retry: it collides only with workers and background work, which hold locks for longer.
func (x *executor) afterCollision(c *conn) verdict {
	x.stats.Add(stats.Collisions, 1)
	c.collisions += 1 + len(x.slots)/slotsPerCollision
	if x.lockedRun == 0 || c.collisions >= maxCollisions || c.Waits() {
		return wouldBlock
	}
	x.releaseLocks()
	return contended
}
