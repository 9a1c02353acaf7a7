package rdb

import (
	"errors"
	"strconv"

	"github.com/cairndb/cairn/engine/types"
)

// StreamBuilder is a StreamVisitor that yields the commands which replace a key with the stream. It
// holds all but the entries in memory. Calling Stream is optional if there are no
// groups. Consecutive groups or consumers with the same name are treated as one.
type StreamBuilder struct {
	key      string
	yield    func(args []string) error
	tail     streamTail
	collect  *streamVisitor // fills tail
	hasState bool
	created  bool // the old key has been replaced
}

// NewStreamBuilder returns a builder of the stream at key. End must be called after the last part.
func NewStreamBuilder(key string, yield func(args []string) error) *StreamBuilder {
	b := &StreamBuilder{key: key, yield: yield}
	b.collect = b.tail.visitor(key)
	return b
}

var errStreamOrder = errors.New("a stream's state must come first, then its groups and idempotency IDs, then its entries")

// Stream implements StreamVisitor.
func (b *StreamBuilder) Stream(last, maxDeleted types.StreamID, added uint64) error {
	if b.created || b.hasState {
		return errStreamOrder
	}
	b.hasState = true
	return b.collect.state(streamState{
		last: streamID{last.Ms, last.Seq}, maxDeleted: streamID{maxDeleted.Ms, maxDeleted.Seq}, added: added,
	})
}

// Group implements StreamVisitor.
func (b *StreamBuilder) Group(name []byte, last types.StreamID, read int64) error {
	if b.created || !b.hasState {
		return errStreamOrder
	}
	if n := len(b.tail.groups); n > 0 && b.tail.groups[n-1].name == string(name) {
		return nil
	}
	return b.collect.group(name, streamID{last.Ms, last.Seq}, read)
}

// Consumer implements StreamVisitor.
func (b *StreamBuilder) Consumer(name []byte, seen, active int64) error {
	if known := b.tail.groups[len(b.tail.groups)-1].consumers; len(known) > 0 && known[len(known)-1].name == string(name) {
		return nil
	}
	return b.collect.consumer(name, seen, active)
}

// Pending implements StreamVisitor.
func (b *StreamBuilder) Pending(id types.StreamID, delivered int64, count uint64) error {
	return b.collect.pending(delivery{id: streamID{id.Ms, id.Seq}, at: delivered, count: count})
}

// Idempotency implements StreamVisitor.
func (b *StreamBuilder) Idempotency(m Idempotency) error {
	if b.created || !b.hasState {
		return errStreamOrder
	}
	if m == b.tail.idempotency {
		return nil
	}
	return b.collect.idempotency(m)
}

// IdempotencyRecord implements StreamVisitor.
func (b *StreamBuilder) IdempotencyRecord(r types.IdempotencyRecord) error {
	return b.collect.idempotencyRecord(r)
}

// needsRestore reports whether the stream has state that no other command can set exactly.
func (b *StreamBuilder) needsRestore() bool { return len(b.tail.groups)+len(b.tail.records) > 0 }

// Entry implements StreamVisitor.
func (b *StreamBuilder) Entry(id types.StreamID, fields [][]byte) error {
	if err := b.create(); err != nil {
		return err
	}
	args := append(make([]string, 0, 3+len(fields)), "XADD", b.key, id.String())
	for _, f := range fields {
		args = append(args, string(f))
	}
	return b.yield(args)
}

// create replaces the old key. ACLs often deny RESTORE, which is in @dangerous, so it is used only
// if necessary.
func (b *StreamBuilder) create() error {
	if b.created {
		return nil
	}
	b.created = true
	if b.needsRestore() {
		return b.yield([]string{"RESTORE", b.key, "0", string(b.tail.skeleton(sharedVersion)), "REPLACE"})
	}
	return b.yield([]string{"DEL", b.key})
}

// End yields the remaining commands.
func (b *StreamBuilder) End() error {
	missing := !b.created && !b.needsRestore() // neither XADD nor RESTORE creates the key
	err := b.create()
	if err == nil && missing {
		if err = b.yield([]string{"XGROUP", "CREATE", b.key, "temporary", "0", "MKSTREAM"}); err == nil {
			err = b.yield([]string{"XGROUP", "DESTROY", b.key, "temporary"})
		}
	}
	if s := &b.tail.state; err == nil && b.hasState {
		err = b.yield([]string{"XSETID", b.key, s.last.text(),
			"ENTRIESADDED", strconv.FormatUint(s.added, 10), "MAXDELETEDID", s.maxDeleted.text()})
	}
	for i := 0; i < len(b.tail.commands) && err == nil; i++ {
		err = b.yield(b.tail.commands[i])
	}
	return err
}
