package changes

import (
	"context"
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/server/wire"
)

// A value that is too large for a reply is read separately, in parts. Clients can change it between
// two parts, but the log then has a later change, whose update or value corrects the copy.
//
// Such a value may change far more often than it can be read. Its changes are therefore deferred,
// so that reading takes a bounded share of the time, and the other keys keep up.

const (
	// restFactor is the time between two reads of the deferred values, relative to the first.
	restFactor = 3
	// maxDeferred bounds the memory of the deferred keys.
	maxDeferred = 1000
	// maxFetches limits the reads of a value that end in an error reply.
	maxFetches = 5
	// valueWait is how long a read is retried, during which no other events are emitted.
	valueWait = 500 * time.Millisecond
)

var (
	// errSuperseded ends the read of a value that the feed delivers again anyway.
	errSuperseded = errors.New("the value has been superseded")
	errNewTerm    = errors.New("the primary has changed during the read of a large value")
)

// postpone reports whether a change has to wait for a separate read of its value.
func (sh *shard) postpone(k *key) bool {
	_, deferred := sh.deferred[k.keyName]
	if !k.needsRead() && (!deferred || !k.updated) {
		delete(sh.deferred, k.keyName)
		return false
	}
	if len(sh.deferred) == 0 {
		sh.deferredAt = sh.position
	}
	sh.deferred = remember(sh.deferred, k)
	return true
}

// remember adds a key without its value to a map, which may be nil.
func remember(known map[keyName]key, k *key) map[keyName]key {
	if known == nil {
		known = map[keyName]key{}
	}
	described := *k
	described.payload, described.edits = "", nil
	known[k.keyName] = described
	return known
}

// readDeferred emits the deferred values of a link's shard, if they are due.
func (f *follower) readDeferred(ctx context.Context, l *link) error {
	sh, began := l.shard, time.Now()
	if len(sh.deferred) == 0 || len(sh.deferred) < maxDeferred && began.Before(sh.nextLarge) {
		return nil
	}
	sh.exact = false
	if err := f.readStale(l); err != nil {
		return err
	}
	for name, k := range sh.deferred {
		switch {
		case !sh.follows(&k):
		case k.unknown: // a checkpoint has just added it
			continue
		default:
			if err := f.readLarge(ctx, l, &k); err != nil {
				return err
			}
		}
		delete(sh.deferred, name)
		delete(sh.partial, name)
	}
	sh.nextLarge = time.Now().Add(restFactor * time.Since(began))
	return nil
}

// readLarge reads and emits a value. The link must be idle.
func (f *follower) readLarge(ctx context.Context, l *link, k *key) error {
	listed, err := false, error(nil)
	if k.typ == record.TypeList {
		listed, err = f.readList(l, k)
	}
	if !listed && err == nil {
		err = f.fetch(ctx, l, k)
	}
	if err == nil || errors.Is(err, errSuperseded) {
		delete(l.shard.partial, k.keyName)
		return nil
	}
	return err
}

// callNow sends a request about a key, and makes its reach part of a checkpoint. That covers all
// that has been read from the primary so far.
func (f *follower) callNow(l *link, k *key, selection []string, options ...string) (*reply, error) {
	replies, err := f.callAllNow(l, request(&l.shard.position, selection, options...))
	switch {
	case err != nil:
		return nil, err
	case !l.shard.slots.Has(k.slot):
		return nil, errSuperseded
	}
	return replies[0], nil
}

// callAllNow is like callNow, for a pipeline of requests.
func (f *follower) callAllNow(l *link, requests ...[]string) ([]*reply, error) {
	sh, before := l.shard, l.shard.position
	replies, err := l.call(f.endpoint.Dial, requests...)
	if err != nil {
		return nil, err
	}
	for _, r := range replies {
		if r.position.Term != before.Term {
			return nil, errNewTerm
		}
		f.observe(sh, r)
	}
	if sh.position.Reach > before.Reach || time.Since(f.checkpointedAt) >= f.Interval {
		if err := f.checkpoint(); err != nil {
			return nil, emitError{err}
		}
	}
	return replies, nil
}

// fetch reads a value with ordinary commands, whose replies do not wait for the replicas. It
// therefore confirms each part, and also that the value is gone.
func (f *follower) fetch(ctx context.Context, l *link, k *key) (err error) {
	if f.values == nil {
		e := f.endpoint
		e.Addr = l.addr
		if f.values, err = keytool.Open(ctx, e); err != nil {
			return err
		}
		f.values.Wait = valueWait
	}
	// A command fails if the value is deleted or replaced during the read, or loses a group.
	for range maxFetches {
		if err = f.fetchOnce(ctx, l, k); !isRejection(err) {
			break
		}
		if typ, typeErr := f.values.Do(ctx, k.db, k.name, "TYPE", k.name); typeErr != nil || typ.Text != k.typ {
			err = typeErr
			break
		}
	}
	if err == nil {
		_, err = f.callNow(l, k, f.args, "COUNT", "0")
	}
	return err
}

func isRejection(err error) bool {
	return wire.IsReply(err, "") && remote.Classify(err) == remote.Final && !wire.IsReply(err, "DIVERGED") && !wire.IsReply(err, "TOOOLD")
}

// fetchOnce returns errors without the mark of remote.Permanent, with which a read that has begun
// declines to be repeated. The feed can repeat it.
func (f *follower) fetchOnce(ctx context.Context, l *link, k *key) error {
	var failure error
	described, name := keytool.Key{Name: k.name, Type: k.typ, ExpireAt: k.expireAt, Bytes: k.bytes}, f.recordOf(k).Key
	err := export.Fetch(ctx, f.values, k.db, described, func(r *record.Record) error {
		if _, failure = f.callNow(l, k, f.args, "COUNT", "0"); failure == nil {
			named := *r
			named.Key = name
			failure = f.emitSet(l.shard, k, &named, nil)
		}
		return failure
	})
	switch {
	case failure != nil:
		return failure
	case err != nil && !wire.IsReply(err, ""):
		return errors.New(err.Error())
	}
	return err
}

// readList reads a list by the indexes that its updates use. It reports false if there are none.
func (f *follower) readList(l *link, k *key) (listed bool, err error) {
	var to *record.Builder
	var end int64
	selection := f.Selection.args([]int{k.db})
	for next := int64(math.MinInt64); to == nil || next < end; {
		r, err := f.callNow(l, k, selection, "LIST", k.name, strconv.FormatInt(next, 10))
		switch {
		case err != nil:
			return true, err
		case len(r.keys) != 1:
			return true, errReply
		case r.keys[0].head == nil:
			return false, nil
		}
		page := &r.keys[0]
		if to == nil || *page.head > next { // at the start, or if pops have overtaken the read
			next, end = *page.head, *page.head+page.length
			to = record.NewBuilder(f.recordOf(page), record.JSONL.PartSize(), func(r *record.Record) error {
				return f.emitSet(l.shard, k, r, page.head)
			})
		}
		u, err := parseUpdate(record.Record{Type: record.TypeList}, page)
		if err != nil {
			return true, err
		}
		if len(u.Elements) == 0 { // the rest has been popped
			break
		}
		for _, e := range u.Elements {
			if err := to.Element([]byte(e.Value), nil, 0, 0); err != nil {
				return true, err
			}
		}
		next += int64(len(u.Elements))
	}
	return true, to.End()
}
