package engine

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

// largeText returns a value that resembles none with another seed.
func largeText(seed byte, n int) string {
	b := make([]byte, n/2)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return fmt.Sprintf("%x", b)
}

// prepend adds an x to the start of a string, and reports whether that was logged as a delta.
func prepend(t *testing.T, s *Store, name string) (isDelta bool) {
	t.Helper()
	from := s.End()
	inTxn(t, s, key(name).Slot, func(tx *Txn) error {
		r, _, err := tx.Get(key(name))
		return errors.Join(err, tx.Put(key(name), r.Header, append([]byte("x"), r.Value...)))
	})
	return s.DeltasEnd() > from && s.End()-from < 200
}

func wantPrepend(t *testing.T, s *Store, when string, isDelta bool) {
	t.Helper()
	if got := prepend(t, s, "k"); got != isDelta {
		t.Errorf("%s: logged a delta: %v, want %v", when, got, isDelta)
	}
}

func reopen(t *testing.T, s *Store, closeStore func(*Store) error) *Store {
	t.Helper()
	noError(t, closeStore(s))
	o := s.o
	o.FS = s.disk.Unwrap()
	return openTest(t, s.dir.Path, o)
}

// recoverAndCompare reopens s from its log, and checks that a replica of it has the same data.
func recoverAndCompare(t *testing.T, s, replica *Store) *Store {
	t.Helper()
	rng := rand.New(rand.NewPCG(1, 1))
	compare := func() bool {
		catchUp(t, rng, s, replica)
		return sameStores(t, s, replica)
	}
	poll.Until(t, "the replica has caught up", compare)
	s = reopen(t, s, (*Store).CloseUnflushed)
	poll.Until(t, "the replica has caught up again", compare)
	return s
}

func TestDeltasNeedPermission(t *testing.T) {
	t.Parallel()
	full := &faults{err: syscall.ENOSPC, hits: writesTo(datadir.VersionFile)}
	s := openTest(t, "d", testOptions(errorfs.Wrap(vfs.NewMem(), full)))
	for range 2 { // an overwrite is logged whole, even if it changes nothing
		mustSet(t, s, "k", largeText(1, 4000))
	}
	veto := errOldNode
	s.OnFormatRaise(func(int) error { return veto })
	wantPrepend(t, s, "veto", false)
	veto = nil
	s.deltas.verdict.Store(nil)
	full.on.Store(true)
	wantPrepend(t, s, "full disk", false)
	full.on.Store(false)
	s.deltas.verdict.Store(nil)
	release := s.LogWholeValues([]uint16{key("k").Slot})
	wantPrepend(t, s, "migration", false)
	release()
	wantFormat(t, s, 1)

	from := s.End()
	wantPrepend(t, s, "permitted", true)
	if _, err := s.SlotTail(t.Context(), []uint16{key("k").Slot}, from, s.End(), func(SlotBatch) error { return nil }); !errors.Is(err, ErrExportAgain) {
		t.Errorf("tail with a delta: got %v, want ErrExportAgain", err)
	}
	veto = errOldNode
	s.deltas.verdict.Store(nil)
	wantPrepend(t, s, "later veto", false)
	if err := setFormat2Key(s); !errors.Is(err, ErrFormatVetoed) || s.SlotFormat() != 1 {
		t.Errorf("deltas have raised the format of the data to %d: %v", s.SlotFormat(), err)
	}
	veto = nil
	noError(t, setFormat2Key(s))
	wantVersionFile(t, s.dir, DeltaFormat)
}

func TestDeltaFormatEndsWithTheLastDelta(t *testing.T) {
	t.Parallel()
	s, replica, _ := openPair(t)
	mustSet(t, s, "k", largeText(1, 4000))
	wantPrepend(t, s, "enabled", true)
	catchUp(t, rand.New(rand.NewPCG(1, 1)), s, replica)
	wantVersionFile(t, replica.dir, DeltaFormat)
	for _, closeStore := range []func(*Store) error{(*Store).CloseUnflushed, (*Store).Close} {
		s = reopen(t, s, closeStore)
		wantVersionFile(t, s.dir, DeltaFormat)
	}
	s.SetLogDeltas(false)
	_, err := s.HoldLog(0, ForBackup, nil)
	noError(t, errors.Join(err, s.Close()))
	wantVersionFile(t, s.dir, DeltaFormat)

	s = reopen(t, s, (*Store).Close)
	wantPrepend(t, s, "enabled again", true)
	s.SetLogDeltas(false)
	end := s.End()
	wantPrepend(t, s, "disabled", false)
	noError(t, s.Close())
	wantVersionFile(t, s.dir, 1)
	s = reopen(t, s, (*Store).Close)
	if v, _ := get(t, s, "k"); s.log.Start() != end || v != "xxx"+largeText(1, 4000) {
		t.Errorf("the log starts at %d, want %d; the value is %.8s", s.log.Start(), end, v)
	}
}

// TestDeltasOfSubKeys changes sub-keys that are not in memory. A deleted value must not become a
// base.
func TestDeltasOfSubKeys(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2000, 16000} { // only the former fits into the record cache
		for _, deletion := range []string{"none", "earlier", "same commit"} {
			s, replica, _ := openPair(t)
			k, sub, text := key("k"), []byte{0, 0, 0, 0}, largeText(1, size)
			h := keys.Header{Type: keys.TypeString, Encoding: keys.EncodingSpread, Count: 20000}
			inTxn(t, s, k.Slot, func(tx *Txn) (err error) {
				h.ID, err = tx.NewID(k.Slot)
				return errors.Join(err, tx.PutSub(k.Slot, h.ID, sub, []byte(text)), tx.Put(k, h, nil))
			})
			s = reopen(t, s, (*Store).Close)
			read := func(tx *Txn, when string) error {
				_, _, err := tx.PeekSub(k.Slot, h.ID, sub)
				if err == nil && when == deletion {
					err = tx.DeleteSubRange(k.Slot, h.ID, SubRange{From: sub})
				}
				return err
			}
			inTxn(t, s, k.Slot, func(tx *Txn) error { return read(tx, "earlier") })
			inTxn(t, s, k.Slot, func(tx *Txn) error {
				return errors.Join(read(tx, "same commit"), tx.PutSub(k.Slot, h.ID, sub, []byte("x"+text)))
			})
			catchUp(t, rand.New(rand.NewPCG(1, 1)), s, replica)
			if isDelta := s.DeltasEnd() > 0; !sameStores(t, s, replica) || isDelta != (deletion == "none") {
				t.Errorf("%d bytes, deletion %q: logged a delta: %v", size, deletion, isDelta)
			}
		}
	}
}

// TestDeltasOfLargeElements changes the first byte of an element on disk, on both sides of the size
// limits.
func TestDeltasOfLargeElements(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		size, peerFormat, wantFormat int
		isDelta                      bool
	}{
		{delta.MaxSmallValue, MaxFormat, 1, true},
		{delta.MaxSmallValue + 2, MaxFormat, datadir.LargeDeltaFormat, true},
		{delta.MaxSmallValue + 2, DeltaFormat, 1, false},
		{maxBaseBytes + 2, MaxFormat, datadir.LargeDeltaFormat, true},
	} {
		s, replica, _ := openPair(t)
		k, sub, text := key("k"), []byte("field"), []byte(largeText(1, c.size))
		h := keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, Count: 1, Bytes: keys.SubBytes(sub, text)}
		inTxn(t, s, k.Slot, func(tx *Txn) (err error) {
			h.ID, err = tx.NewID(k.Slot)
			return errors.Join(err, tx.PutSub(k.Slot, h.ID, sub, text), tx.Put(k, h, nil))
		})
		s = reopen(t, s, (*Store).Close)
		s.OnFormatRaise(func(format int) error {
			if format > c.peerFormat {
				return errOldNode
			}
			return nil
		})
		from := s.End()
		inTxn(t, s, k.Slot, func(tx *Txn) error {
			_, _, err := tx.GetSub(k.Slot, h.ID, sub)
			return errors.Join(err, tx.PutSubParts(k.Slot, h.ID, sub, []byte("x"), text[1:]))
		})
		logged := s.End() - from
		s = recoverAndCompare(t, s, replica)
		if (logged < 500) != c.isDelta {
			t.Errorf("%+v: logged %d bytes", c, logged)
		}
		if s.Format() != c.wantFormat || replica.Format() != c.wantFormat || s.SlotFormat() > catalogFormat {
			t.Errorf("%+v: got the formats %d and %d, and %d for slots", c, s.Format(), replica.Format(), s.SlotFormat())
		}
	}
}

// TestDeltaDuringADrain changes a sub-key after a drain has taken it, and before the drain reads
// it.
func TestDeltaDuringADrain(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k, sub, text := key("k"), []byte{0, 0, 0, 0}, largeText(1, 2000)
	h := keys.Header{Type: keys.TypeString, Encoding: keys.EncodingSpread, Count: 20000}
	inTxn(t, s, k.Slot, func(tx *Txn) (err error) {
		h.ID, err = tx.NewID(k.Slot)
		return errors.Join(err, tx.PutSub(k.Slot, h.ID, sub, []byte(text)), tx.Put(k, h, nil))
	})
	s.drainer.batch.Lock()
	flushed := make(chan error, 1)
	go func() { flushed <- s.Flush(t.Context()) }()
	poll.Until(t, "the drain has taken the sub-key", func() bool {
		s.publishMu.Lock()
		defer s.publishMu.Unlock()
		return s.records.TakenBytes(k.Slot) > 0
	})
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.PutSub(k.Slot, h.ID, sub, []byte("x"+text)) })
	s.drainer.batch.Unlock()
	noError(t, <-flushed)
	s = reopen(t, s, (*Store).CloseUnflushed)
	if v, err := s.db.GetCopy(keys.AppendSub(nil, k.Slot, h.ID, sub)); err != nil || string(v) != "x"+text || s.DeltasEnd() == 0 {
		t.Errorf("recovered %.8q, %v; the deltas end at %d", v, err, s.DeltasEnd())
	}
}

func TestDeltasCountTowardsADrain(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	o.RecordCacheBytes = 64 << 20
	s := openTest(t, "d", o)
	mustSet(t, s, "k", largeText(1, 16000))
	for range s.o.replayLimit() / 15000 {
		prepend(t, s, "k")
	}
	poll.Until(t, "a drain", func() bool { return s.drainer.count.Load() > 0 })
}

// stalePair returns a primary, and a replica that has missed a delta of the key k because its base
// was corrupt. The file is intact again.
func stalePair(t *testing.T, inRecovery bool) (primary, replica *Store) {
	primary, replica, o := openPair(t)
	rng := rand.New(rand.NewPCG(1, 1))
	mustSet(t, primary, "k", largeText(1, 8000))
	catchUp(t, rng, primary, replica)
	replica = reopen(t, replica, (*Store).Close)
	wantPrepend(t, primary, "primary", true)
	if inRecovery {
		catchUp(t, rng, primary, replica)
	}
	noError(t, replica.CloseUnflushed())
	file := largestFile(t, o.FS, "/b/store", "*.blob")
	intact := readAll(t, o.FS, file)
	flip(t, o.FS, file, 0.5)
	replica = openTest(t, "/b", o)
	catchUp(t, rng, primary, replica)
	noError(t, errors.Join(replica.Close(), fsutil.WriteFile(o.FS, file, intact)))
	return primary, openTest(t, "/b", o)
}

func TestMissedDeltaIsReported(t *testing.T) {
	t.Parallel()
	for _, inRecovery := range []bool{false, true} {
		_, s := stalePair(t, inRecovery)
		ctx, slot := t.Context(), key("k").Slot
		want := []SlotRange{{slot, slot}}
		if d := s.Health().Damage; len(d) != 1 || !slices.Equal(d[0].Slots, want) || !slices.Equal(s.DamagedRanges(), want) {
			t.Errorf("got the damage %v and %v, want %v", d, s.DamagedRanges(), want)
		}
		report, err := s.Check(ctx)
		noError(t, err)
		_, errExport := s.ExportSlot(ctx, slot, func(SlotBatch) error { return nil })
		_, errCheckpoint := s.Checkpoint(ctx)
		errRead := s.View(func(tx *Txn) error {
			_, _, err := tx.Get(key("k"))
			return err
		}, key("k"))
		for i, err := range []error{errRead, report.Err(), errExport, errCheckpoint, s.CopyRange(ctx, want[0], io.Discard), s.ConfirmCorruption(ctx)} {
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("reader %d: got %v, want ErrCorrupt", i, err)
			}
		}
	}
}

func TestSalvageKeepsStaleKeys(t *testing.T) {
	t.Parallel()
	_, s := stalePair(t, false)
	k, o := key("k"), testOptions(s.disk.Unwrap())
	aside := datadir.Dir{FS: o.FS, Path: "/b"}.Resync()
	noError(t, errors.Join(s.Close(), SetAside("/b", o, nil)))
	noError(t, aside.WriteVersion(1)) // as after an earlier salvage
	if s = openTest(t, aside.Path, o); s.RepairEnd() == 0 {
		t.Error("a replica could sync from the log, which lacks the data")
	}
	inTxn(t, s, k.Slot, func(tx *Txn) error {
		if r, _, err := tx.Get(k); !errors.Is(err, ErrCorrupt) {
			t.Errorf("got %.8q and %v, want ErrCorrupt", r.Value, err)
		}
		_, err := tx.Delete(k)
		return err
	})
	checkStore(t, s)
}

func TestStaleKeyIsRepaired(t *testing.T) {
	t.Parallel()
	slot := key("k").Slot
	for name, repair := range map[string]func(t *testing.T, primary, s *Store){
		"replicated write": func(t *testing.T, primary, s *Store) {
			mustSet(t, primary, "k", "new")
			catchUp(t, rand.New(rand.NewPCG(1, 1)), primary, s)
			noError(t, s.Stale())
		},
		"own write": func(t *testing.T, _, s *Store) { // the counters include the missed byte
			noError(t, s.Promote())
			mustSet(t, s, "k", "new")
			noError(t, s.Stale())
		},
		"FLUSHALL": func(t *testing.T, _, s *Store) {
			noError(t, s.Promote())
			withGlobalLock(t, s, (*Txn).FlushAll)
			noError(t, errors.Join(s.Stale(), s.Close()))
		},
		"patch": func(t *testing.T, primary, s *Store) {
			var copied bytes.Buffer
			p, slots := s.NewPatch(), SlotRange{slot, slot}
			noError(t, errors.Join(primary.CopyRange(t.Context(), slots, &copied), p.Add(t.Context(), slots, &copied), s.Close()))
			noError(t, p.Apply("/b", testOptions(s.disk.Unwrap()), s.End(), s.End()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			primary, s := stalePair(t, false)
			repair(t, primary, s)
			checkStore(t, reopen(t, s, (*Store).CloseUnflushed))
		})
	}
}

// TestStaleKeyDoesNotExpire marks a key whose fields have expired, and the slot of an expired key.
// The missed change may have removed the expiry.
func TestStaleKeyDoesNotExpire(t *testing.T) {
	t.Parallel()
	k := key("k")
	for _, entireSlot := range []bool{false, true} {
		o := testOptions(vfs.NewMem())
		o.ExpireFields = func(*Txn, Key, Record, int) (int, error) { return 1, nil }
		s := openTest(t, "d", o)
		s.SetActiveExpire(false)
		h := keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, Count: 1, ID: 1, FieldExpireAt: 1}
		entry := keys.Parsed{Slot: k.Slot, Name: k.Name, Expiry: keys.ExpireField, ExpireAt: 1}
		marked := keys.AppendSub(nil, k.Slot, h.ID, []byte("field"))
		if entireSlot {
			h.ExpireAt, entry.Expiry, marked = 1, keys.ExpireKey, keys.AppendSlot(nil, int(k.Slot))
		}
		inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.Put(k, h, nil) })
		b := s.db.NewBatch()
		noError(t, errors.Join(s.stale.Write(b, DeltaKind, marked, nil), b.Close()))
		inTxn(t, s, k.Slot, func(tx *Txn) error {
			_, _, errGet := tx.Get(k)
			if _, err := tx.expireEntry(entry); !errors.Is(err, ErrCorrupt) || !errors.Is(errGet, ErrCorrupt) {
				t.Errorf("entire slot %v: got %v from expiry and %v from Get, want ErrCorrupt", entireSlot, err, errGet)
			}
			return nil
		})
		withGlobalLock(t, s, func(tx *Txn) error { return errors.Join(tx.FlushAll(), tx.Put(k, stringHeader, nil)) })
		noError(t, s.Stale())
	}
}

// TestDeltasAfterASpill edits each sub-key twice in a transaction that spills, and once after it.
func TestDeltasAfterASpill(t *testing.T) {
	t.Parallel()
	const limit, subs, size = 2 << 20, 300, 8000
	s, replica, _ := openPair(t)
	k, h := key("k"), keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, Count: subs}
	sub := func(i int) []byte { return fmt.Appendf(nil, "%04d", i%subs) }
	h.Bytes = subs * keys.SubBytes(sub(0), make([]byte, size))
	inTxn(t, s, k.Slot, func(tx *Txn) (err error) {
		h.ID, err = tx.NewID(k.Slot)
		for i := range subs {
			noError(t, tx.PutSub(k.Slot, h.ID, sub(i), []byte(largeText(byte(i), size))))
		}
		return errors.Join(err, tx.Put(k, h, nil))
	})
	edit := func(tx *Txn, i int) (id uint64) {
		r, _, err := tx.Get(k)
		value, _, errSub := tx.PeekSub(k.Slot, r.ID, sub(i))
		noError(t, errors.Join(err, errSub))
		value = slices.Clone(value)
		if value[i] = 'x'; bytes.Count(value, []byte("x")) != i/subs+1 {
			t.Fatalf("edit %d has read an outdated value", i)
		}
		noError(t, errors.Join(tx.PutSub(k.Slot, r.ID, sub(i), value), tx.Put(k, r.Header, nil)))
		return r.ID
	}
	tx := s.NewTxn()
	tx.WriteInParts(PartBytes)
	tx.Lock([]uint16{k.Slot}, true)
	defer tx.Discard()
	tx.StartMeter(&limitedMeter{testMeter{left: limit}, limit})
	spilled := false
	for i := range 2 * subs {
		spilled = edit(tx, i) != h.ID
		tx.Fold(0)
	}
	noError(t, tx.Commit())
	from := s.End()
	for i := range subs {
		inTxn(t, s, k.Slot, func(tx *Txn) error { edit(tx, 2*subs+i); return nil })
	}
	if !spilled || s.DeltasEnd() <= from {
		t.Errorf("spilled: %v; the deltas end at %d, want after %d", spilled, s.DeltasEnd(), from)
	}
	poll.Until(t, "the replica has the entire log", func() bool { // the old id is being reclaimed
		catchUp(t, rand.New(rand.NewPCG(1, 1)), s, replica)
		return sameStores(t, s, replica)
	})
	checkStore(t, reopen(t, s, (*Store).CloseUnflushed))
}
