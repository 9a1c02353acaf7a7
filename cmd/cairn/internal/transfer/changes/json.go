package changes

import (
	"fmt"
	"strconv"

	"github.com/cairndb/cairn/server/wire"
)

// AppendJSON appends the event as one JSON object without a newline.
func (e *Event) AppendJSON(dst []byte) []byte {
	dst = append(append(append(dst, `{"op":"`...), e.Op...), '"')
	switch e.Op {
	case OpCheckpoint: // a cursor has no characters that need escaping
		return fmt.Appendf(dst, `,"cursor":"%s","consistent":%t,"lag_ms":%d}`, e.Cursor, e.Consistent, e.Lag.Milliseconds())
	case OpResync, OpResynced:
		dst = fmt.Appendf(dst, `,"slots":[[%d,%d]]`, e.Slots.First, e.Slots.Last)
		if e.DB != wire.AllDatabases {
			dst = fmt.Appendf(dst, `,"db":%d`, e.DB)
		}
		if e.Op == OpResync {
			dst = strconv.AppendQuote(append(dst, `,"reason":`...), string(e.Reason))
		}
		return append(dst, '}')
	}
	dst = strconv.AppendUint(append(dst, `,"slot":`...), uint64(e.Slot), 10)
	if e.Head != nil {
		dst = strconv.AppendInt(append(dst, `,"head":`...), *e.Head, 10)
	}
	brace := len(dst)
	switch e.Op {
	case OpSet:
		dst = e.Record.AppendJSON(dst)
	case OpUpdate:
		dst = e.Update.AppendJSON(dst)
	default:
		dst = e.Record.AppendKeyJSON(dst)
	}
	dst[brace] = ','
	return dst
}
