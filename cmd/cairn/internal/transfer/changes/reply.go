package changes

import (
	"errors"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
)

var errReply = remote.Permanent(errors.New("unexpected reply to CAIRN.CHANGES"))

// reply is a reply to CAIRN.CHANGES.
type reply struct {
	position      wire.FeedPosition
	shard, origin string
	slots         *slotmap.Set
	keys          []key
	resyncs       []pendingScan
	exact         bool
	lagBytes      int64
	lag           time.Duration
	next          uint64
}

type keyName struct {
	db   int
	name string // as stored
}

// key is the state of a key.
type key struct {
	keyName
	slot                    uint16
	typ                     string // empty if the key does not exist
	expireAt, length, bytes int64
	payload                 string
	updated                 bool
	edits                   []wire.Value
	head                    *int64

	// written and exact are as in Event. unknown is set if only the name is known; see stale.go.
	written, exact, unknown bool
}

// needsRead reports whether the reply lacks the key's value.
func (k *key) needsRead() bool { return k.unknown || k.typ != "" && k.payload == "" && !k.updated }

func parseReply(v wire.Value) (_ *reply, err error) {
	r := &reply{
		shard: v.Field("shard").Text, origin: v.Field("origin").Text, exact: v.Field("exact").Int() == 1,
		lagBytes: v.Field("lag-bytes").Int(), lag: time.Duration(v.Field("lag-ms").Int()) * time.Millisecond,
		next: uint64(v.Field("next").Int()), slots: parseSlots(v.Field("slots")),
	}
	if r.position, err = wire.ParseFeedPosition(v.Field("position").Text); err != nil {
		return nil, errReply
	}
	for _, resync := range v.Field("resync").Elems {
		e := resync.Elems
		if len(e) < 3 {
			return nil, errReply
		}
		r.resyncs = append(r.resyncs, pendingScan{wire.ResyncReason(e[0].Text), int(e[1].Int()), *parseSlots(e[2])})
	}
	listed := v.Field("keys").Elems
	r.keys = make([]key, len(listed))
	for i := range listed {
		e := listed[i].Elems
		if len(e) < 9 {
			return nil, errReply
		}
		k := &r.keys[i]
		k.db, k.name, k.slot = int(e[0].Int()), e[1].Text, keys.Slot([]byte(e[1].Text))
		k.expireAt, k.length, k.bytes = e[3].Int(), e[4].Int(), e[7].Int()
		k.payload, k.updated, k.edits = e[5].Text, !e[6].Null, e[6].Elems
		if e[2].Text != types.TypeName(keys.TypeNone) {
			k.typ = e[2].Text
		}
		if !e[8].Null {
			k.head = new(e[8].Int())
		}
	}
	return r, nil
}

func parseSlots(v wire.Value) *slotmap.Set {
	slots := new(slotmap.Set)
	for _, r := range v.Elems {
		if len(r.Elems) == 2 {
			slots.AddRange(slotmap.Range{First: uint16(r.Elems[0].Int()) % keys.Slots, Last: uint16(r.Elems[1].Int()) % keys.Slots})
		}
	}
	return slots
}

// editArgs is the least number of arguments of each kind of edit.
var editArgs = map[types.EditOp]int{
	types.EditSet: 3, types.EditRemove: 1, types.EditStream: 4, types.EditEntry: 1, types.EditGroup: 3,
	types.EditAck: 1, types.EditRemoveConsumer: 1, types.EditConsumer: 3, types.EditPending: 3, types.EditIdempotency: 0,
}

// parseUpdate converts the edits of a key. head has its database, name, type and expiry.
func parseUpdate(head record.Record, k *key) (*record.Update, error) {
	u := &record.Update{Record: head, Length: k.length}
	for _, edit := range k.edits {
		if len(edit.Elems) == 0 {
			return nil, errReply
		}
		op, args := types.EditOp(edit.Elems[0].Text), edit.Elems[1:]
		if n, known := editArgs[op]; !known || len(args) < n || !addEdit(u, op, args) {
			return nil, errReply
		}
	}
	return u, nil
}

func idOf(v wire.Value) types.StreamID {
	id, _ := record.ParseID(v.Text)
	return id
}

func countOf(v wire.Value) uint64 {
	n, _ := strconv.ParseUint(v.Text, 10, 64)
	return n
}

// addEdit reports whether the edit is valid.
func addEdit(u *record.Update, op types.EditOp, args []wire.Value) bool {
	switch op {
	case types.EditSet:
		e, err := record.Element{Name: args[0].Text, Value: args[1].Text, ExpireAt: args[2].Int()}, error(nil)
		switch u.Type {
		case record.TypeZSet:
			e.Score, err = strconv.ParseFloat(e.Value, 64)
		case record.TypeString, record.TypeList: // the name is printed as a number
			_, err = strconv.ParseInt(e.Name, 10, 64)
		}
		u.Elements = append(u.Elements, e)
		return err == nil
	case types.EditRemove:
		u.Removed = append(u.Removed, args[0].Text)
	case types.EditStream:
		u.FirstID, u.Stream = idOf(args[0]), &record.Stream{LastID: idOf(args[1]), MaxDeletedID: idOf(args[2]), EntriesAdded: countOf(args[3])}
	case types.EditIdempotency:
		u.OmitsIdempotency = true
	case types.EditEntry:
		u.Entries = append(u.Entries, record.Entry{ID: args[0].Text, Fields: wire.Value{Elems: args[1:]}.Strings()})
	case types.EditGroup:
		u.GroupUpdates = append(u.GroupUpdates, record.GroupUpdate{Name: args[0].Text, LastID: idOf(args[1]), EntriesRead: args[2].Int()})
	default:
		return len(u.GroupUpdates) > 0 && addGroupEdit(&u.GroupUpdates[len(u.GroupUpdates)-1], op, args)
	}
	return true
}

func addGroupEdit(g *record.GroupUpdate, op types.EditOp, args []wire.Value) bool {
	switch last := len(g.Consumers) - 1; {
	case op == types.EditAck:
		g.Acknowledged = append(g.Acknowledged, args[0].Text)
	case op == types.EditRemoveConsumer:
		g.RemovedConsumers = append(g.RemovedConsumers, args[0].Text)
	case op == types.EditConsumer:
		g.Consumers = append(g.Consumers, record.Consumer{Name: args[0].Text, Seen: args[1].Int(), Active: args[2].Int()})
	case last < 0:
		return false
	default:
		p := record.Pending{ID: idOf(args[0]), Delivered: args[1].Int(), Deliveries: countOf(args[2])}
		g.Consumers[last].Pending = append(g.Consumers[last].Pending, p)
	}
	return true
}
