package command

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// Handlers emit keyspace notifications after the write, with Redis's event names and in Redis's
// order. The engine emits the "new" and "expired" events itself; see engine/events.go.

// Emit emits a keyspace notification for the key args[i]. It first saves the changed values, so
// that the engine's events precede it.
func (c *Ctx) Emit(class engine.EventClass, name string, i int) {
	if c.saveChanges() == nil && c.Txn.WantsEvents(class) {
		c.Txn.Notify(class, name, c.DB, c.Args[i])
	}
}

// EmitRemoval emits the event of a command that removed elements from the collection at args[i],
// followed by "del" if the collection no longer exists.
func (c *Ctx) EmitRemoval(class engine.EventClass, name string, i int, remains bool) {
	c.Emit(class, name, i)
	if !remains {
		c.Emit(engine.EventGeneric, "del", i)
	}
}

// EmitRemovalN emits the events of a command that removed n elements from the collection at
// args[1]. The key may have been deleted even if n is 0, if all remaining elements had expired.
func (c *Ctx) EmitRemovalN(class engine.EventClass, name string, n int64, existed, remains bool) {
	if n > 0 {
		c.EmitRemoval(class, name, 1, remains)
	} else if existed && !remains {
		c.Emit(engine.EventGeneric, "del", 1)
	}
}

// KeyState holds the properties of a key that determine which events are emitted when the key is
// overwritten.
type KeyState struct {
	Found bool
	Type  keys.Type
}

const (
	// OverwriteEvents are the event classes for which a write must know the value that it
	// overwrites.
	OverwriteEvents = engine.EventOverwritten | engine.EventTypeChanged
	// ReplaceEvents are the event classes for which a command that stores its result in a key, or
	// moves a value to it, must know the key's previous state.
	ReplaceEvents = OverwriteEvents | engine.EventGeneric | engine.EventNew
)

// Peek returns the state of k. It reads the key only if one of the event classes is enabled.
func (c *Ctx) Peek(k engine.Key, classes engine.EventClass) KeyState {
	if !c.Txn.WantsEvents(classes) {
		return KeyState{}
	}
	old, found, _ := c.Txn.Stat(k, engine.NeedExpiry) // the write needs as much, and reports the error
	return KeyState{found, old.Type}
}

// EmitOverwritten emits the events for a key that now has a value of the given type.
func (c *Ctx) EmitOverwritten(k engine.Key, old KeyState, kind keys.Type) {
	if !old.Found || c.saveChanges() != nil {
		return
	}
	c.Txn.NotifyKey(engine.EventOverwritten, "overwritten", k)
	if kind != old.Type {
		c.Txn.NotifyKey(engine.EventTypeChanged, "type_changed", k)
	}
}

// EmitStored emits the events of a command that has stored n elements at k. If n is 0, the command
// has deleted the key.
func (c *Ctx) EmitStored(kind keys.Type, name string, k engine.Key, n int64, old KeyState) {
	switch {
	case n > 0:
		c.EmitOverwritten(k, old, kind)
		c.Txn.NotifyKey(types.EventClass(kind), name, k)
	case old.Found:
		c.Txn.NotifyKey(engine.EventGeneric, "del", k)
	}
}

// EmitExpiry emits the event for a new expiry time of the key args[i]. A time of 0 removes the
// expiry, and a time in the past deletes the key.
func (c *Ctx) EmitExpiry(i int, at int64) {
	name := "expire"
	switch {
	case at == 0:
		name = "persist"
	case at <= c.Txn.ExpiryNow():
		name = "del"
	}
	c.Emit(engine.EventGeneric, name, i)
}
