package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
)

// progress is stored in JSON on each shard of a standby. Every later release must read it.
type progress struct {
	// The progress is valid only for these clusters and this term. A restored backup has another
	// ID.
	Cluster string `json:"cluster"`
	Source  string `json:"source"`
	Term    uint64 `json:"term"`
	// Sequence counts the saves, and continues from the progress that a writer resumes from.
	// Generation is that writer's.
	Sequence   uint64 `json:"sequence"`
	Generation uint64 `json:"generation"`

	// Shards has the IDs of the standby's shards that hold the copy. If one of them has lost all
	// its slots, they may have been reassigned without their keys.
	Shards []string `json:"shards,omitempty"`

	// State is load.MirrorProgress.State, or empty if all keys have to be copied.
	State string `json:"state"`
	// Complete is set once all slots have been copied. A later resync leaves it set, because it
	// only replaces keys with newer values. The other two are those of load.MirrorProgress.
	Complete   bool `json:"complete"`
	Copying    bool `json:"copying"`
	Consistent bool `json:"consistent"`
	// Drained is a generation in which the source was fenced, once the standby has all its writes.
	Drained uint64 `json:"drained,omitempty"`

	// Connected is set if the source responds to the writer, at one of Nodes.
	Connected bool     `json:"connected"`
	Nodes     []string `json:"nodes,omitempty"`
	// Problem is the reason why functions, indexes or users are not being copied.
	Problem string `json:"problem,omitempty"`
}

// saved is a progress with its times, as the nodes report them.
type saved struct {
	progress
	shard    string
	age, lag time.Duration
	// completeUntil is the time of lag on this process's clock, rounded toward the past.
	completeUntil time.Time
}

// readProgress returns a shard's progress, which is empty unless it is valid for source and term.
func (c *Cluster) readProgress(conn *remote.Conn, source string, term uint64) (saved, error) {
	asked := time.Now()
	v, err := conn.Must("CAIRN.STANDBY", "PROGRESS")
	s := saved{
		shard: v.Field("shard").Text,
		age:   time.Duration(v.Field("age-ms").Int()) * time.Millisecond, lag: time.Duration(v.Field("lag-ms").Int()) * time.Millisecond,
	}
	s.completeUntil = asked.Add(-s.lag)
	if json.Unmarshal([]byte(v.Field("progress").Text), &s.progress) != nil || s.Cluster != c.ID || s.Source != source || s.Term != term {
		s.progress = progress{Cluster: c.ID, Source: source, Term: term}
	}
	return s, err
}

// progress returns the progress that holds for all shards, which is the oldest. Of two with the
// same sequence number, that of the later writer is older, because it has resumed from an earlier
// one.
func (c *Cluster) progress(ctx context.Context, source string, term uint64) (saved, error) {
	all, err := survey(ctx, c, func(conn *remote.Conn) (saved, error) { return c.readProgress(conn, source, term) })
	if err != nil {
		return saved{}, err
	}
	oldest := slices.MinFunc(all, func(a, b saved) int {
		return cmp.Or(cmp.Compare(a.Sequence, b.Sequence), cmp.Compare(b.Generation, a.Generation))
	})
	var shards, holders []string
	for _, s := range all {
		oldest.age, oldest.lag = max(oldest.age, s.age), max(oldest.lag, s.lag)
		if s.completeUntil.Before(oldest.completeUntil) {
			oldest.completeUntil = s.completeUntil
		}
		shards, holders = append(shards, s.shard), append(holders, s.Shards...)
	}
	if oldest.Shards = shards; len(without(holders, shards)) > 0 {
		oldest.State, oldest.Complete, oldest.Consistent, oldest.Drained = "", false, false, 0
	}
	return oldest, nil
}

var (
	errLostWrites = errors.New("a shard of the standby has lost writes")
	errLostShard  = errors.New("a shard has left the standby, so all keys are copied again")
)

// save stores p on all shards, and returns their IDs. c must be a writer. It fails rather than
// conceal that one of p.Shards is gone, or lacks the preceding progress. A writer must not repeat a
// failed call, because a new primary may lack the writes that p covers.
func (c *Cluster) save(ctx context.Context, p progress, completeUntil time.Time) (shards []string, err error) {
	text, err := json.Marshal(&p)
	if err != nil {
		return nil, err
	}
	shards, err = survey(ctx, c, func(conn *remote.Conn) (string, error) {
		stored, err := c.readProgress(conn, p.Source, p.Term)
		if err != nil {
			return "", err
		}
		if stored.Sequence+1 < p.Sequence && slices.Contains(p.Shards, stored.shard) {
			return "", remote.Permanent(errLostWrites)
		}
		_, err = conn.Must("CAIRN.STANDBY", "SAVE", strconv.FormatInt(time.Since(completeUntil).Milliseconds(), 10), string(text))
		return stored.shard, err
	})
	if err == nil && len(without(p.Shards, shards)) > 0 {
		err = errLostShard
	}
	return shards, err
}

// reset stores the first progress of a term on a fenced cluster, before that becomes a standby.
func (c *Cluster) reset(ctx context.Context, source *Cluster, fenced record, term uint64, state string) error {
	w := c.asWriter(fenced.generation)
	defer w.Close()
	p := progress{
		Cluster: c.ID, Source: fenced.peer, Term: term, Sequence: 1, Generation: fenced.generation,
		State: state, Complete: state != "", Consistent: state != "", Nodes: source.knownNodes(),
	}
	return w.retry(ctx, func() error {
		present, err := w.progress(ctx, p.Source, term)
		if p.Shards = present.Shards; err == nil {
			_, err = w.save(ctx, p, time.Now())
		}
		return err
	})
}
