package feedcmd

import (
	"errors"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/feed"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

func errorText(err error) string {
	switch {
	case errors.Is(err, feed.ErrTooOld):
		return "TOOOLD " + err.Error()
	case errors.Is(err, feed.ErrDiverged):
		return "DIVERGED " + err.Error()
	case errors.Is(err, node.ErrFeedOnReplica):
		return "READONLY " + err.Error()
	case errors.Is(err, node.ErrNotServing):
		return resp.ErrClusterDown
	case errors.As(err, new(cluster.TryAgain)), errors.Is(err, wal.ErrStalled):
		return "TRYAGAIN " + err.Error()
	}
	return command.ErrorText(err)
}

func (q *request) reply(out *resp.Writer, r *result) {
	field := func(name string) *resp.Writer {
		out.BulkString(name)
		return out
	}
	lagMillis, exact := int64(0), int64(0)
	if r.OldestMillis != 0 {
		lagMillis = max(time.Now().UnixMilli()-r.OldestMillis, 0)
	}
	if r.Exact {
		exact = 1
	}
	out.Map(10)
	field("position").BulkString(r.Position.String())
	field("shard").BulkString(r.shard)
	field("origin").BulkString(r.origin)
	writeSlots(field("slots"), r.covered)
	field("exact").Int(exact)
	field("lag-bytes").Int(int64(r.LagBytes))
	field("lag-ms").Int(lagMillis)
	field("next").Int(int64(r.Next))
	field("resync").Array(len(r.Resyncs))
	for _, resync := range r.Resyncs {
		writeResync(out, &resync, r.covered)
	}
	found := slices.DeleteFunc(r.Keys, func(k feed.Key) bool { return !r.covered.Has(k.Slot) })
	field("keys").Array(len(found))
	for i := range found {
		writeKey(out, &found[i])
	}
}

func writeSlots(out *resp.Writer, slots *slotmap.Set) {
	ranges := slots.Ranges()
	out.Array(len(ranges))
	for _, r := range ranges {
		out.Array(2)
		out.Int(int64(r.First))
		out.Int(int64(r.Last))
	}
}

func writeResync(out *resp.Writer, r *feed.Resync, covered *slotmap.Set) {
	if r.Slots != nil {
		var slots slotmap.Set
		for _, slot := range r.Slots {
			slots.Add(slot)
		}
		covered = slotmap.Intersect(covered, &slots)
	}
	out.Array(3)
	out.BulkString(string(r.Reason))
	out.Int(int64(r.DB))
	writeSlots(out, covered)
}

func writeKey(out *resp.Writer, k *feed.Key) {
	out.Array(9)
	out.Int(int64(k.DB))
	out.Bulk(k.Name)
	out.BulkString(types.TypeName(k.Header.Type))
	out.Int(k.Header.ExpireAt)
	out.Int(int64(k.Header.Count))
	if k.Payload == nil {
		out.Null()
	} else {
		out.Bulk(k.Payload)
	}
	writeEdits(out, k.Edits)
	out.Int(int64(k.Header.Spread()))
	if k.Head == nil {
		out.Null()
	} else {
		out.Int(*k.Head)
	}
}

func writeEdits(out *resp.Writer, edits []types.Edit) {
	if edits == nil {
		out.NullArray()
		return
	}
	out.Array(len(edits))
	for _, e := range edits {
		out.Array(1 + len(e.Args))
		out.BulkString(string(e.Op))
		for _, arg := range e.Args {
			out.Bulk(arg)
		}
	}
}
