package keycmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/replication/throttle"
)

// The keys of a snapshot are sent as frames, each an array of strings:
//
//	total n                           first: the number of keys that will be examined, at most
//	part bytes                        a part of the DUMP payload of the next key
//	key db name type expiry bytes     a key, with the rest of its payload; none if it is not wanted
//	examined n                        n more keys have been examined
//	barrier                           all keys of the MIGRATING slots have been sent
//	end denied                        last: the number of matching keys that the user may not read
//
// The keys of IMPORTING slots follow the barrier. If both shards have a key, the source's is valid.

const (
	snapshotPartBytes = 1 << 20
	// snapshotByteRate limits the bytes per second of an export that has a rate.
	snapshotByteRate = 64 << 20
)

// snapshotSender sends the keys of an open snapshot. Its Write receives the current payload.
type snapshotSender struct {
	*snapshotExport
	ctx               context.Context
	store             *engine.Store
	txn               *engine.Txn
	keyRate, byteRate *throttle.Throttle
	payload           []byte // the part that has not been sent
	denied            int64
	// unreported is the number of keys in the slots that have been passed, minus those reported as
	// examined. It is positive if a prefix has let the survey skip keys.
	unreported int64
}

func (x *snapshotExport) send(ctx context.Context, pending *rdb.PendingSnapshot) (err error) {
	for i := range x.databases {
		if db := &x.databases[i]; x.slot < 0 {
			db.cursors, db.located = pending.PrefixCursors(db.number, x.pattern.LiteralPrefix())
		}
	}
	still, err := pending.Open(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, still.Close()) }()
	s := &snapshotSender{
		snapshotExport: x, ctx: ctx, store: still.Store, txn: still.NewTxn(),
		keyRate:  throttle.New(func() int64 { return x.rate }),
		byteRate: throttle.New(func() int64 { return min(x.rate, 1) * snapshotByteRate }),
	}
	var migrating, others slotmap.Set
	total := int64(0)
	for slot := range uint16(keys.Slots) {
		switch {
		case x.slot >= 0 && x.slot != int64(slot):
			continue
		case x.migrates(slot):
			migrating.Add(slot)
		case x.view.Owns(slot), x.view.Importing(slot):
			others.Add(slot)
		default:
			continue
		}
		for _, db := range x.databases {
			total += s.store.SlotDBCounts(slot, s.store.DB(db.number)).Keys
		}
	}
	if err := s.frame("total", strconv.FormatInt(total, 10)); err != nil {
		return err
	}
	if err := s.slots(&migrating); err != nil {
		return err
	}
	if err := s.frame("barrier"); err != nil {
		return err
	}
	if err := s.slots(&others); err != nil {
		return err
	}
	return s.frame("end", strconv.FormatInt(s.denied, 10))
}

// frame sends a frame at once.
func (s *snapshotSender) frame(words ...string) error {
	return cmp.Or(s.conn.Send(words...), s.conn.Flush())
}

func (s *snapshotSender) slots(set *slotmap.Set) error {
	count := maxStepKeys
	if s.rate > 0 {
		count = int(min(s.rate/10+1, maxStepKeys))
	}
	for _, db := range s.databases {
		r := engine.SurveyRange{DB: s.store.DB(db.number), MaxKeys: count, MaxBytes: maxStepBytes, Prefix: s.pattern.LiteralPrefix()}
		if s.store.DBCounts(r.DB).Keys == 0 {
			continue
		}
		for _, slots := range set.Ranges() {
			for r.From, r.To = keys.Cursor(slots.First, 0), keys.Cursor(slots.Last+1, 0); r.From < r.To; {
				var err error
				if r.From, err = s.step(db, r); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// narrow returns the first part of a range that can have matching keys. It may be empty.
func (db *exportedDB) narrow(r engine.SurveyRange) engine.SurveyRange {
	if !db.located {
		return r
	}
	if i, _ := slices.BinarySearch(db.cursors, r.From); i < len(db.cursors) && db.cursors[i] < r.To {
		r.From, r.To, r.MaxKeys = db.cursors[i], db.cursors[i]+1, 1
	} else {
		r.From = r.To
	}
	return r
}

// step sends the keys at the start of a range, and returns the cursor at which to continue.
func (s *snapshotSender) step(db exportedDB, r engine.SurveyRange) (next uint64, err error) {
	t := s.txn
	var spread []engine.Key
	var failed error
	next, examined, err := t.SurveyMatching(db.narrow(r), s.pattern.Match, func(k *engine.SurveyedKey) {
		switch {
		case failed != nil, k.Expired, keys.IsStaging(k.Name):
		case !db.allowed(k.Name):
			s.denied++
		case k.Record.ID != 0:
			spread = append(spread, engine.Key{Slot: k.Slot, DB: k.DB, Name: bytes.Clone(k.Name)})
		default:
			t.ReadSurveyed(k, func() { failed = s.key(t, db.number, k.Key, k.Record) })
		}
	})
	t.Discard()
	err = cmp.Or(err, failed)
	for i := 0; i < len(spread) && err == nil; i++ {
		err = s.store.View(func(t *engine.Txn) error {
			rec, found, err := t.Get(spread[i])
			if err != nil || !found {
				return err
			}
			return s.key(t, db.number, spread[i], rec)
		}, spread[i])
	}
	if err == nil {
		err = s.frame("examined", strconv.FormatInt(s.progress(r, next, int64(examined)), 10))
	}
	return next, cmp.Or(err, s.keyRate.Wait(s.ctx, examined))
}

// progress returns the keys that a step has examined or skipped.
func (s *snapshotSender) progress(r engine.SurveyRange, next uint64, examined int64) int64 {
	for slot, _ := keys.ParseCursor(r.From); keys.Cursor(slot+1, 0) <= next; slot++ {
		s.unreported += s.store.SlotDBCounts(slot, r.DB).Keys
	}
	n := max(examined, s.unreported)
	s.unreported -= n
	return n
}

func (s *snapshotSender) key(t *engine.Txn, db int, k engine.Key, rec engine.Record) error {
	if err := s.checkPermissions(); err != nil {
		return err
	}
	typ := types.TypeName(rec.Type)
	if s.payload = s.payload[:0]; len(s.types) == 0 || slices.Contains(s.types, typ) {
		switch err := rdb.DumpTo(s, t, k, rec); {
		case errors.Is(err, rdb.ErrAllExpired):
			return nil
		case err != nil:
			return fmt.Errorf("key %.100q: %w", k.Name, err)
		}
	}
	var number, expiry [20]byte
	return s.conn.SendBytes([]byte("key"), strconv.AppendInt(number[:0], int64(db), 10), k.Name, []byte(typ),
		strconv.AppendInt(expiry[:0], rec.ExpireAt, 10), s.payload)
}

func (s *snapshotSender) Write(p []byte) (int, error) {
	if err := s.checkPermissions(); err != nil {
		return 0, err
	}
	for piece := range slices.Chunk(p, snapshotPartBytes) {
		if s.payload = append(s.payload, piece...); len(s.payload) < snapshotPartBytes {
			continue
		}
		if err := cmp.Or(s.conn.SendBytes([]byte("part"), s.payload), s.byteRate.Wait(s.ctx, len(s.payload))); err != nil {
			return 0, err
		}
		s.payload = s.payload[:0]
	}
	return len(p), nil
}
