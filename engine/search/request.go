// Package search answers queries on one shard, and merges the results of several shards. It waits
// for the index, masks slots and expired keys, runs package plan on the segments, and loads the
// results from the store. It is independent of the wire protocol and the network; all requests and
// results can be encoded with gob. The package is not a stable API.
package search

import (
	"errors"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/source"
)

// The text of each error is the reply to the client.
//
//nolint:staticcheck // clients match Redis's capitalized texts
var (
	// ErrTimeout means that a query ran out of time.
	ErrTimeout = errors.New("Timeout limit was reached")
	// ErrVersion means that the shard has a different version of the definition from Query.Version.
	ErrVersion = errors.New("TRYAGAIN the definition of the index is changing")
)

// The columns of a row that are not fields.
const (
	KeyColumn   = "__key"
	ScoreColumn = "__score"
)

// Limits bounds the queries of a shard. Zero means unlimited.
type Limits struct {
	// MaxResults bounds Offset+Limit, and the k of KNN.
	MaxResults int
	// MaxBytes bounds the memory of all running queries together, loaded fields included. A query
	// that needs less than 1 MiB never fails because of others.
	MaxBytes int64
	// CacheBytes is the size of the cache that all queries share. Zero disables it.
	CacheBytes int64
}

// Query selects documents.
type Query struct {
	DB      int
	Index   string        // an index or an alias
	Version index.Version // of the definition; zero accepts any
	Text    string
	Options query.Options
	Scorer  string         // empty for BM25STD
	Payload []byte         // for the scorer HAMMING
	InKeys  [][]byte       // if not empty, only these keys can match
	Slots   *index.SlotSet // nil for all slots
	// Exclude lists the keys that another shard has counted, which are being migrated to this one.
	Exclude [][]byte
	// AllowPartial replaces the error about a key that cannot be indexed with a warning.
	AllowPartial bool
	// Timeout is applied by the coordinator. Zero selects the default, and a negative value
	// disables the timeout. A Shard ignores Timeout and uses only its context.
	Timeout time.Duration

	// The following optional functions are not sent to other nodes.

	// Pause calls wait, which waits for the index to be built and can take the entire timeout.
	Pause func(wait func() error) error
	// OnView is called once the query's documents are fixed. list returns the keys of those in some
	// slots, or false if there are more than limit.
	OnView func(list KeyLister) error
}

// KeyLister is the argument of Query.OnView.
type KeyLister func(slots *index.SlotSet, limit int) (names [][]byte, ok bool, err error)

// Request asks for the best matches of a query. They are ordered by SortBy if it is set, otherwise
// by distance for KNN, otherwise by descending score. Ties are broken by key name.
type Request struct {
	Query
	SortBy        string // a field, its JSON path, or the name of a yielded distance
	Descending    bool
	Offset, Limit int
	Load          *source.Selection // nil for NOCONTENT
	Highlight     *query.HighlightOptions
	Summarize     *query.SummarizeOptions
	WithScores    bool
	ExplainScore  bool // requires WithScores
	Profile       bool
	// Companion is a second request that runs on the same snapshot of each shard. It shares the
	// index, the slots and Load with this one.
	Companion *Request

	// Gather sets the remaining fields.

	// Skip is the number of best hits that are returned without being loaded or explained.
	Skip int
	// OmitSkipped lets the shard leave those hits out of its result, so it need not read their keys.
	OmitSkipped bool
	// LoadAll also loads the KNN hits that rank after Offset+Limit on their shard. They can be in
	// the final result if nearer documents on other shards displace the hits that rank before them.
	LoadAll bool
	// Winners, if set, restricts loading to the hits with these keys. It requires LoadAll.
	Winners []Hit
}

// Hit is one matching document.
type Hit struct {
	Key      []byte
	Score    float64
	SortKey  expr.Value // the value of Request.SortBy; Null if the document has none
	Distance float64    // for KNN
	Fields   expr.Row   // yielded distances, then the loaded fields
	// Explanation is set for Request.ExplainScore.
	Explanation *Explanation

	Fingerprint uint64 // of the indexed values that the hit was ranked by
	Loaded      bool
}

// Result is the answer of one shard, or the merged answer.
type Result struct {
	Total    int64
	Hits     []Hit
	Omitted  int // the hits that precede Hits; see Request.OmitSkipped
	Warnings []string
	// Complete is false if a node of an earlier release has answered Request.Winners with only those
	// hits.
	Complete bool
	// Companion answers Request.Companion.
	Companion *Result
	// Reach is the reply barrier: the log offset on which a shard's result depends. Merge leaves it
	// zero.
	Reach engine.Offset
	// K is the k of KNN, or -1.
	K int
	// MaxScore is the greatest score of any match, for the scorer BM25STD.NORM.
	MaxScore float64
	// Profile has one entry for each shard, if Request.Profile is set.
	Profile []Profile
}

// Profile describes how one shard ran a query.
type Profile struct {
	Total, Parsing, Waiting, Matching, Ranking, Loading time.Duration

	Segments int
	Scored   int64 // documents whose score or sort key was computed
	Loaded   int64 // keys read from the store
	Root     ProfileNode
}

// ProfileNode describes one node of a query.
type ProfileNode = plan.ProfileNode

// Wanted selects the columns of Rows. Every row also has KeyColumn and the yielded distances. A
// column that a document lacks is absent from its row.
type Wanted struct {
	Load   source.Selection // always read from the store
	Fields []string         // schema fields; read from the index if sortKeyEqualsValue
	Scores bool             // adds ScoreColumn
}
