// Package searchcheck compares the answers of a running server's indexes with the evaluation of
// every key. The fault runners use it with the random workloads of package searchtest.
package searchcheck

import (
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/cairndb/cairn/engine/search/searchtest"
	"github.com/cairndb/cairn/server/wire"
)

// Do sends one command, and returns an error reply as an error.
type Do func(args ...string) (wire.Value, error)

// ErrWrong marks an incorrect answer, as opposed to a command that failed.
var ErrWrong = errors.New("the index disagrees with the keys")

// Index is a random index and the known state of its keys. It is for one goroutine at a time.
type Index struct {
	*searchtest.Workload
	Name  string
	model *searchtest.Model
}

// New returns an index on at most this many keys. It sends nothing.
func New(seed uint64, name string, keys int) *Index {
	w := searchtest.New(seed, name, keys)
	return &Index{Workload: w, Name: name, model: searchtest.NewModel(w.Schema())}
}

// Define creates the index. It can be repeated after an attempt whose outcome is unknown.
func (x *Index) Define(do Do) error {
	if _, err := do(x.Create()...); err != nil && !wire.IsReply(err, "Index already exists") {
		return fmt.Errorf("%q: %w", x.Create(), err)
	}
	return nil
}

// Backfilled returns an error while the index is still reading the keys that existed before it was
// created.
func (x *Index) Backfilled(do Do) error {
	v, err := do("FT.INFO", x.Name)
	if err == nil && v.Field("indexing").Text != "0" {
		err = fmt.Errorf("index %s is still backfilling", x.Name)
	}
	return err
}

// Read replaces the known state with the server's keys, and reports whether they differed.
func (x *Index) Read(do Do) (changed bool, err error) {
	for _, key := range x.Keys() {
		v, err := readKey(do, key)
		if err != nil {
			return changed, fmt.Errorf("reading %s: %w", key, err)
		}
		if old, _ := x.model.Get(key); old.JSON != v.JSON || !maps.Equal(old.Hash, v.Hash) {
			x.model.Set(key, v)
			changed = true
		}
	}
	return changed, nil
}

// readKey returns the zero Value for a key that is absent or that no index can cover.
func readKey(do Do, key string) (value searchtest.Value, err error) {
	v, err := do("TYPE", key)
	switch {
	case err != nil:
	case v.Text == "hash":
		v, err = do("HGETALL", key)
		value.Hash = map[string]string{}
		for i := 0; i+1 < len(v.Elems); i += 2 {
			value.Hash[v.Elems[i].Text] = v.Elems[i+1].Text
		}
	case v.Text == "ReJSON-RL":
		v, err = do("JSON.GET", key)
		value.JSON = v.Text
	}
	return value, err
}

// Verify compares the number of documents and the answers to random queries with the known state.
// If sharded is set, scores are not compared, because each shard has its own statistics.
func (x *Index) Verify(do Do, queries int, sharded bool) error {
	v, err := do("FT.INFO", x.Name)
	if err != nil {
		return fmt.Errorf("FT.INFO %s: %w", x.Name, err)
	}
	if got := v.Field("num_docs").Text; got != strconv.Itoa(x.model.Docs()) {
		return x.wrong(fmt.Errorf("num_docs is %s, want %d", got, x.model.Docs()))
	}
	for i := range queries {
		s := x.Search()
		if i == 0 {
			s = x.Everything()
		}
		if err := x.CheckQuery(do, s, sharded); err != nil {
			return err
		}
	}
	return nil
}

// Everything returns a query for the names of all documents.
func (x *Index) Everything() *searchtest.Search {
	s := &searchtest.Search{Index: x.Name, Text: "*", NoContent: true, Limit: len(x.Keys())}
	s.Options.Dialect, s.Options.Slop = 2, -1
	return s
}

// CheckQuery sends a query and compares its answer with the known state.
func (x *Index) CheckQuery(do Do, s *searchtest.Search, sharded bool) error {
	v, err := do(s.Args()...)
	if err != nil {
		return fmt.Errorf("%q: %w", s.Args(), err)
	}
	hits, err := parseHits(s, v)
	switch {
	case err != nil:
	case sharded:
		err = x.model.CheckSharded(s, v.Elems[0].Int(), hits)
	default:
		err = x.model.Check(s, v.Elems[0].Int(), hits)
	}
	if err != nil {
		return x.wrong(err)
	}
	return nil
}

func (x *Index) wrong(err error) error {
	return fmt.Errorf("%w: %w\nindex: %q", ErrWrong, err, x.Create())
}

// parseHits reads a RESP2 reply: the total, then each hit's key, score and content.
func parseHits(s *searchtest.Search, v wire.Value) (hits []searchtest.Hit, err error) {
	width := 1
	if s.WithScores {
		width++
	}
	if !s.NoContent {
		width++
	}
	if len(v.Elems) == 0 || (len(v.Elems)-1)%width != 0 {
		return nil, fmt.Errorf("%q: malformed reply %.200s", s.Args(), v)
	}
	for rest := v.Elems[1:]; len(rest) > 0; rest = rest[width:] {
		h := searchtest.Hit{Key: rest[0].Text}
		if s.WithScores {
			if h.Score, err = strconv.ParseFloat(rest[1].Text, 64); err != nil {
				return nil, fmt.Errorf("%q: the score of %s: %w", s.Args(), h.Key, err)
			}
		}
		if !s.NoContent && len(rest[width-1].Elems) == 0 {
			return nil, fmt.Errorf("%q: %s has no content", s.Args(), h.Key)
		}
		hits = append(hits, h)
	}
	return hits, nil
}
