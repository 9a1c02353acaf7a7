package searchnet

import (
	"crypto/sha256"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/index"
)

// op selects what a request does. Its values and the names of the exported fields below are sent
// between nodes, so they must not change. Nodes ignore fields that they do not know.
type op uint8

const (
	// These read the slots of a request.
	opSearch op = iota + 1
	opTagValues
	opInfo
	opAggregate
	opDeleteKeys

	// opNext continues the aggregation that is open on the connection.
	opNext

	// opDefine changes a definition on its home node; see Service.define.
	opDefine
	// opResolve returns the entry of an index or alias.
	opResolve
	// opCompare returns the catalog unless it has the given digest.
	opCompare
	// opMerge stores the entries that are newer. A replica waits for them to arrive in its log.
	opMerge
	// opReconcile makes a primary exchange catalogs with all others.
	opReconcile

	// opSeries runs a label query on the slots of a request.
	opSeries

	// opProbe does nothing. Only release 1.0.0-rc.1 sends it.
	opProbe
	// opSpelling reads the slots of a request.
	opSpelling
	// opExtendedSearch is the same as opSearch. Only release 1.0.0-rc.1 sends it.
	opExtendedSearch

	// opNewer returns the entry of a name if it is newer than the given one.
	opNewer
	// opUpdate is like opMerge for an update.
	opUpdate
	// opIdle returns the time since a node has last used a temporary index.
	opIdle
)

func (o op) readsSlots() bool {
	return o >= opSearch && o <= opDeleteKeys || o == opSeries || o == opSpelling || o == opExtendedSearch
}

type digest = [sha256.Size]byte

type request struct {
	Op op
	// Timeout is the time that the coordinator has left, or 0 for unlimited.
	Timeout time.Duration

	// Slots holds the slots for which results are requested. It is nil in standalone mode.
	Slots *slotSet
	// Replica allows a replica to answer. Importing asks for the keys that have arrived in slots
	// that are being moved key by key.
	Replica, Importing bool

	// Search holds the query of every op that reads slots, and the name for opResolve.
	Search *search.Request
	Field  string
	Spec   *aggregate.Spec
	Series *seriesQuery
	// Distance is the edit distance of opSpelling.
	Distance int
	// IdleAt is set if an opDeleteKeys expires an index. It holds each node's response.Clock.
	IdleAt map[slotmap.NodeID]int64

	Change  *change
	Entries []index.Entry
	Update  *update
	Digest  *digest
	// Missed is set if an opMerge repairs a catalog, instead of distributing a new change.
	Missed bool
}

type response struct {
	Err *remoteError

	// Served holds the slots that the response covers. Keys of the slots in Migrating may also be
	// on the given nodes.
	Served    *slotSet
	Migrating map[slotmap.NodeID][]uint16
	// Counted lists the keys of those slots that the response covers.
	Counted [][]byte

	Result *search.Result
	Values []string
	Info   *index.Info
	Series []search.SeriesRows
	// NextSeries is the name at which the next page of a label query starts, or "".
	NextSeries string

	Spelling *search.Spelling

	// Rows is the next batch of an aggregation. If More is set, opNext returns further ones.
	Rows     []expr.Row
	More     bool
	Warnings []string

	// Idle answers opIdle, as of the node's Clock in Unix milliseconds.
	Idle  time.Duration
	Clock int64

	Entries []index.Entry
	Same    bool // the catalog has the request's digest

	node slotmap.NodeID // the node that answered
	rest batchSource    // set if More is
}
