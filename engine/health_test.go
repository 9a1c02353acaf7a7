package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

const healthKeys = 1000

// filledStore returns the options of a closed store in d, which is too small for a compaction.
func filledStore(t *testing.T) Options {
	o := testOptions(vfs.NewCrashableMem())
	o.RecordCacheBytes, o.MemTableBytes, o.LogSegmentBytes = 16<<20, 4<<20, 128<<10
	o.LogBacklogBytes = 1 << 20
	s := openTest(t, "d", o)
	fill(t, s, healthKeys)
	noError(t, s.Close())
	return o
}

// cloned returns the options of a copy of the directory d.
func cloned(t *testing.T, o Options) Options {
	from := o.FS
	o.FS = vfs.NewCrashableMem()
	_, err := vfs.Clone(from, o.FS, "d", "d", vfs.CloneSync)
	noError(t, err)
	return o
}

func scrubAll(ctx context.Context, s *Store) error {
	all, err := s.ScrubFiles("")
	for _, f := range all {
		err = errors.Join(err, s.Scrub(ctx, f.Name, nil))
	}
	return err
}

// unreadableSlots reads the keys of filledStore and some absent ones.
func unreadableSlots(t *testing.T, s *Store) (slots []uint16) {
	tx := s.NewTxn()
	for i := range healthKeys * 5 / 4 {
		k := key(fmt.Sprint("fill", i))
		tx.Lock([]uint16{k.Slot}, false)
		_, found, err := tx.Get(k)
		if tx.Discard(); err != nil {
			slots = append(slots, k.Slot)
		} else if found != (i < healthKeys) {
			t.Fatalf("%s: found is %v", k.Name, found)
		}
	}
	return slots
}

// wantCovered checks that the damage includes the slots, and returns its own number of slots.
func wantCovered(t *testing.T, d Damage, slots []uint16) (n int) {
	t.Helper()
	for _, slot := range slots {
		if !slices.ContainsFunc(d.Slots, func(r SlotRange) bool { return r.First <= slot && slot <= r.Last }) {
			t.Fatalf("slot %d has an unreadable key, but the damage is %v", slot, d)
		}
	}
	for _, r := range d.Slots {
		n += int(r.Last-r.First) + 1
	}
	return n
}

// TestScrubFindsFlippedBits checks that a flipped bit in any live file is either found, with all
// the slots that it affects, or harmless.
func TestScrubFindsFlippedBits(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	intact, random := filledStore(t), rand.New(rand.NewPCG(1, 2))
	for round := range 32 {
		o := cloned(t, intact)
		o.DisableTableReader = round%3 == 0
		s := openTest(t, "d", o)
		all, err := s.ScrubFiles("")
		noError(t, err)
		f := all[round/2%len(all)]
		if table := largestFile(t, o.FS, "d/store", "*.sst"); round%2 == 1 {
			f = all[slices.IndexFunc(all, func(f ScrubFile) bool { return "d/"+f.Name == table })]
		}
		at := f.Size - 1 - random.Int64N(f.Size>>random.IntN(8)+1)%f.Size // metadata is at the end
		t.Logf("round %d: %v at %d", round, f, at)
		flipInPlace(t, o.FS, "d/"+f.Name, at)
		switch err, h := scrubAll(t.Context(), s), s.Health(); {
		case err == nil && strings.Contains(f.Name, "OPTIONS"):
			noError(t, s.Close())
			s = openTest(t, "d", o)
			wantKeys(t, s, healthKeys)
		case !errors.Is(err, ErrCorrupt) || len(h.Damage) != 1 || h.Damage[0].File != f.Name:
			t.Fatalf("got %v and %+v", err, h)
		default:
			n := wantCovered(t, h.Damage[0], unreadableSlots(t, s))
			if ext := path.Ext(f.Name); ext == ".sst" && at < f.Size*3/4 && n > keys.Slots/4 || ext != ".sst" && ext != ".blob" && n > 0 {
				t.Fatalf("%v has too many slots", h.Damage)
			}
		}
		noError(t, s.CloseUnflushed())
	}
}

func TestFailedReadsAreConfirmed(t *testing.T) {
	t.Parallel()
	intact := filledStore(t)
	for _, pattern := range []string{"store/*.sst", "store/*.blob", "log/00*"} {
		for _, fault := range []string{"bad sector", "truncated", "missing", "transient", "no descriptors"} {
			t.Run(pattern+"/"+fault, func(t *testing.T) {
				t.Parallel()
				o := cloned(t, intact)
				mem, file := o.FS, slices.Min(files(t, o.FS, "d/"+path.Dir(pattern), path.Base(pattern)))
				var failures atomic.Int64
				f := &faults{err: readFaults[fault], hits: func(op errorfs.Op) bool {
					return op.Path == file && (op.Kind == errorfs.OpFileReadAt || op.Kind == errorfs.OpOpen && fault == "missing") &&
						(failures.Add(1) <= 2 || fault != "transient")
				}}
				o.FS, o.DisableTableReader = errorfs.Wrap(mem, f), true
				s := openTest(t, "d", o)
				hold, err := s.log.Hold(0)
				noError(t, err)
				defer hold.Release()
				f.on.Store(true)
				slots := unreadableSlots(t, s)
				r, err := s.log.ReadVerified(0)
				noError(t, err)
				_, _ = r.Read(make([]byte, 1<<20))
				noError(t, r.Close())
				switch fault {
				case "no descriptors":
					if err := scrubAll(t.Context(), s); !errors.Is(err, syscall.EMFILE) || errors.Is(err, ErrCorrupt) {
						t.Fatalf("got %v, want only EMFILE", err)
					}
				case "transient":
					poll.Until(t, "the suspect is read", s.damage.Settled)
				default:
					awaitDamage(t, s, file)
					wantCovered(t, s.Health().Damage[0], slots)
					f.on.Store(false)
					noError(t, scrubAll(t.Context(), s))
				}
				if h := s.Health(); len(h.Damage) > 0 || h.Unwritable != nil || s.log.Corruption() != nil {
					t.Fatalf("got %+v and %v, want a healthy store", h, s.log.Corruption())
				}
			})
		}
	}
}

var readFaults = map[string]error{
	"bad sector": syscall.EIO, "truncated": io.EOF, "missing": syscall.ENOENT, "transient": syscall.EIO, "no descriptors": syscall.EMFILE,
}

// TestStartWithDamage loads the counters from a table that has one bad block.
func TestStartWithDamage(t *testing.T) {
	t.Parallel()
	intact := filledStore(t)
	for _, fault := range []string{"flipped bit", "bad sector"} {
		o := cloned(t, intact)
		mem, table := o.FS, largestFile(t, o.FS, "d/store", "*.sst")
		bad := &faults{err: syscall.EIO, hits: func(op errorfs.Op) bool {
			return op.Path == table && op.Kind == errorfs.OpFileReadAt && op.Offset == 0
		}}
		o.FS = errorfs.Wrap(mem, bad)
		s := openTest(t, "d", o)
		if fault == "flipped bit" {
			flipInPlace(t, mem, table, 10_000)
		} else {
			bad.on.Store(true)
			_ = scrubAll(t.Context(), s)
		}
		noError(t, errors.Join(s.Flush(t.Context()), s.CloseUnflushed())) // outdates the summary
		s = openTest(t, "d", o)
		awaitDamage(t, s, table)
		slots, lost := unreadableSlots(t, s), s.slotsWithoutCounters()
		for _, r := range lost {
			slots = append(slots, r.First, r.Last)
		}
		if n := wantCovered(t, s.Health().Damage[0], slots); n > keys.Slots/4 || len(lost) == 0 {
			t.Errorf("%s: got %d damaged slots, and lost the counters of %v", fault, n, lost)
		}
	}
}

// TestScrubOfLargeFile has a block that spans several reads.
func TestScrubOfLargeFile(t *testing.T) {
	t.Parallel()
	o, dir := testOptions(vfs.Default), t.TempDir()
	o.Compression = "none"
	s := openTest(t, dir, o)
	mustSet(t, s, "a", strings.Repeat("x", 3<<20))
	noError(t, s.Flush(t.Context()))
	file := largestFile(t, o.FS, dir+"/store", "*.blob")
	name, reads, total := "store/"+path.Base(file), 0, 0
	noError(t, s.Scrub(t.Context(), name, func(_ context.Context, n int) error {
		reads, total = reads+1, total+n
		return nil
	}))
	if size := len(readAll(t, o.FS, file)); reads > 4 || total != size {
		t.Errorf("got %d reads of %d bytes in total, want at most 4 and %d", reads, total, size)
	}
	flipInPlace(t, o.FS, file, 1<<20)
	if err := s.Scrub(t.Context(), name, nil); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}

func TestDamageLifetime(t *testing.T) {
	t.Parallel()
	intact := filledStore(t)
	damaged := cloned(t, intact)
	table := largestFile(t, damaged.FS, "d/store", "*.sst")
	s := openTest(t, "d", damaged)
	flipInPlace(t, damaged.FS, table, 10_000)
	_ = scrubAll(t.Context(), s)
	awaitDamage(t, s, table)
	c, err := s.Checkpoint(t.Context())
	noError(t, err)
	if slices.ContainsFunc(c.Files, func(f CheckpointFile) bool { return strings.Contains(f.Name, "damage") }) {
		t.Errorf("the checkpoint has the files %v", c.Files)
	}
	noError(t, errors.Join(c.Close(), s.Close()))
	want := s.Health().Damage

	for name, change := range map[string]func(o Options){
		"kept: restart": func(Options) {},
		"kept: rewind": func(o Options) {
			s := openTest(t, "d", o)
			end := s.End()
			mustSet(t, s, "a", "b")
			noError(t, errors.Join(s.CloseUnflushed(), Rewind("d", end, o)))
		},
		"file restored": func(o Options) { flipInPlace(t, o.FS, table, 10_000) },
		"garbage": func(o Options) {
			flipInPlace(t, o.FS, table, 10_000)
			noError(t, fsutil.WriteFile(o.FS, "d/store/damage.json", []byte(`{"damage":[{"file":"../x","slots":7}]`)))
		},
		"install": func(o Options) {
			for _, dir := range []string{"d/store", "d/log"} {
				_, err := vfs.Clone(intact.FS, o.FS, dir, dir+".new")
				noError(t, err)
			}
			noError(t, Install("d", o))
		},
		"obsolete": func(o Options) {
			s := openTest(t, "d", o)
			flipInPlace(t, o.FS, table, 10_000) // as if the page cache had a good copy
			fill(t, s, 10)
			noError(t, errors.Join(s.Flush(t.Context()), s.db.Compact(t.Context(), []byte{0}, keys.NodePrefix, false)))
			poll.Until(t, "the damage is gone", func() bool { return len(s.Health().Damage) == 0 })
			noError(t, s.Close())
		},
	} {
		o := cloned(t, damaged)
		change(o)
		got := openTest(t, "d", o).Health().Damage
		if kept := strings.HasPrefix(name, "kept"); kept && !reflect.DeepEqual(got, want) || !kept && got != nil {
			t.Errorf("%s: got %v after %v", name, got, want)
		}
	}
}

func TestStartNeedsNoDamagedSegment(t *testing.T) {
	t.Parallel()
	intact := filledStore(t)
	for _, place := range []string{"header", "unflushed record", "state"} {
		o := cloned(t, intact)
		s := openTest(t, "d", o)
		fill(t, s, healthKeys+10)
		noError(t, s.log.Sync())
		all := s.log.Segments()
		last := all[len(all)-1]
		switch place {
		case "header":
			flipInPlace(t, o.FS, "d/log/"+last.Name, 20)
		case "state":
			flipInPlace(t, o.FS, "d/log/state", 20)
		default:
			flipInPlace(t, o.FS, "d/log/"+last.Name, last.Size()-300)
		}
		if err := scrubAll(t.Context(), s); errors.Is(err, ErrCorrupt) == (place == "state") {
			t.Fatalf("%s: got %v", place, err)
		}
		poll.Until(t, place+": the store opens after a crash", func() bool {
			crashed := o
			crashed.FS = o.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
			again, err := Open("d", crashed)
			if err == nil {
				if _, ok := get(t, again, fmt.Sprint("fill", healthKeys+9)); !ok {
					t.Errorf("%s: the last write is lost", place)
				}
				noError(t, again.Close())
			}
			return err == nil
		})
	}
}

// A store that loses files of its open log keeps the writes from before and after that, without a
// scrub.
func TestDeletedLogLosesNoWrite(t *testing.T) {
	t.Parallel()
	for _, deleted := range []string{"active segment", "previous segment", "directory"} {
		for _, end := range []string{"crash", "close"} {
			t.Run(deleted+", "+end, func(t *testing.T) {
				t.Parallel()
				o := filledStore(t)
				s := openTest(t, "d", o)
				written, all := 0, s.log.Segments()
				for start := all[len(all)-1].Start; all[len(all)-1].Start == start; all = s.log.Segments() {
					written++
					mustSet(t, s, fmt.Sprint("key", written), strings.Repeat("v", 10<<10))
				}
				noError(t, s.log.Sync())
				noError(t, o.FS.RemoveAll(map[string]string{
					"active segment":   "d/log/" + all[len(all)-1].Name,
					"previous segment": "d/log/" + all[len(all)-2].Name,
					"directory":        "d/log",
				}[deleted]))
				noError(t, fsutil.SyncDir(o.FS, "d"))
				if deleted != "directory" {
					noError(t, fsutil.SyncDir(o.FS, "d/log"))
				}
				mustSet(t, s, "after", "v")
				noError(t, s.log.Sync())
				if end == "close" {
					noError(t, s.Close())
				}
				poll.Until(t, "a restart finds all keys", func() bool {
					crashed := o
					crashed.FS = o.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
					again, err := Open("d", crashed)
					if err != nil {
						return false
					}
					defer again.Close()
					return again.DBCounts(again.DB(0)).Keys == int64(healthKeys+written+1)
				})
			})
		}
	}
}

func TestMovedDirectoryIsNotCreatedAgain(t *testing.T) {
	t.Parallel()
	for _, atOldPath := range []string{"nothing", "an empty directory"} {
		t.Run(atOldPath, func(t *testing.T) {
			t.Parallel()
			o, parent := testOptions(vfs.Default), t.TempDir()
			old, moved := o.FS.PathJoin(parent, "old"), o.FS.PathJoin(parent, "moved")
			s := openTest(t, old, o)
			mustSet(t, s, "key", "v")
			noError(t, s.Flush(t.Context()))
			noError(t, o.FS.Rename(old, moved))
			if atOldPath != "nothing" {
				noError(t, o.FS.MkdirAll(old, 0o755))
			} else if c, err := s.Checkpoint(t.Context()); err == nil {
				t.Errorf("got the checkpoint %s, want an error", c.Dir)
			}
			if err := s.Close(); err == nil {
				t.Error("Close has not reported the missing log")
			}
			if names, err := o.FS.List(old); len(names) > 0 || (err == nil) != (atOldPath != "nothing") {
				t.Errorf("the old path has %q (%v), want %s", names, err, atOldPath)
			}
			again := openTest(t, moved, o)
			if got := again.DBCounts(again.DB(0)).Keys; got != 1 {
				t.Errorf("got %d keys at the new path, want 1", got)
			}
		})
	}
}

// TestScrubDuringWrites uses a real directory, so that it covers direct I/O.
func TestScrubDuringWrites(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.Default)
	o.SyncPolicy, o.LogBacklogBytes, o.LogSegmentBytes = wal.No, 1, 32<<10
	s := openTest(t, t.TempDir(), o)
	var scrubbers sync.WaitGroup
	defer scrubbers.Wait()
	defer s.Close()
	scrubbers.Go(func() {
		var err error
		for err == nil {
			err = scrubAll(t.Context(), s)
		}
		if !errors.Is(err, ErrClosed) || errors.Is(err, ErrCorrupt) {
			t.Errorf("got %v, want only ErrClosed", err)
		}
	})
	for round := range 30 {
		fill(t, s, 200)
		if noError(t, s.Flush(t.Context())); round%12 == 11 {
			flushAllForShrink(t, s)
		}
	}
	all, err := s.ScrubFiles("store/0")
	noError(t, err)
	options := all[slices.IndexFunc(all, func(f ScrubFile) bool { return strings.Contains(f.Name, "OPTIONS") })]
	err = s.Scrub(t.Context(), options.Name, func(ctx context.Context, _ int) error {
		noError(t, s.Close())
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.Is(err, ErrClosed) || path.Dir(all[0].Name) != "store" {
		t.Errorf("got %v and the files %v, want ErrClosed and only store/", err, all)
	}
}

func TestRewriteVersion(t *testing.T) {
	t.Parallel()
	o := filledStore(t)
	s := openTest(t, "d", o)
	noError(t, o.FS.Remove("d/CAIRN"))
	noError(t, s.RewriteVersion())
	noError(t, s.Close())
	if err := s.RewriteVersion(); !errors.Is(err, ErrClosed) {
		t.Errorf("got %v after Close, want ErrClosed", err)
	}
	openTest(t, "d", o)
}

func TestFollowOnFullDisk(t *testing.T) {
	t.Parallel()
	o := filledStore(t)
	mem, full := o.FS, &faults{err: syscall.ENOSPC, hits: writesTo("d/")}
	o.FS = errorfs.Wrap(mem, full)
	s := openTest(t, "d", o)
	full.on.Store(true)
	_ = setOne(s, "a", "unwritten")
	if _, err := s.FlushLog(); err == nil || s.Health().Unwritable == nil {
		t.Fatalf("got %v and %+v, want an unwritable store", err, s.Health())
	}
	noError(t, s.Follow())
	full.on.Store(false)
	poll.Until(t, "the disk is writable", func() bool { return s.Health().Unwritable == nil && s.log.Sync() == nil })

	o.FS = mem.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
	primary := openTest(t, "d", o)
	r, err := primary.log.ReadRaw(s.End())
	noError(t, err)
	raw, err := io.ReadAll(r)
	noError(t, errors.Join(err, r.Close()))
	if _, _, err := s.ApplyReplicated(t.Context(), raw); err != nil || s.End() != primary.End() || !s.log.Foreign() {
		t.Fatalf("got %v at offset %d, want foreign records up to %d", err, s.End(), primary.End())
	}
}
