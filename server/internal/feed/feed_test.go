package feed

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
)

type testStore struct {
	*engine.Store
	t  *testing.T
	fs vfs.FS
}

func newStore(t *testing.T) *testStore {
	t.Parallel()
	s := &testStore{t: t, fs: vfs.NewMem()}
	s.open()
	t.Cleanup(func() {
		report, err := s.Check(context.Background())
		if err == nil {
			err = report.Err()
		}
		s.must(cmp.Or(err, s.Close()))
	})
	return s
}

func (s *testStore) open() {
	var err error
	s.Store, err = engine.Open("data", engine.Options{
		FS: s.fs, FreeSpaceReserve: 1, MemTableBytes: 1 << 20, CacheBytes: 4 << 20, LogBacklogBytes: 1 << 30,
		ExpireFields: types.ExpireFields, Verify: types.Verify,
	})
	s.must(err)
}

func (s *testStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// write runs a transaction under the world lock.
func (s *testStore) write(fn func(t *engine.Txn) error) {
	s.t.Helper()
	t := s.NewTxn()
	t.LockWorld()
	defer t.Discard()
	s.must(fn(t))
	s.must(t.Commit())
}

func (s *testStore) keyIn(db int, name string) engine.Key {
	k := s.Key(name)
	k.DB = s.DB(db)
	return k
}

func (s *testStore) set(db int, name, value string) {
	s.t.Helper()
	s.write(func(t *engine.Txn) error { return types.SetString(t, s.keyIn(db, name), []byte(value), 0) })
}

func (s *testStore) read(from Position, r *Request) *Batch {
	s.t.Helper()
	parsed, err := wire.ParseFeedPosition(from.String())
	s.must(err)
	b, err := Read(s.Store, parsed, r)
	s.must(err)
	return b
}

func everything(dbs ...int) *Request {
	return &Request{
		Match: func([]byte) bool { return true }, Covers: func(uint16) bool { return true },
		Databases: dbs, Values: true, Count: 1000, MaxBytes: 4 << 20,
	}
}

// describe returns the keys of a batch, each with the form in which its value is sent.
func describe(b *Batch) string {
	var all []string
	for _, k := range b.Keys {
		form := "set"
		switch {
		case k.Header.Type == keys.TypeNone:
			form = "deleted"
		case k.Edits != nil:
			form = fmt.Sprint(len(k.Edits), " edits")
		case k.Payload == nil:
			form = "large"
		}
		all = append(all, fmt.Sprintf("%d/%s %s", k.DB, k.Name, form))
	}
	for _, r := range b.Resyncs {
		all = append(all, fmt.Sprint(r))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func (s *testStore) expect(b *Batch, want string) Position {
	s.t.Helper()
	if got := describe(b); got != want {
		s.t.Errorf("got %q, want %q", got, want)
	}
	return b.Position
}

func writeAt(t *engine.Txn, k engine.Key, offset int64) error {
	value, err := types.OpenString(t, k)
	if err != nil {
		return err
	}
	return value.WriteAt(offset, []byte("x"))
}

func TestSizesOfValues(t *testing.T) {
	s := newStore(t)
	at, r := Now(s.Store), everything(0)
	for name, size := range map[string]int{"inline": types.MaxInline, "spread": types.MaxInline + 1, "limit": maxPayload, "above": maxPayload + 1} {
		s.set(0, name, strings.Repeat("v", size))
	}
	at = s.expect(s.read(at, r), "0/above large, 0/inline set, 0/limit set, 0/spread set")
	s.write(func(t *engine.Txn) error {
		return errors.Join(writeAt(t, s.Key("above"), 5), writeAt(t, s.Key("above"), 6), writeAt(t, s.Key("inline"), types.MaxInline))
	})
	s.expect(s.read(at, r), "0/above 1 edits, 0/inline set")
}

// A swap deletes neither name, and a batch can end anywhere in its record.
func TestSwappedValuesAreNoUpdates(t *testing.T) {
	s := newStore(t)
	a, b, spare := s.Key("{t}a"), s.Key("{t}b"), s.Key("{t}spare")
	s.set(0, "{t}a", strings.Repeat("a", 20_000))
	s.set(0, "{t}b", strings.Repeat("b", 20_000))
	from := Now(s.Store)
	s.write(func(t *engine.Txn) error {
		for _, move := range [][2]engine.Key{{a, spare}, {b, a}, {spare, b}} {
			if _, err := types.Rename(t, move[0], move[1]); err != nil {
				return err
			}
		}
		return writeAt(t, a, 0)
	})
	for count := 1; count <= 6; count++ {
		r, forms := everything(0), map[string]bool{}
		r.Count = count
		for batch := (&Batch{Position: from, LagBytes: 1}); batch.LagBytes > 0; {
			batch = s.read(batch.Position, r)
			for form := range strings.SplitSeq(describe(batch), ", ") {
				forms[form] = true
			}
			if len(batch.Keys) > count {
				t.Errorf("a batch of at most %d keys has %d", count, len(batch.Keys))
			}
		}
		if delete(forms, ""); len(forms) != 3 || !forms["0/{t}a set"] || !forms["0/{t}b set"] || !forms["0/{t}spare deleted"] {
			t.Errorf("with batches of %d keys, got %v", count, forms)
		}
	}
}

// The deletion that marks an arrival must not outlive the write that follows it.
func TestRolledBackArrivalKeepsTheKey(t *testing.T) {
	s := newStore(t)
	s.set(0, "kept", "old")
	from := Now(s.Store)
	s.write(func(t *engine.Txn) error {
		mark := t.Mark()
		err := types.SetString(t, s.Key("kept"), make([]byte, 20_000), 0)
		t.Rollback(mark)
		return errors.Join(err, types.SetString(t, s.Key("other"), nil, 0))
	})
	s.expect(s.read(from, everything(0)), "0/other set")
}

func TestDatabasesAndSlots(t *testing.T) {
	s := newStore(t)
	s.set(0, "a", "0")
	s.set(1, "b", "1")
	at, r := Now(s.Store), everything(0, 1)
	s.write(func(t *engine.Txn) error { return t.FlushDB(1) })
	s.set(1, "c", "1")
	s.set(2, "unselected", "2")
	at = s.expect(s.read(at, r), "1/c set, {flushed 1 []}")

	s.set(1, "d", "1")
	s.must(s.Close())
	s.open()
	at = s.expect(s.read(at, r), "1/d set")

	s.set(0, "moved", "0")
	s.write(func(t *engine.Txn) error { return t.SwapDB(0, 2) })
	at = s.expect(s.read(at, r), "{flushed 0 []}")

	_, err := s.FlushSlot(7)
	s.must(err)
	at = s.expect(s.read(at, r), "{flushed -1 [7]}")
	s.write((*engine.Txn).FlushAll)
	s.expect(s.read(at, r), "{flushed -1 []}")
}

func TestForgedMappingRevealsNoOtherDatabase(t *testing.T) {
	s := newStore(t)
	forged, r := Now(s.Store), everything(0)
	s.set(1, "secret", "1")
	s.write(func(t *engine.Txn) error {
		_, err := t.Delete(s.keyIn(1, "secret"))
		return err
	})
	s.write(func(t *engine.Txn) error { return t.SwapDB(0, 1) })
	forged.Physical[0], r.Restricted = s.DB(0), true
	s.expect(s.read(forged, r), "{flushed 0 []}")
}

func TestInvalidPositions(t *testing.T) {
	s := newStore(t)
	good := Now(s.Store)
	for _, text := range []string{"", "x", "x-1-2-3-4", good.String() + "-1", good.String() + "-128-0", good.String() + "-1-256", good.String() + "-1-1"} {
		if _, err := wire.ParseFeedPosition(text); !errors.Is(err, wire.ErrFeedPosition) {
			t.Errorf("parsing %q returned %v", text, err)
		}
	}
	// The second value imitates an empty record. The first shows where it will be logged.
	const headerLen = 40
	imitation := func(offset uint64) string {
		b := make([]byte, headerLen+1)
		binary.LittleEndian.PutUint32(b[4:], uint32(len(b)))
		binary.LittleEndian.PutUint64(b[8:], offset)
		b[36] = byte(wal.KindBatch)
		binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:], crc32.MakeTable(crc32.Castagnoli)))
		return string(b)
	}
	inside := good
	s.set(0, "k", imitation(0))
	cursor, err := s.Log().Read(good.Offset)
	s.must(err)
	defer cursor.Close()
	for cursor.Offset() < s.End() {
		_, err := s.Log().Flush()
		s.must(err)
		rec, err := cursor.Next()
		s.must(err)
		if i := bytes.Index(rec.Payload, []byte(imitation(0))); i >= 0 {
			inside.Offset = s.End() + rec.End - rec.Start - uint64(len(rec.Payload)-i)
		}
	}
	s.set(0, "k", imitation(inside.Offset))
	s.set(0, "later", strings.Repeat("v", 100))
	inside.Reach = inside.Offset

	between, ahead, foreign := inside, good, good
	between.Offset--
	ahead.Reach = s.End() + 1
	foreign.Term.ID = strings.Repeat("0", 40)
	for name, c := range map[string]struct {
		at   Position
		want error
	}{"imitation": {inside, wire.ErrFeedPosition}, "no record": {between, wire.ErrFeedPosition}, "ahead": {ahead, ErrDiverged}, "foreign": {foreign, ErrDiverged}} {
		if _, err := Read(s.Store, c.at, everything(0)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// Each transaction moves a token to another key of one slot. An exact batch leaves exactly one.
func TestExactBatchesSplitNoTransaction(t *testing.T) {
	s := newStore(t)
	const moves = 3000
	name := func(i int) string { return "{t}" + strconv.Itoa(i) }
	s.set(0, name(0), "token")
	at, copied := Now(s.Store), map[string]bool{name(0): true}
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for i := range moves {
			from, to := s.Key(name(i)), s.Key(name(i+1))
			err := s.Update(func(t *engine.Txn) error {
				_, err := types.Rename(t, from, to)
				return err
			}, from)
			if err != nil {
				t.Error(err)
			}
		}
	})
	for exact := false; !t.Failed() && (!exact || !copied[name(moves)]); {
		b := s.read(at, everything(0))
		for _, k := range b.Keys {
			if delete(copied, string(k.Name)); k.Header.Type != keys.TypeNone {
				copied[string(k.Name)] = true
			}
		}
		if at, exact = b.Position, b.Exact; exact && len(copied) != 1 {
			t.Fatalf("after an exact batch, the copy has %v", copied)
		}
	}
}

func TestScanReturnsEachKeyOnce(t *testing.T) {
	s := newStore(t)
	want := map[string]string{}
	for i := range 300 {
		db, name, value := i%7/3, strconv.Itoa(i), strings.Repeat("v", 1+i%10/9*30_000)
		s.set(db, name, value)
		want[fmt.Sprint(db, "/", name)] = value
	}
	r := everything(0, 1, 2, 3)
	r.Count, r.MaxBytes = 50, 64<<10
	for from := uint64(0); from < keys.CursorEnd; {
		b, err := Scan(s.Store, Now(s.Store), r, from, keys.CursorEnd)
		s.must(err)
		for _, k := range b.Keys {
			value, err := rdb.Open(k.Payload, 1<<20)
			s.must(err)
			name := fmt.Sprint(k.DB, "/", string(k.Name))
			if want[name] != string(value.String) {
				t.Fatalf("%s is repeated or wrong", name)
			}
			delete(want, name)
		}
		from = b.Next
	}
	if len(want) > 0 {
		t.Errorf("%d keys are missing", len(want))
	}
}
