package expiry

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// maxFieldTime is the latest expiry time of a field, in Unix milliseconds. Redis stores 46 bits.
const maxFieldTime = 1<<46 - 1

// Words holds the keyword, error texts and events for one kind of expiring element.
type Words struct {
	Keyword string // precedes the names
	// Errors for a missing keyword, an invalid count, and a count that does not match the names.
	Missing, Count, Match string
	Class                 engine.EventClass
	Deleted               string // event for elements whose expiry time is in the past
}

// Collection is a collection whose elements can expire.
type Collection interface {
	ExpireAt(element []byte) (at int64, found bool, err error)
	SetExpiry(element []byte, at int64, cond types.Condition) (types.FieldResult, error)
	Persist(element []byte) (types.FieldResult, error)
	Exists() bool
}

// ChangeElements replies with the result of change for each element. event is emitted for elements
// that were changed but not deleted.
func ChangeElements(c *command.Ctx, x Collection, w *Words, event string, names [][]byte, change func(name []byte) (types.FieldResult, error)) {
	begin, done := len(c.Out.Buf), Events{Words: w, Set: event}
	c.Out.Array(len(names))
	for _, name := range names {
		result, err := change(name)
		if err != nil {
			c.FailAt(begin, err)
			return
		}
		done.Note(c, name, result)
		c.Out.Int(int64(result))
	}
	done.Emit(c, x)
}

// Events collects a command's changes to the elements of a collection, so that each event is
// emitted once.
type Events struct {
	Words            *Words
	Set              string // for elements whose expiry was changed or removed
	changed, deleted affectedElements
}

// affectedElements are the elements of one event. Their names are kept only for subkey events.
type affectedElements struct {
	any   bool
	names [][]byte
}

// Note records the result of the change to one element.
func (e *Events) Note(c *command.Ctx, name []byte, result types.FieldResult) {
	affected := &e.changed
	if result == types.FieldDeleted {
		affected = &e.deleted
	} else if result != types.FieldChanged {
		return
	}
	affected.any = true
	if e.Words.Class == engine.EventHash && c.Txn.WantsEvents(engine.EventSubkeys) {
		affected.names = append(affected.names, name)
	}
}

// Emit emits the events for the collection at args[1].
func (e *Events) Emit(c *command.Ctx, x Collection) {
	emit := func(event string, affected affectedElements) {
		if affected.any {
			c.Emit(e.Words.Class, event, 1)
			c.Txn.NotifySubkeys(event, c.Key(1), affected.names)
		}
	}
	emit(e.Set, e.changed)
	emit(e.Words.Deleted, e.deleted)
	if e.deleted.any && !x.Exists() {
		c.Emit(engine.EventGeneric, "del", 1)
	}
}

// ReplyTimes replies with the TTLs or absolute expiry times of elements, rounded up to units of
// unit milliseconds.
func ReplyTimes(c *command.Ctx, x Collection, w *Words, unit int64, absolute bool) {
	names, ok := ParseNames(c, 2, w)
	if !ok {
		return
	}
	begin := len(c.Out.Buf)
	c.Out.Array(len(names))
	for _, name := range names {
		at, found, err := x.ExpireAt(name)
		switch {
		case err != nil:
			c.FailAt(begin, err)
			return
		case !found:
			c.Out.Int(int64(types.FieldAbsent))
		case at == 0:
			c.Out.Int(int64(types.FieldNoExpiry))
		default:
			if !absolute {
				at = max(at-c.Txn.Now(), 0) // an import source sees expired fields
			}
			c.Out.Int((at + unit - 1) / unit)
		}
	}
}
