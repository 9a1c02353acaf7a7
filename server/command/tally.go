package command

import (
	"slices"
	"time"

	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/node"
)

// tally buffers the statistics of a script's commands. On the event loop they are recorded only
// when the script ends, because a script that has to run again would otherwise be counted twice.
type tally struct {
	calls        []talliedCall
	errors       [][]byte
	hits, misses uint64
}

type talliedCall struct {
	cmd    *Command
	took   time.Duration
	failed bool
}

// maxRetainedCalls is the largest capacity of calls that a tally keeps for reuse.
const maxRetainedCalls = 1024

// end records the buffered statistics, unless the script will run again, and resets the tally.
func (t *tally) end(c *Ctx, again bool) {
	if !again {
		var now *tally
		for _, call := range t.calls {
			now.call(c, call.cmd, call.took, call.failed)
		}
		for _, text := range t.errors {
			now.error(c.Node, text)
		}
		now.lookups(c, t.hits, t.misses)
	}
	*t = tally{calls: t.calls[:0]}
	if cap(t.calls) > maxRetainedCalls {
		t.calls = nil
	}
}

func (c *Ctx) shard() *stats.Shard {
	if c.Stats != nil {
		return c.Stats
	}
	return c.Node.Stats.Shared
}

// The methods below record immediately if the tally is nil.

func (t *tally) call(c *Ctx, cmd *Command, took time.Duration, failed bool) {
	if t == nil {
		c.shard().Of(cmd.index).Record(took, failed, c.Node.Config.LatencyTracking())
		return
	}
	t.calls = append(t.calls, talliedCall{cmd, took, failed})
}

// error counts an error reply, without its leading '-'.
func (t *tally) error(n *node.Node, text []byte) {
	if t == nil {
		n.Stats.CountError(text)
		return
	}
	t.errors = append(t.errors, slices.Clone(text))
}

// lookups counts keyspace hits and misses.
func (t *tally) lookups(c *Ctx, hits, misses uint64) {
	if t != nil {
		t.hits += hits
		t.misses += misses
		return
	}
	if hits != 0 {
		c.shard().Add(stats.Hits, hits)
	}
	if misses != 0 {
		c.shard().Add(stats.Misses, misses)
	}
}
