package migrate

import "time"

const (
	// shortRound is the duration of a catch-up round below which the backlog counts as small.
	shortRound = 10 * time.Millisecond
	// Under sustained writes, no round is shorter than a sync of the target's slowest disk. After
	// flatRounds without improvement a looser limit applies, and after manyFlatRounds the loosest.
	flatRounds     = 3
	manyFlatRounds = 20
)

// catchUp decides from the durations of catch-up rounds when to suspend commands.
type catchUp struct {
	shortest time.Duration
	flat     int // rounds since shortest last fell by a tenth
}

// converged records a round, and reports whether more rounds would not shorten the pause.
func (c *catchUp) converged(took time.Duration) bool {
	if c.flat++; c.shortest == 0 || took < c.shortest*9/10 {
		c.shortest, c.flat = took, 0
	}
	return took < shortRound ||
		c.flat >= flatRounds && took < min(2*c.shortest, finishTimeout/4) ||
		c.flat >= manyFlatRounds && took < finishTimeout*3/4
}
