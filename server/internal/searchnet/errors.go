package searchnet

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/server/resp"
)

// The texts of these errors are sent to clients verbatim. A missing index is index.ErrNoIndex.
//
//nolint:staticcheck // clients match Redis's capitalized texts
var (
	ErrIndexExists  = errors.New("Index already exists")
	ErrAliasExists  = errors.New("Alias already exists")
	ErrNoAlias      = errors.New("Alias does not exist")
	ErrNoCursor     = errors.New("Cursor not found")
	ErrNoPermission = errors.New("NOPERM User does not have the required permissions to query the index")

	errAliasIsIndex   = errors.New("Alias conflicts with an existing index name")
	errTooManyCursors = errors.New("Failed to allocate cursor: too many cursors are open on this node")
)

var (
	errLoading      = errors.New(resp.ErrLoading)
	errClusterDown  = errors.New("CLUSTERDOWN A shard that the index needs is not available")
	errSlotsLost    = errors.New("TRYAGAIN A shard lost slots before their results were read; run the query again")
	errNested       = errors.New("ERR search commands inside MULTI or a script require that this node serves all slots of the index")
	errNestedCursor = errors.New("ERR this cursor cannot be read inside MULTI or a script")
	errUncertain    = errors.New(resp.ErrWriteUncertain + "the node that decides this definition did not reply")
	errPlainBus     = errors.New("ERR search across nodes requires cluster-bus-secret or tls-cluster, because clients are restricted but the cluster bus is not")
	errTooLarge     = errors.New("ERR the request or its result is too large to be sent between nodes")
	errProtocol     = errors.New("ERR invalid search request from another node")

	// errNotServed means that a node did not execute a request, and that it is safe to retry.
	errNotServed = errors.New("TRYAGAIN the node does not serve the slots")
)

// partialWarning accompanies a result that lacks some slots.
const partialWarning = "Some shards are not available; the results are partial"

// sentinels lists the errors that errors.Is still matches after they are sent to another node.
// Their positions are sent on the wire, so new ones go at the end.
var sentinels = []error{
	errNotServed, index.ErrNoIndex, search.ErrVersion, search.ErrTimeout,
	ErrIndexExists, ErrAliasExists, ErrNoAlias, engine.ErrReadOnly, engine.ErrUncertain,
	plan.ErrMemory, series.ErrTooManyEmpty,
}

// remoteError is an error returned by another node.
type remoteError struct {
	Text     string
	Sentinel int // 1 + the position in sentinels, or 0
}

func newRemoteError(err error) *remoteError {
	e := &remoteError{Text: err.Error()}
	for i, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			e.Sentinel = i + 1
			break
		}
	}
	return e
}

func (e *remoteError) Error() string { return e.Text }

func (e *remoteError) Unwrap() error {
	if e.Sentinel < 1 || e.Sentinel > len(sentinels) {
		return nil
	}
	return sentinels[e.Sentinel-1]
}
