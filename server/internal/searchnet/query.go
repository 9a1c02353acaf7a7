package searchnet

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/server/internal/budget"
)

// Definition is one version of an index.
type Definition struct {
	Entry  index.Entry
	Schema *schema.Schema
}

// resolve returns the index that a name or alias refers to in this node's catalog. This counts as
// a use of a temporary index.
func (s *Service) resolve(db int, name string) (Definition, error) {
	a, err := s.acquire()
	if err != nil {
		return Definition{}, err
	}
	defer a.release()
	e, sc, ok := a.indexes.Resolve(db, name)
	if !ok || name == search.LabelIndex {
		return Definition{}, index.ErrNoIndex
	}
	if sc.Temporary > 0 {
		s.noteUse(a, db, e.Name)
	}
	return Definition{e, sc}, nil
}

// lookupTimeout limits how long a node waits for the home node of an unknown name to resolve it;
// see define.
const lookupTimeout = time.Second

// Lookup returns the index that a name or alias refers to, if the caller may read its keys. A
// cluster node that does not know the name asks the name's home node (see define), because it may
// have missed the definition.
func (s *Service) Lookup(ctx context.Context, c Caller, name string) (Definition, error) {
	return c.permitted(s.find(ctx, c, name))
}

// LookupLocally is like Lookup, but uses only this node's catalog, so the caller may hold locks.
func (s *Service) LookupLocally(c Caller, name string) (Definition, error) {
	return c.permitted(s.resolve(c.DB, name))
}

func (c Caller) permitted(def Definition, err error) (Definition, error) {
	if err == nil && !c.Permit(def.Schema.Prefixes, false) {
		return Definition{}, ErrNoPermission
	}
	return def, err
}

func (s *Service) find(ctx context.Context, c Caller, name string) (Definition, error) {
	if def, err := s.resolve(c.DB, name); !errors.Is(err, index.ErrNoIndex) {
		return def, err
	}
	home := s.view().Owner(keys.Slot([]byte(name)))
	if c.Txn != nil || home == nil || home.Myself {
		return Definition{}, index.ErrNoIndex
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	res, err := s.call(ctx, home.ID, &request{Op: opResolve, Search: &search.Request{DB: c.DB, Index: name}})
	if err != nil || len(res.Entries) == 0 {
		return Definition{}, index.ErrNoIndex //nolint:nilerr // this node's catalog decides
	}
	sc, err := schema.Parse(res.Entries[0].Args)
	return Definition{res.Entries[0], sc}, err
}

// timeoutOf returns the effective value of search.Query.Timeout. It is not positive if there is none.
func (s *Service) timeoutOf(timeout time.Duration) time.Duration {
	return cmp.Or(timeout, s.o.Config.Search().Timeout)
}

// WithTimeout returns a context that ends after a search.Query.Timeout.
func (s *Service) WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout = s.timeoutOf(timeout); timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, timeout)
}

// coordinate calls attempt with the index of q and a copy of q that is bound to it. It starts again
// if the definition changes meanwhile, and also, with a new timeout, after it has waited for
// memory.
func (s *Service) coordinate(ctx context.Context, c Caller, q search.Query, attempt func(context.Context, Definition, search.Query) error) error {
	growStack()
	s.queries.Add(1)
	if err := s.ReserveParsed(ctx, q.Text); err != nil {
		return err
	}
	return budget.TaskOf(ctx).Repeat(func() error {
		ctx, cancel := s.WithTimeout(ctx, q.Timeout)
		defer cancel()
		var retry backoff
		for {
			def, err := s.Lookup(ctx, c, q.Index)
			if err != nil {
				return err
			}
			err = attempt(ctx, def, s.bind(q, def))
			if !errors.Is(err, search.ErrVersion) || c.Txn != nil || !retry.wait(ctx, unavailableTimeout) {
				return s.countTimeout(err)
			}
		}
	})
}

func (s *Service) countTimeout(err error) error {
	if err = search.MapTimeout(err); errors.Is(err, search.ErrTimeout) {
		s.timeouts.Add(1)
	}
	return err
}

// bind completes a query with its definition and this node's settings, so that all shards agree.
func (s *Service) bind(q search.Query, def Definition) search.Query {
	conf := s.o.Config.Search()
	q.DB, q.Index, q.Version, q.Slots = def.Entry.DB, def.Entry.Name, def.Entry.Version, nil
	o := &q.Options
	o.Dialect = cmp.Or(o.Dialect, conf.Dialect)
	o.MaxExpansions, o.MinPrefix = conf.MaxExpansions, conf.MinPrefix
	q.AllowPartial = conf.PartialResults
	return q
}

// Search answers FT.SEARCH from all shards, with Offset and Limit applied.
func (s *Service) Search(ctx context.Context, c Caller, r *search.Request) (res *search.Result, err error) {
	err = s.coordinate(ctx, c, r.Query, func(ctx context.Context, def Definition, q search.Query) error {
		bound := *r
		if bound.Query = q; r.Companion != nil {
			bound.Companion = new(*r.Companion)
			bound.Companion.Query = s.bind(r.Companion.Query, def)
		}
		res, err = s.gather(ctx, c, def, &bound)
		return err
	})
	return res, err
}

func (s *Service) gather(ctx context.Context, c Caller, def Definition, r *search.Request) (*search.Result, error) {
	partial := false
	res, err := search.Gather(ctx, r, s.shardsOf(def), func(ctx context.Context, r *search.Request) ([]*search.Result, error) {
		g, err := s.scatter(ctx, c, def, &request{Op: opSearch, Search: r})
		if err != nil {
			return nil, err
		}
		partial = partial || g.partial
		results := make([]*search.Result, len(g.parts))
		for i, p := range g.parts {
			if results[i] = p.Result; p.Result == nil {
				return nil, errProtocol
			}
		}
		return results, nil
	})
	if err == nil && partial {
		res.Warnings = append(res.Warnings, partialWarning)
	}
	return res, err
}

// shardsOf returns the number of shards that can hold keys of an index.
func (s *Service) shardsOf(def Definition) int {
	if s.o.Cluster == nil {
		return 1
	}
	return min(len(s.currentLayout().shards), slotsOfPrefixes(def.Schema.Prefixes).Len())
}

// TagValues returns the sorted, distinct values of a tag field.
func (s *Service) TagValues(ctx context.Context, c Caller, name, field string) (values []string, err error) {
	err = s.coordinate(ctx, c, matchAllQuery(name), func(ctx context.Context, def Definition, q search.Query) error {
		g, err := s.scatter(ctx, c, def, &request{Op: opTagValues, Search: &search.Request{Query: q}, Field: field})
		if err != nil {
			return err
		}
		for _, p := range g.parts {
			values = append(values, p.Values...)
		}
		return nil
	})
	slices.Sort(values)
	return slices.Compact(values), err
}

func matchAllQuery(name string) search.Query { return search.Query{Index: name, Text: "*"} }

// catalogFormat is the first data format in which nodes store definitions and time series.
const catalogFormat = 2
