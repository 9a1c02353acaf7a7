package changes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// round turns results into events.
//
// A checkpoint precedes the keys of a batch, and already has the batch's reach. A consumer that
// crashes after it has applied some of the keys then still learns if their writes are discarded.
func (f *follower) round(ctx context.Context, arrived []result) error {
	var batches []result
	for _, r := range arrived {
		isBatch, err := f.accept(ctx, r)
		if err != nil {
			return err
		}
		if isBatch {
			batches = append(batches, r)
		}
	}
	f.started = f.started || !f.isResumed() && f.unmet.Len() == 0 && len(f.shards) > 0
	if !f.started {
		return nil
	}
	due := time.Since(f.checkpointedAt) >= f.Interval
	if slices.ContainsFunc(batches, func(r result) bool { return len(r.reply.keys) > 0 || r.link.step != nil }) {
		if err := f.checkpoint(); err != nil {
			return err
		}
		due = true
	}
	for _, r := range batches {
		l, sh := r.link, r.link.shard
		wasConsistent := sh.consistent()
		if err := f.deliver(ctx, l, r.reply); err != nil {
			if err = f.fail(ctx, l, err); err != nil {
				return err
			}
		}
		due = due || l.step != nil || sh.consistent() != wasConsistent
		if sh.slots.Len() == 0 {
			f.forget(sh)
		}
	}
	if !due || f.Once && f.done() { // run ends with a checkpoint
		return nil
	}
	return f.checkpoint()
}

// accept applies the part of a result that emits nothing, and reports whether it is a batch.
func (f *follower) accept(ctx context.Context, r result) (isBatch bool, err error) {
	l := r.link
	switch {
	case l == nil && r.err != nil:
		if f.lastErr == nil {
			f.lastErr = r.err
		}
		return false, nil
	case l == nil:
		f.connectAll(ctx, &r.topology)
		return false, nil
	case !f.isOpen(l):
		return false, nil
	}
	switch l.busy = false; {
	case r.err != nil:
		return false, f.fail(ctx, l, r.err)
	case l.shard == nil:
		return false, f.attach(l, r.reply)
	}
	f.started, f.recognized, f.origin = true, true, l.hello.origin
	f.observe(l.shard, r.reply)
	return true, nil
}

// observe applies the reach and the slots of a reply.
func (f *follower) observe(sh *shard, r *reply) {
	sh.position.Term, sh.position.Reach, sh.repliedAt = r.position.Term, r.position.Reach, time.Now()
	f.claim(sh, r.slots, wire.ResyncMoved)
}

// claim makes a shard the source of exactly the slots that it covers. The latest reply wins, even if
// it is out of date: a slot is passed on only after a scan that was sent after its claim.
func (f *follower) claim(sh *shard, covered *slotmap.Set, reason wire.ResyncReason) {
	covered = slotmap.Intersect(covered, f.wanted)
	if *covered == sh.slots {
		return
	}
	gained := slotmap.Without(covered, &sh.slots)
	for _, other := range f.shards {
		if other.release(gained); other != sh && other.slots.Len() == 0 {
			f.forget(other)
		}
	}
	sh.release(slotmap.Without(&sh.slots, covered))
	if sh.slots, sh.exact = *covered, false; reason != "" {
		sh.requestScan(reason, wire.AllDatabases, gained)
	}
}

// forget removes a shard that has no selected slots.
func (f *follower) forget(sh *shard) {
	if sh.link != nil {
		f.disconnect(sh.link)
	}
	if f.shards[sh.id] == sh {
		delete(f.shards, sh.id)
	}
}

// attach makes a link the source of its shard, after the first reply.
func (f *follower) attach(l *link, hello *reply) error {
	f.unmet = *slotmap.Without(&f.unmet, l.listed)
	sh, isNew := f.shards[hello.shard], false
	if sh == nil {
		if f.isResumed() && !f.recognized && hello.origin != f.origin {
			return f.rejectStranger(l)
		}
		sh, isNew = &shard{id: hello.shard, position: hello.position}, true
		f.shards[sh.id] = sh
	}
	if sh.link != nil {
		f.disconnect(sh.link)
	}
	l.shard, l.hello, sh.link, sh.exact, sh.scanned = sh, hello, l, false, true
	sh.goalTime = time.Time{}
	if sh.target == nil || *sh.target > hello.position.Offset { // a failover may have shortened the log
		sh.target = &hello.position.Offset
	}
	if !isNew {
		if sh.lost != "" {
			sh.restart(hello.position)
		}
		return nil
	}
	reason := wire.ResyncMoved
	if !f.started && !f.isResumed() {
		if f.origin, reason = hello.origin, ReasonStart; f.From == FromNow {
			reason = ""
		}
	}
	if f.claim(sh, hello.slots, reason); sh.slots.Len() == 0 {
		f.forget(sh)
	}
	return nil
}

var errOtherSource = fmt.Errorf("%w: it belongs to another cluster or server; to replace the consumer's data, use --from start", ErrInvalidCursor)

// rejectStranger handles an unknown shard with another origin. The origin changes when a cluster
// gets its ID, so the shard is admitted later if another one accepts the cursor.
func (f *follower) rejectStranger(l *link) error {
	if f.disconnect(l); f.cluster && (f.waitingSince.IsZero() || time.Since(f.waitingSince) < quietWait) {
		return nil
	}
	return errOtherSource
}

// fail handles the error of a link. It returns nil if the feed can continue.
func (f *follower) fail(ctx context.Context, l *link, err error) error {
	if e, ok := errors.AsType[emitError](err); ok {
		return e.error
	}
	tooOld, diverged := wire.IsReply(err, "TOOOLD"), wire.IsReply(err, "DIVERGED")
	switch sh := l.shard; {
	case sh != nil && diverged && !f.cluster && l.hello.origin != f.origin:
		return errOtherSource
	case sh != nil && tooOld && !f.Resync:
		return fmt.Errorf("%w: %s no longer has the log after it (see log-retention); pass --resync to read its keys again", ErrTooOld, describe(l))
	case sh != nil && (tooOld || diverged):
		sh.lost = ReasonDiverged
		if tooOld {
			sh.lost = ReasonTooOld
		}
		f.disconnect(l)
		f.connect(ctx, l.addr, l.listed)
		return nil
	}
	f.disconnect(l)
	if f.lastErr = fmt.Errorf("%s: %w", l.addr, err); f.isPermanent(err) {
		return explain(f.lastErr)
	}
	return nil
}

func describe(l *link) string {
	if l.shard.id == "" {
		return "the node " + l.addr
	}
	return fmt.Sprintf("the shard %s (%s)", l.shard.id, l.addr)
}

// emitError is a failure of the consumer, as opposed to one of a link.
type emitError struct{ error }

func (f *follower) output(e *Event) error {
	if err := f.emit(e); err != nil {
		return emitError{err}
	}
	return nil
}

// deliver emits the events of a batch.
func (f *follower) deliver(ctx context.Context, l *link, r *reply) (err error) {
	sh := l.shard
	switch {
	case !f.isOpen(l): // a later result of the round has replaced the link
		return nil
	case l.step != nil:
		sh.scanned, sh.exact = true, false
		return f.deliverStep(ctx, l, r)
	}
	sh.exact = false
	for i := range r.resyncs {
		sh.requestScan(r.resyncs[i].reason, r.resyncs[i].db, &r.resyncs[i].slots)
	}
	for i := 0; i < len(r.keys) && err == nil; i++ {
		k := &r.keys[i]
		if k.written, k.exact = true, r.exact; sh.follows(k) && (f.KeysOnly || !sh.postpone(k)) {
			err = f.emitKey(sh, k)
		}
	}
	if err != nil {
		return err
	}
	sh.position, sh.scanned, sh.exact, sh.lag = r.position, false, r.exact, r.lag
	if err := f.readDeferred(ctx, l); err != nil {
		return err
	}
	sh.advance(r, l.sentAt)
	return nil
}

// deliverStep emits the reply to a scan.
func (f *follower) deliverStep(ctx context.Context, l *link, r *reply) (err error) {
	sh, step := l.shard, l.step
	if sh.step != step { // the shard has lost some of its slots
		return nil
	}
	if r.next <= step.next || r.next > step.end() {
		return errReply
	}
	if !step.announced {
		step.slots.Last, _ = keys.ParseCursor(r.next - 1)
		step.announced = true
		err = f.output(&Event{Op: OpResync, Slots: step.slots, DB: step.of.db, Reason: step.of.reason})
	}
	for i := 0; i < len(r.keys) && err == nil && sh.step == step; i++ {
		k := &r.keys[i]
		if delete(sh.deferred, k.keyName); k.needsRead() && !f.KeysOnly {
			err = f.readLarge(ctx, l, k)
		} else {
			err = f.emitKey(sh, k)
		}
	}
	if err != nil || sh.step != step {
		sh.step = nil // the deletion of a key that has been emitted would not be passed on
		return err
	}
	if step.next = r.next; step.next < step.end() {
		return nil
	}
	sh.endStep()
	return f.output(&Event{Op: OpResynced, Slots: step.slots, DB: step.of.db})
}

// recordOf returns the record of a key, without its value.
func (f *follower) recordOf(k *key) record.Record {
	name, _ := f.Namespace.Name(k.name)
	return record.Record{DB: k.db, Key: name, Type: k.typ, ExpireAt: k.expireAt}
}

// emitKey emits a key that needs no separate read.
func (f *follower) emitKey(sh *shard, k *key) (err error) {
	head := f.recordOf(k)
	switch {
	case k.typ == "":
		delete(sh.partial, k.keyName)
		return f.output(&Event{Op: OpDelete, Slot: k.slot, Record: &head, Written: k.written})
	case f.KeysOnly:
		return f.output(&Event{Op: OpChanged, Slot: k.slot, Record: &head, Written: k.written})
	case k.updated:
		u, err := parseUpdate(head, k)
		if err != nil {
			return err
		}
		return f.output(&Event{Op: OpUpdate, Slot: k.slot, Update: u, Head: k.head, Exact: k.exact, Written: true})
	case f.Payloads:
		delete(sh.partial, k.keyName)
		return f.output(&Event{Op: OpSet, Slot: k.slot, Record: &head, Head: k.head, Payload: k.payload, Length: k.length, Written: k.written})
	}
	err = export.Payload(head, k.payload, func(r *record.Record) error { return f.emitSet(sh, k, r, k.head) })
	if err != nil && !errors.As(err, new(emitError)) {
		return emitError{fmt.Errorf("key %s: %w", textfile.Quote(k.name), err)} // a retry would fail too
	}
	return err
}

// emitSet emits a value or a part of it. The cursor names a value that is incomplete, because a
// later run could otherwise deliver the same change as an update.
func (f *follower) emitSet(sh *shard, k *key, r *record.Record, head *int64) error {
	if r.Part == 1 {
		sh.partial = remember(sh.partial, k)
		if err := f.checkpoint(); err != nil {
			return emitError{err}
		}
	}
	if !r.More {
		delete(sh.partial, k.keyName)
	}
	return f.output(&Event{Op: OpSet, Slot: k.slot, Record: r, Head: head, Written: k.written})
}
