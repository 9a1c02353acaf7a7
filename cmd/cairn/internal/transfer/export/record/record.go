// Package record defines the files that cairn export writes and cairn load reads: JSON Lines and
// CSV, with one record in each line or row. docs/reference/export.md defines both formats. Every
// release must be able to read the files of earlier ones.
//
// A Builder turns the contents of a value into records of bounded size, a Writer encodes them, and
// a Reader decodes them. A CSV row is decoded by converting it to the JSON object of its record.
package record

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
)

// Format is a file format.
type Format string

// The formats.
const (
	JSONL Format = "jsonl"
	CSV   Format = "csv"
	// Parquet is written only by package table.
	Parquet Format = "parquet"
)

// The names of the types that have a readable form, as TYPE returns them.
const (
	TypeString = "string"
	TypeList   = "list"
	TypeSet    = "set"
	TypeZSet   = "zset"
	TypeHash   = "hash"
	TypeStream = "stream"
	TypeJSON   = "ReJSON-RL"
	TypeSeries = "TSDB-TYPE"
	TypeArray  = "array"
	TypeBloom  = "MBbloom--"
	TypeCuckoo = "MBbloomCF"
)

// typeNamed returns the type that a file names, in any case.
func typeNamed(name string) string {
	name = strings.ToLower(strings.TrimSpace(name))
	return cmp.Or(typeNames[name], name)
}

var typeNames = map[string]string{
	"rejson-rl": TypeJSON, "json": TypeJSON, "tsdb-type": TypeSeries, "timeseries": TypeSeries,
	"mbbloom--": TypeBloom, "mbbloomcf": TypeCuckoo,
}

// Record is a key with its value, or with a part of it. Times are Unix milliseconds.
type Record struct {
	DB       int
	Key      string
	Type     string
	ExpireAt int64 // 0 for no expiry

	// Part numbers the records of a value that is split, from 1. It is 0 for a complete value.
	Part int
	More bool // another part follows

	Text        string       // of a string or a JSON document
	Continues   int          // the number of a document's containers that the previous part has left open
	Elements    []Element    // of a collection, an array, a time series or a filter
	Series      *Series      // in the first part of a time series
	NextIndex   string       // in one part of an array: the index for ARINSERT, unless it is 0
	Stream      *Stream      // in the first part of a stream
	Groups      []Group      // a group or consumer is repeated if it continues in the next part
	Idempotency *Idempotency // its limits and totals are repeated if it continues in the next part
	Entries     []Entry
	Dump        string // the DUMP payload of a value without a readable form, or a piece of it
}

// Element is an element of a list, a member of a set or sorted set, or a field of a hash. The name
// is a decimal number for an array (the index), a time series (the time, with the value in Score)
// and a filter (the iterator of a chunk from SCANDUMP).
type Element struct {
	Name     string
	Value    string // of a field
	Score    float64
	ExpireAt int64
}

// Stream is the state of a stream apart from its entries and groups.
type Stream struct {
	LastID, MaxDeletedID types.StreamID
	EntriesAdded         uint64
}

// Idempotency is the state with which a stream detects repeated entries.
type Idempotency struct {
	rdb.Idempotency
	Records []types.IdempotencyRecord
}

// Entry is an entry of a stream.
type Entry struct {
	ID     string
	Fields []string // alternating names and values
}

// Group is a consumer group.
type Group struct {
	Name        string
	LastID      types.StreamID
	EntriesRead int64 // types.UnknownRead if unknown
	Consumers   []Consumer
}

// Consumer is a member of a consumer group.
type Consumer struct {
	Name         string
	Seen, Active int64 // -1 for never
	Pending      []Pending
}

// Pending is an entry that was delivered but not acknowledged.
type Pending struct {
	ID         types.StreamID
	Delivered  int64
	Deliveries uint64
}

// ParseID parses a stream ID. The sequence number is optional.
func ParseID(text string) (id types.StreamID, ok bool) {
	ms, seq, hasSeq := strings.Cut(text, "-")
	var err error
	if id.Ms, err = strconv.ParseUint(ms, 10, 64); err == nil && hasSeq {
		id.Seq, err = strconv.ParseUint(seq, 10, 64)
	}
	return id, err == nil
}

// VisitStream passes the contents of a stream's record to a visitor.
func (r *Record) VisitStream(to rdb.StreamVisitor) (err error) {
	if s := r.Stream; s != nil {
		err = to.Stream(s.LastID, s.MaxDeletedID, s.EntriesAdded)
	}
	for i := 0; i < len(r.Groups) && err == nil; i++ {
		err = r.Groups[i].visit(to)
	}
	if m := r.Idempotency; m != nil && err == nil {
		err = to.Idempotency(m.Idempotency)
		for i := 0; i < len(m.Records) && err == nil; i++ {
			err = to.IdempotencyRecord(m.Records[i])
		}
	}
	for i := 0; i < len(r.Entries) && err == nil; i++ {
		id, _ := ParseID(r.Entries[i].ID)
		fields := make([][]byte, len(r.Entries[i].Fields))
		for j, f := range r.Entries[i].Fields {
			fields[j] = []byte(f)
		}
		err = to.Entry(id, fields)
	}
	return err
}

func (g *Group) visit(to rdb.StreamVisitor) error {
	err := to.Group([]byte(g.Name), g.LastID, g.EntriesRead)
	for i := 0; i < len(g.Consumers) && err == nil; i++ {
		c := &g.Consumers[i]
		err = to.Consumer([]byte(c.Name), c.Seen, c.Active)
		for j := 0; j < len(c.Pending) && err == nil; j++ {
			err = to.Pending(c.Pending[j].ID, c.Pending[j].Delivered, c.Pending[j].Deliveries)
		}
	}
	return err
}
