package wire

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// FeedPosition is the progress of a consumer of CAIRN.CHANGES. It is valid on every node with the
// same log, so it survives restarts and failovers.
type FeedPosition struct {
	// Offset is the start of the next log record. Index of its changes of keys have been read.
	Offset uint64
	Index  int
	// Reach is the offset up to which the values that the consumer has received depend on the log.
	// It is in Term.
	Reach uint64
	Term  FeedTerm
	// Physical maps the logical databases at Offset.
	Physical [128]uint8
}

// FeedTerm is a term of the log.
type FeedTerm struct {
	ID    string
	Start uint64
}

// ErrFeedPosition indicates a position that no node has issued.
var ErrFeedPosition = errors.New("the position is invalid")

// ResyncReason specifies why a consumer must scan some keys.
type ResyncReason string

// The reasons that a node reports.
const (
	// ResyncFlushed stands for FLUSHALL, FLUSHDB, SWAPDB and CLUSTER FLUSHSLOT.
	ResyncFlushed ResyncReason = "flushed"
	// ResyncMoved stands for a slot that has arrived from another shard.
	ResyncMoved ResyncReason = "moved"
)

// AllDatabases is the database of a resync that applies to each of them.
const AllDatabases = -1

// String returns the form that ParseFeedPosition reads. Consumers store it, so every later release
// must read it too. It lists only the databases whose two numbers differ:
//
//	termID-termStart-reach-offset-index[-logical-physical]…
func (p FeedPosition) String() string {
	text := fmt.Appendf(nil, "%s-%d-%d-%d-%d", p.Term.ID, p.Term.Start, p.Reach, p.Offset, p.Index)
	for db, physical := range p.Physical {
		if int(physical) != db {
			text = fmt.Appendf(text, "-%d-%d", db, physical)
		}
	}
	return string(text)
}

// ParseFeedPosition is the inverse of FeedPosition.String.
func ParseFeedPosition(text string) (p FeedPosition, err error) {
	const fixed, maxLen = 4, 2048
	id, rest, _ := strings.Cut(text, "-")
	if len(text) > maxLen {
		return p, ErrFeedPosition
	}
	var n []uint64
	for field := range strings.SplitSeq(rest, "-") {
		number, err := strconv.ParseUint(field, 10, 62)
		if err != nil {
			return p, ErrFeedPosition
		}
		n = append(n, number)
	}
	if len(n) < fixed || len(n)%2 != 0 {
		return p, ErrFeedPosition
	}
	p = FeedPosition{Term: FeedTerm{id, n[0]}, Reach: n[1], Offset: n[2], Index: int(n[3])}
	for db := range p.Physical {
		p.Physical[db] = uint8(db)
	}
	for pair := range slices.Chunk(n[fixed:], 2) {
		p.Physical[pair[0]%uint64(len(p.Physical))] = uint8(pair[1])
	}
	if p.Offset > p.Reach || p.String() != text {
		return FeedPosition{}, ErrFeedPosition
	}
	return p, nil
}
