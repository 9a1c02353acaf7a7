package search

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
)

// Shard answers queries from one store. It is safe for concurrent use.
//
// Its methods take a transaction t that either is nil or holds the world lock. If t is nil, they
// wait until the index is built and reflects all earlier writes, and read a snapshot (snapshot.go).
// Otherwise they never wait, and see the writes of t.
type Shard struct {
	store     *engine.Store
	indexes   *index.Manager
	limits    func() Limits
	cache     *plan.Cache
	txns      sync.Pool
	running   atomic.Int64  // see plan.Account
	preserved atomic.Int64  // like running, for snapshots
	largeTurn chan struct{} // see large.go
}

// NewShard returns a Shard for the indexes of a store. It calls limits for every query.
func NewShard(store *engine.Store, m *index.Manager, limits func() Limits) *Shard {
	s := &Shard{store: store, indexes: m, limits: limits, largeTurn: make(chan struct{}, 1)}
	s.cache = plan.NewCache(func() int64 { return limits().CacheBytes })
	s.txns.New = func() any { return store.NewTxn() }
	return s
}

// CacheBytes returns the memory of the cache that queries share.
func (s *Shard) CacheBytes() int64 { return s.cache.Bytes() }

// Count returns the number of matches, and the log offset on which it depends.
func (s *Shard) Count(ctx context.Context, t *engine.Txn, q *Query) (int64, engine.Offset, error) {
	res, err := s.Search(ctx, t, &Request{Query: *q})
	if err != nil {
		return 0, 0, err
	}
	return res.Total, res.Reach, nil
}

// TagValues returns the distinct tags of a field in ascending order, and the log offset on which
// they depend. It ignores the text of q.
func (s *Shard) TagValues(ctx context.Context, t *engine.Txn, q *Query, field string) ([]string, engine.Offset, error) {
	x := s.newRun(ctx, t, q)
	defer x.close()
	var i int
	err := x.openView(ctx, func() (fields int, err error) {
		var ok bool
		switch i, ok = x.schema.FieldOrPath(field); {
		case !ok:
			return 0, errors.New("No such field") //nolint:staticcheck // Redis's text
		case x.schema.Fields[i].Type != schema.Tag:
			return 0, errors.New("Not a tag field") //nolint:staticcheck // Redis's text
		}
		return i + 1, nil
	})
	if err != nil {
		return nil, 0, MapTimeout(err)
	}
	x.closeSnapshot()
	tags, err := plan.Terms(ctx, x.config(), i)
	return tags, x.barrier, MapTimeout(err)
}

// run is the state of one query on a shard.
type run struct {
	ctx        context.Context // of the current call, for the callbacks of package plan
	shard      *Shard
	q          *Query
	limits     Limits
	memory     plan.Account
	txn        *engine.Txn
	ownTxn     bool // txn is from the pool, and locks each slot that it reads
	hasTurn    bool // see large.go
	retried    bool // an earlier attempt has lost its snapshot
	streams    bool // the query cannot be repeated once it has returned rows
	partial    bool // the query has disregarded an omitted key
	usesShapes bool // the query has a GEOSHAPE condition
	barrier    engine.Offset

	snapshot *snapshot // nil in a transaction, and once the query reads no more keys
	entry    index.Entry
	loader   *source.Loader // nil if the query returns no fields
	view     *index.View
	schema   *schema.Schema
	parts    parts
	parsed   *query.Query
	scorer   plan.Scorer
	matches  *plan.Matches
	decoded  [1][]float32 // reused by storedVectors

	profile Profile
	lapEnd  time.Time
}

func (s *Shard) newRun(ctx context.Context, t *engine.Txn, q *Query) *run {
	x := &run{ctx: ctx, shard: s, q: q, limits: s.limits(), txn: t, lapEnd: time.Now()}
	x.memory = plan.Account{Limit: x.limits.MaxBytes, Shared: &s.running}
	if t == nil {
		x.txn, x.ownTxn = s.txns.Get().(*engine.Txn), true
		x.txn.ResetBarrier()
	}
	return x
}

// close releases the query's resources. It is idempotent.
func (x *run) close() {
	x.closeView()
	if x.ownTxn {
		x.shard.txns.Put(x.txn)
	}
	x.txn, x.ownTxn = nil, false
}

// lap adds the time since its last call to a phase of the profile.
func (x *run) lap(phase *time.Duration) {
	now := time.Now()
	*phase += now.Sub(x.lapEnd)
	x.profile.Total += now.Sub(x.lapEnd)
	x.lapEnd = now
}

// MapTimeout replaces an expired deadline with ErrTimeout.
func MapTimeout(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return ErrTimeout
	}
	return err
}

// define records the definition of the index, if it has the version that the query expects.
func (x *run) define() error {
	var ok bool
	switch x.entry, x.schema, ok = x.shard.indexes.Resolve(x.q.DB, x.q.Index); {
	case !ok:
		return index.ErrNoIndex
	case x.q.Version != (index.Version{}) && x.q.Version != x.entry.Version:
		return ErrVersion
	}
	return nil
}

// parse sets x.parsed and x.scorer.
func (x *run) parse(q *Query) (err error) {
	o := q.Options
	if o.Synonyms == nil {
		o.Synonyms = x.entry.Synonyms
	}
	if x.parsed, err = query.Parse(x.schema, q.Text, o); err != nil {
		return err
	}
	if k, limit := x.parsed.KNN, x.limits.MaxResults; k != nil && limit > 0 && k.K > limit {
		return fmt.Errorf("KNN k exceeds maximum of %d; see search-max-search-results", limit)
	}
	x.usesShapes = x.usesShapes || hasShapeCondition(x.parsed)
	x.scorer, err = plan.ParseScorer(q.Scorer)
	return err
}

func (x *run) config() plan.Config {
	c := plan.Config{
		Schema: x.schema, Query: x.parsed, Parts: x.parts, InKeys: x.q.InKeys, Scorer: x.scorer,
		Vectors: x.storedVectors, Warm: x.warmVectors, SortValue: x.sortValue, Memory: &x.memory,
		Truncated: x.omitTruncated,
	}
	if x.scorer == plan.Hamming {
		c.Payload, c.StoredPayload = x.q.Payload, x.storedPayload
	}
	if x.limits.CacheBytes > 0 {
		c.Cache = x.shard.cache
	}
	return c
}

// match finds the matches of x.parsed in the view.
func (x *run) match(ctx context.Context, profile bool) (err error) {
	c := x.config()
	c.Profile = profile
	x.matches, err = plan.Run(ctx, c)
	x.lap(&x.profile.Matching)
	return err
}

// k returns the k of KNN, or -1.
func (x *run) k() int {
	if x.parsed.KNN == nil {
		return -1
	}
	return x.parsed.KNN.K
}
