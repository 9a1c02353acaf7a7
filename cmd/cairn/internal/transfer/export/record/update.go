package record

import (
	"fmt"
	"strconv"

	"github.com/cairndb/cairn/engine/types"
)

// Update is a change of some parts of a large value, in the change feed. Its Record has the parts
// that were written. The name of an element is an offset for a string, and an index for a list.
type Update struct {
	Record
	// Removed lists fields, members or the IDs of stream entries.
	Removed []string
	// Length is the number of elements, or the bytes of a string.
	Length int64
	// FirstID is the ID of a stream's first entry.
	FirstID types.StreamID
	// OmitsIdempotency is set if the idempotency records of a stream have changed.
	OmitsIdempotency bool
	// GroupUpdates replaces Record.Groups.
	GroupUpdates []GroupUpdate
}

// GroupUpdate is a consumer group with only its changed consumers and pending entries.
type GroupUpdate struct {
	Group
	Acknowledged     []string // IDs
	RemovedConsumers []string
}

// AppendJSON is like Record.AppendJSON.
func (u *Update) AppendJSON(dst []byte) []byte {
	dst = u.appendName(dst)
	dst = append(dst, `,"value":`...)
	if u.Type == TypeString || u.Type == TypeList {
		dst = appendArray(dst, u.Elements, func(dst []byte, e Element) []byte {
			return append(appendBytes(fmt.Appendf(dst, "[%s,", e.Name), e.Value), ']')
		})
	} else {
		dst = u.appendValue(dst)
	}
	if len(u.Removed) > 0 {
		dst = appendArray(append(dst, `,"removed":`...), u.Removed, appendBytes)
	}
	dst = u.appendExpiryAndDB(strconv.AppendInt(append(dst, `,"length":`...), u.Length, 10))
	dst = (&Record{Type: u.Type, Elements: u.Elements}).appendDetails(dst)
	if u.Stream != nil {
		dst = fmt.Appendf(reopen(u.Stream.appendJSON(append(dst, `,"stream":`...))), `,"first_id":"%s"}`, u.FirstID)
	}
	if len(u.GroupUpdates) > 0 {
		dst = appendArray(append(dst, `,"groups":`...), u.GroupUpdates, func(dst []byte, g GroupUpdate) []byte {
			dst = appendArray(append(reopen(appendGroup(dst, g.Group)), `,"acknowledged":`...), g.Acknowledged, appendString)
			return append(appendArray(append(dst, `,"removed_consumers":`...), g.RemovedConsumers, appendBytes), '}')
		})
	}
	return append(dst, '}')
}

// reopen removes the closing brace of the object at the end of dst.
func reopen(dst []byte) []byte { return dst[:len(dst)-1] }

// AppendKeyJSON is like AppendJSON, without the value. It omits the type if that is empty.
func (r *Record) AppendKeyJSON(dst []byte) []byte {
	return append(r.appendExpiryAndDB(r.appendName(dst)), '}')
}
