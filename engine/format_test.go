package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/keys"
)

// format2Type is a type that needs format 2.
const format2Type keys.Type = 254

func init() { keys.RegisterType(format2Type) }

var errOldNode = errors.New("upgrade node x")

func putFormat2Key(tx *Txn) error {
	return tx.Put(key("later"), keys.Header{Type: format2Type}, []byte("v"))
}

func setFormat2Key(s *Store) error { return s.Update(putFormat2Key, key("later")) }

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantVersionFile compares the exact line, because older releases depend on it.
func wantVersionFile(t *testing.T, d datadir.Dir, format int) {
	t.Helper()
	got, want := string(readAll(t, d.FS, d.Join(datadir.VersionFile))), fmt.Sprintf("cairn data folder, version %d\n", format)
	if got != want {
		t.Errorf("version file: got %q, want %q", got, want)
	}
}

func wantFormat(t *testing.T, s *Store, format int) {
	t.Helper()
	if s.Format() != format {
		t.Errorf("got format %d, want %d", s.Format(), format)
	}
	wantVersionFile(t, s.dir, format)
}

func TestFormatIsRaisedOnlyByACommittedKey(t *testing.T) {
	t.Parallel()
	full := &faults{err: syscall.ENOSPC, hits: writesTo(datadir.VersionFile)}
	o := testOptions(errorfs.Wrap(vfs.NewMem(), full))
	s := openTest(t, "d", o)
	veto := errOldNode
	s.OnFormatRaise(func(int) error { return veto })
	mustSet(t, s, "core", "v")
	if err := setFormat2Key(s); !errors.Is(err, ErrFormatVetoed) || !errors.Is(err, errOldNode) {
		t.Errorf("vetoed write: got %v", err)
	}
	veto = nil
	inTxn(t, s, key("later").Slot, func(tx *Txn) error {
		mustPut(t, tx, "{later}core", "v", 0)
		mark := tx.Mark()
		defer tx.Rollback(mark)
		return putFormat2Key(tx)
	})
	full.on.Store(true)
	if err := setFormat2Key(s); !errors.Is(err, ErrReadOnly) {
		t.Errorf("write with a full disk: got %v, want ErrReadOnly", err)
	}
	full.on.Store(false)
	wantFormat(t, s, 1)

	noError(t, setFormat2Key(s))
	veto = errOldNode // no longer consulted
	noError(t, setFormat2Key(s))
	withGlobalLock(t, s, (*Txn).FlushAll)
	wantFormat(t, s, 2)
	checkStore(t, s)
	noError(t, s.Close())
	wantFormat(t, openTest(t, "d", o), 2)
}

// TestCrashWhileRaisingFormat crashes before each file operation of the raise, losing all or none
// of the unsynced data.
func TestCrashWhileRaisingFormat(t *testing.T) {
	t.Parallel()
	mem := vfs.NewCrashableMem()
	var mu sync.Mutex
	var crashes []*vfs.MemFS
	crash := func() {
		mu.Lock()
		defer mu.Unlock()
		crashes = append(crashes, mem.CrashClone(vfs.CrashCloneCfg{}),
			mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))}))
	}
	observer := &faults{hits: func(op errorfs.Op) bool {
		if op.Kind == errorfs.OpRename || syncsOf("")(op) {
			crash()
		}
		return false
	}}
	s := openTest(t, "d", testOptions(errorfs.Wrap(mem, observer)))
	observer.on.Store(true)
	noError(t, errors.Join(setFormat2Key(s), s.Log().Sync()))
	observer.on.Store(false)
	crash()
	mu.Lock()
	defer mu.Unlock()
	for i, fs := range crashes {
		before, err := datadir.Dir{FS: fs, Path: "d"}.ReadVersion()
		noError(t, err)
		s := openTest(t, "d", testOptions(fs))
		_, found := get(t, s, "later")
		if before.Format < s.Format() || found && s.Format() < 2 || i == len(crashes)-2 && !found {
			t.Errorf("crash %d: version file %d, format %d, key found: %v", i, before.Format, s.Format(), found)
		}
		wantFormat(t, s, s.Format())
		noError(t, s.CloseUnflushed())
	}
}

func TestFormatFollowsTheLog(t *testing.T) {
	t.Parallel()
	primary, replica, o := openPair(t)
	replica.OnFormatRaise(func(int) error { return errOldNode })
	mustSet(t, primary, "core", "v")
	fork := primary.End()
	noError(t, setFormat2Key(primary))
	catchUp(t, rand.New(rand.NewPCG(1, 1)), primary, replica)
	wantFormat(t, replica, 2)
	if _, err := replica.Divergent(fork); !errors.Is(err, ErrNoRepair) {
		t.Errorf("slot repair across a format change: got %v, want ErrNoRepair", err)
	}

	noError(t, errors.Join(replica.CloseUnflushed(), Rewind("/b", fork, o)))
	replica = openTest(t, "/b", o)
	wantFormat(t, replica, 1)

	noError(t, replica.Close())
	fetched(t, primary, "/b", o.FS)
	noError(t, Install("/b", o))
	wantVersionFile(t, replica.dir, MaxFormat)
	wantFormat(t, openTest(t, "/b", o), 2)
}

func TestImportRaisesFormat(t *testing.T) {
	t.Parallel()
	from, to := openTest(t, "d", testOptions(vfs.NewMem())), openTest(t, "d", testOptions(vfs.NewMem()))
	veto := errOldNode
	to.OnFormatRaise(func(int) error { return veto })
	slots := []uint16{key("later").Slot}
	load := func(b SlotBatch) error {
		_, err := to.Import(context.Background(), b)
		return err
	}
	_, err := to.BeginImport(slots)
	noError(t, err)
	at, err := from.ExportSlot(t.Context(), slots[0], load)
	noError(t, errors.Join(err, setFormat2Key(from)))
	if _, err := from.SlotTail(t.Context(), slots, at, from.End(), load); !errors.Is(err, ErrFormatVetoed) {
		t.Errorf("got %v, want ErrFormatVetoed", err)
	}
	wantFormat(t, to, 1)
	veto = nil
	_, err = from.SlotTail(t.Context(), slots, at, from.End(), load)
	noError(t, err)
	wantFormat(t, to, 2)
}

// TestBuilderKeepsFormat uses a new builder for each step, like a load that is interrupted and
// resumed.
func TestBuilderKeepsFormat(t *testing.T) {
	t.Parallel()
	from := openTest(t, "d", testOptions(vfs.NewMem()))
	noError(t, setFormat2Key(from))
	o := testOptions(vfs.NewMem())
	var tables []string
	for _, step := range []func(*Builder) error{
		func(b *Builder) (err error) {
			w := b.NewTableWriter("/d/table")
			noError(t, w.AddSlot(key("later").Slot, nil, from))
			tables, err = w.Finish()
			return err
		},
		func(b *Builder) error {
			_, err := b.Assemble("/d/tmp", tables)
			return err
		},
		(*Builder).Commit,
	} {
		b, err := NewBuilder("/d", o)
		noError(t, err)
		noError(t, errors.Join(b.Begin(), step(b), b.Close()))
	}
	wantVersionFile(t, datadir.Dir{FS: o.FS, Path: "/d"}, 2)
	s := openTest(t, "/d", o)
	wantFormat(t, s, 2)
	checkStore(t, s)
}
