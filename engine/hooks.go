package engine

import "sync/atomic"

// hooks holds the callbacks through which the store reports changes. They are set before the store
// serves traffic, so no lock guards them. Calls for different slots are concurrent.
type hooks struct {
	onModify      func(db uint8, name []byte)
	onExpire      func(name []byte)
	onSlots       func(slots []uint16)
	onEvents      func(end Offset, e *Events, own bool)
	isTracked     func(name []byte) bool // see SetTrackingFilter
	onFormatRaise func(format int) error
	indexer       Indexer       // guarded by the world lock
	eventClasses  atomic.Uint32 // EventClass
}

// OnModify registers fn to be called, under the slot's lock, for each user key that a transaction
// writes or deletes. It is used for WATCH. db is the physical database, and name is valid only
// during the call. Removing an expired key is not a modification.
//
// For FLUSHALL, FLUSHDB and SWAPDB, fn is called with a nil name once per affected logical
// database, with the physical database that it maps to afterwards.
//
// Call OnModify once, before serving traffic. A nil fn has no overhead.
func (s *Store) OnModify(fn func(db uint8, name []byte)) { s.hooks.onModify = fn }

// OnSlotsChange registers fn to be called when the contents of slots are replaced at once, because
// they were dropped or an import became visible. The slots are in ascending order and are locked
// during the call. Call OnSlotsChange once, before serving traffic. For the server.
func (s *Store) OnSlotsChange(fn func(slots []uint16)) { s.hooks.onSlots = fn }

func (h *hooks) slotsChanged(slots ...uint16) {
	if h.onSlots != nil {
		h.onSlots(slots)
	}
}

// OnExpire registers fn to be called, under the slot's lock, when an expired key is removed or a
// key is evicted. Call OnExpire once, before serving traffic.
func (s *Store) OnExpire(fn func(name []byte)) { s.hooks.onExpire = fn }

func (h *hooks) modified(db uint8, name []byte) {
	if h.onModify != nil {
		h.onModify(db, name)
	}
}

func (h *hooks) wantsEvents(classes EventClass) bool {
	return h.eventClasses.Load()&uint32(classes) != 0
}

func (h *hooks) wantsChange(name []byte) bool {
	return h.wantsEvents(EventChanged) && (h.isTracked == nil || h.isTracked(name))
}
