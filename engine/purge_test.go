package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// purgeTest is a store with live keys, and with markers that a purge must erase.
type purgeTest struct {
	*testing.T
	fs   *vfs.MemFS
	o    Options
	s    *Store
	live map[string]string
	gone []string
}

func newPurgeTest(t *testing.T, configure ...func(*Options)) *purgeTest {
	t.Parallel()
	pt := &purgeTest{T: t, fs: vfs.NewCrashableMem(), live: map[string]string{}}
	pt.o = testOptions(pt.fs)
	pt.o.LogBacklogBytes, pt.o.rewriteAge = 1<<30, 1
	for _, c := range configure {
		c(&pt.o)
	}
	pt.s = openTest(t, "d", pt.o)
	return pt
}

func (pt *purgeTest) must(err error) {
	pt.Helper()
	if err != nil {
		pt.Fatal(err)
	}
}

func (pt *purgeTest) put(name, value string, expireAt int64) {
	pt.Helper()
	pt.must(pt.s.Update(func(tx *Txn) error {
		return tx.Put(key(name), keys.Header{Type: keys.TypeString, ExpireAt: expireAt}, []byte(value))
	}, key(name)))
}

func (pt *purgeTest) delete(name string) {
	pt.Helper()
	pt.must(pt.s.Update(func(tx *Txn) error {
		_, err := tx.Delete(key(name))
		return err
	}, key(name)))
}

func (pt *purgeTest) marker() string {
	pt.gone = append(pt.gone, erasetest.Marker())
	return pt.gone[len(pt.gone)-1]
}

func (pt *purgeTest) flush() { pt.must(pt.s.Flush(pt.Context())) }

func (pt *purgeTest) compact() {
	pt.flush()
	pt.must(pt.s.db.Compact(pt.Context(), []byte{0}, []byte{0xff}, false))
}

// fill writes n keys of each fate, with values in tables and in blob files. It returns a function
// that deletes or overwrites those with markers.
func (pt *purgeTest) fill(n int) (remove func()) {
	var deleted, overwritten []string
	for i := range n {
		padding := strings.Repeat("x", i%2*200)
		name := fmt.Sprint("live", len(pt.live))
		pt.live[name] = erasetest.Marker() + padding
		pt.put(name, pt.live[name], 0)
		deleted, overwritten = append(deleted, pt.marker()), append(overwritten, name+"-overwritten")
		pt.put(deleted[i], pt.marker()+padding, time.Now().Add(time.Hour).UnixMilli()*int64(i%3/2))
		pt.put(overwritten[i], pt.marker()+padding, 0)
	}
	return func() {
		for i := range n {
			pt.delete(deleted[i])
			pt.live[overwritten[i]] = "anonymous"
			pt.put(overwritten[i], "anonymous", 0)
		}
	}
}

func (pt *purgeTest) purge() PurgeResult {
	pt.Helper()
	end := pt.s.End()
	result, err := pt.s.Purge(pt.Context(), nil)
	pt.must(err)
	if result.Offset < end || result != pt.s.Purged() {
		pt.Errorf("got %+v and then %+v, want an offset of at least %d", result, pt.s.Purged(), end)
	}
	return result
}

// verify checks the files, and the keys before and after a crash.
func (pt *purgeTest) verify() {
	pt.Helper()
	erasetest.Forbid(pt, pt.fs, "d", pt.gone...)
	for range 2 {
		for name, want := range pt.live {
			if got, _ := get(pt, pt.s, name); got != want {
				pt.Fatalf("%s: got %q, want %q", name, got, want)
			}
		}
		pt.crash()
	}
	erasetest.Forbid(pt, pt.fs, "d", pt.gone...)
}

func (pt *purgeTest) crash() { pt.reopen(pt.fs.CrashClone(vfs.CrashCloneCfg{})) }

func (pt *purgeTest) reopen(fs *vfs.MemFS) {
	_ = pt.s.Close()
	pt.fs, pt.o.FS = fs, fs
	pt.s = openTest(pt, "d", pt.o)
}

// purgeAwaits runs a purge that must report a wait, and calls release then.
func (pt *purgeTest) purgeAwaits(waiting string, release func()) {
	pt.Helper()
	released := false
	_, err := pt.s.Purge(pt.Context(), func(p PurgeProgress) {
		if strings.Contains(p.Waiting, waiting) && !released {
			released = true
			release()
		}
	})
	if pt.must(err); !released {
		pt.Fatalf("wrong: the purge did not wait for %s", waiting)
	}
}

func TestPurgeErasesValuesAndNames(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"log", "level 0", "last level"} {
		t.Run(place, func(t *testing.T) {
			pt := newPurgeTest(t)
			remove := pt.fill(300)
			switch place {
			case "level 0":
				pt.flush()
			case "last level":
				pt.compact()
			}
			if place != "log" { // the control must find compressed data without the help of the log
				erasetest.Require(t, pt.fs, "d/store", pt.gone...)
			}
			remove()
			erasetest.Require(t, pt.fs, "d", pt.gone...)
			result := pt.purge()
			pt.verify()
			if got := pt.s.Purged(); got.Offset != result.Offset || !got.Time.Equal(result.Time) {
				t.Errorf("got %+v after a crash, want %+v", got, result)
			}
		})
	}
}

// A table of tombstones that overlaps no other table is moved to the last level, not rewritten.
func TestPurgeErasesMovedTombstones(t *testing.T) {
	pt := newPurgeTest(t)
	name := pt.marker()
	pt.put(name, "value", 0)
	pt.compact()
	pt.delete(name)
	pt.compact()
	b := pt.s.db.NewBatch()
	pt.must(b.Delete(keys.AppendMeta(nil, keys.Slots-1, 0, []byte(pt.marker())), nil))
	pt.must(pt.s.db.ApplyAt(b, keys.ReachedDirectKey, pt.s.End()))
	pt.compact()
	erasetest.Require(t, pt.fs, "d/store", pt.gone[1])
	pt.purge()
	pt.verify()
}

func TestPurgeErasesExpiredAndFlushedKeys(t *testing.T) {
	var skew atomic.Int64
	pt := newPurgeTest(t, func(o *Options) {
		o.Databases, o.Now = 2, func() time.Time { return time.Now().Add(time.Duration(skew.Load())) }
	})
	world := func(fn func(*Txn) error) {
		tx := pt.s.NewTxn()
		tx.LockWorld()
		pt.must(errors.Join(fn(tx), tx.Commit()))
	}
	pt.s.SetActiveExpire(false)
	pt.put(pt.marker(), pt.marker(), 0)
	pt.compact()
	world((*Txn).FlushAll)
	pt.fill(10)()
	for range 300 {
		pt.put(pt.marker(), pt.marker(), time.Now().Add(time.Minute).UnixMilli())
		k := key(pt.marker())
		k.DB = pt.s.DB(1)
		pt.must(pt.s.Update(func(tx *Txn) error { return tx.Put(k, stringHeader, []byte(pt.marker())) }, k))
	}
	pt.compact()
	skew.Store(int64(2 * time.Minute))
	world(func(tx *Txn) error { return tx.FlushDB(1) })
	erasetest.Require(t, pt.fs, "d", pt.gone...)
	pt.s.SuspendExpiry(true)
	pt.purgeAwaits("expiry", func() { pt.s.SuspendExpiry(false) })
	pt.verify()
}

func TestPurgeWaitsForReaders(t *testing.T) {
	t.Parallel()
	for waiting, open := range map[string]func(*purgeTest) func() error{
		"snapshot": func(pt *purgeTest) func() error { return pt.s.db.NewSnapshot().Close },
		"replaced files": func(pt *purgeTest) func() error {
			it, err := pt.s.db.NewIter(&pebble.IterOptions{})
			pt.must(err)
			return it.Close
		},
		"checkpoint": func(pt *purgeTest) func() error {
			c, err := pt.s.Checkpoint(pt.Context())
			pt.must(err)
			return c.Close
		},
		"a replica": func(pt *purgeTest) func() error {
			hold, err := pt.s.HoldLog(pt.s.End(), ForReplica, nil)
			pt.must(err)
			return func() error {
				cursor, err := pt.s.log.Read(hold.Offset())
				pt.must(err)
				hold.Move(pt.s.PurgeAwaitsLog())
				return cursor.Close()
			}
		},
	} {
		t.Run(waiting, func(t *testing.T) {
			pt := newPurgeTest(t)
			remove := pt.fill(100)
			pt.flush()
			release := open(pt)
			remove()
			pt.compact() // a snapshot makes this copy the old versions to new files
			pt.purgeAwaits(waiting, func() { pt.must(release()) })
			pt.verify()
		})
	}
}

func TestPurgeRemovesLeftovers(t *testing.T) {
	pt := newPurgeTest(t)
	for _, dir := range []string{"log-damaged-auto-1", "spill", "store.old", "store.new", "log.new", "resync"} {
		pt.must(pt.fs.MkdirAll("d/"+dir, 0o700))
		pt.must(fsutil.WriteFile(pt.fs, "d/"+dir+"/file", []byte(pt.marker())))
	}
	pt.must(wal.MarkRedundant(pt.fs, "d/log-damaged-auto-1"))
	erasetest.Require(t, pt.fs, "d", pt.gone...)
	pt.purge()
	pt.verify()
}

func TestPurgeKeepsUnsettledLogCut(t *testing.T) {
	t.Parallel()
	mem := corruptStore(t, false, 1)
	p, err := PlanLogRepair("d", testOptions(mem))
	noError(t, err)
	kept, err := p.ApplyUnattended()
	noError(t, errors.Join(err, p.Close()))
	o := testOptions(mem)
	o.Follow = true
	_, err = openTest(t, "d", o).Purge(t.Context(), nil)
	noError(t, err)
	if got, err := UnreplacedLogCuts("d", mem); err != nil || !slices.Equal(got, []string{kept}) {
		t.Errorf("got %v and %v, want %s", got, err, kept)
	}
}

// After a restart, the log ends with a term record, which recovery does not apply to Pebble.
func TestPurgeWithoutWritesSinceRestart(t *testing.T) {
	pt := newPurgeTest(t)
	pt.reopen(pt.fs)
	pt.purge()
	pt.fill(10)()
	pt.reopen(pt.fs)
	pt.reopen(pt.fs)
	pt.purge()
	pt.verify()
}

func TestPurgeKeepsLogOfManualRepair(t *testing.T) {
	pt := newPurgeTest(t)
	const dir = "d/log-damaged-20270101T000000"
	pt.must(pt.fs.MkdirAll(dir, 0o700))
	if _, err := pt.s.Purge(t.Context(), nil); err == nil || !strings.Contains(err.Error(), dir) {
		t.Errorf("got %v, want an error that names %s", err, dir)
	}
	_, err := pt.fs.Stat(dir)
	pt.must(err)
}

// A crash or a cancellation interrupts the purge at each of its reports in turn.
func TestPurgeResumesUnderWrites(t *testing.T) {
	t.Parallel()
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint("crash=", crash), func(t *testing.T) {
			pt := newPurgeTest(t)
			remove := pt.fill(300)
			pt.compact()
			remove()
			offset, err := pt.s.Reclaim(t.Context(), ReclaimOptions{}, nil)
			pt.must(err)
			var began Offset
			for reports := 1; ; reports++ {
				ctx, cancel := context.WithCancel(t.Context())
				stop := pt.writeConcurrently()
				var crashed *vfs.MemFS
				left := reports
				result, err := pt.s.PurgeTo(ctx, offset, func(PurgeProgress) {
					if left--; left == 0 {
						stop()
						crashed = pt.fs.CrashClone(vfs.CrashCloneCfg{})
						cancel()
					}
				})
				stop()
				if cancel(); crashed == nil || err == nil {
					if pt.must(err); began == 0 || result.Offset != began {
						t.Errorf("got a purge up to %d, want the interrupted one up to %d", result.Offset, began)
					}
					break
				} else if !errors.Is(err, context.Canceled) {
					t.Fatal(err)
				}
				if crash {
					pt.reopen(crashed)
				}
				if job := pt.s.purger.state.Load().Running; job != nil && began == 0 {
					began = job.Offset
				}
			}
			pt.verify()
		})
	}
}

// writeConcurrently overwrites and flushes some keys, with a snapshot open, until stop is called.
func (pt *purgeTest) writeConcurrently() (stop func()) {
	var stopped atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for !stopped.Load() {
			snapshot := pt.s.db.NewSnapshot()
			for i := range 20 {
				name, value := fmt.Sprint("busy", i), strings.Repeat(erasetest.Marker(), 1+i%4)
				if err := pt.s.Update(func(tx *Txn) error { return tx.Put(key(name), stringHeader, []byte(value)) }, key(name)); err != nil {
					pt.Error(err)
				}
				pt.live[name] = value
			}
			if err := errors.Join(pt.s.Flush(pt.Context()), snapshot.Close()); err != nil {
				pt.Error(err)
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	return func() {
		stopped.Store(true)
		writer.Wait()
	}
}

func TestPurgeSkipsErasedTables(t *testing.T) {
	pt := newPurgeTest(t)
	pt.fill(300)()
	pt.purge()
	slotFiles := func() (names []string) {
		v := pt.s.db.DebugCurrentVersion()
		for m := range v.Levels[len(v.Levels)-1].All() {
			if _, ok := keys.Parse(m.Smallest().UserKey); ok {
				names = append(names, m.TableNum.String())
			}
		}
		return names
	}
	before := slotFiles()
	pt.crash() // the new term needs a new purge
	if pt.purge(); len(before) == 0 || !slices.Equal(slotFiles(), before) {
		t.Errorf("got the tables %v, want %v", slotFiles(), before)
	}
}

func TestPurgeFailsWithCause(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken disk")
	for want, cause := range map[error]func(*Store){
		broken:      func(s *Store) { s.failure.Set(broken) },
		ErrClosed:   func(s *Store) { go s.Close() },
		ErrDiskFull: func(s *Store) { s.admission.space.LowFlag().Store(true) },
	} {
		t.Run(want.Error(), func(t *testing.T) {
			pt := newPurgeTest(t)
			_, err := pt.s.HoldLog(0, ForBackup, nil)
			pt.must(err)
			_, err = pt.s.Purge(t.Context(), func(p PurgeProgress) {
				if strings.Contains(p.Waiting, "backup") {
					cause(pt.s)
				}
			})
			if !errors.Is(err, want) || pt.s.Purged().Offset != 0 {
				t.Errorf("got %v and %+v, want %v", err, pt.s.Purged(), want)
			}
		})
	}
}

func TestPurgeErasesDeadSubKeys(t *testing.T) {
	pt := newPurgeTest(t)
	for _, count := range []int{3, 2 * maxPointDeletes} {
		k := key(pt.marker())
		pt.must(pt.s.Update(func(tx *Txn) (err error) {
			h := keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, Count: uint64(count)}
			h.ID, err = tx.NewID(k.Slot)
			for i := 0; i < count && err == nil; i++ {
				sub, value := []byte(pt.marker()), []byte(strings.Repeat(pt.marker(), 1+i%4))
				h.Bytes += keys.SubBytes(sub, value)
				err = tx.PutSub(k.Slot, h.ID, sub, value)
			}
			return errors.Join(err, tx.Put(k, h, nil))
		}, k))
		pt.compact()
		pt.delete(string(k.Name))
	}
	erasetest.Require(t, pt.fs, "d", pt.gone...)
	pt.purge()
	pt.verify()
}

// With more than 64 MiB of values, a purge rewrites the blob files instead of copying the values.
func TestPurgeRewritesBlobFiles(t *testing.T) {
	pt := newPurgeTest(t, func(o *Options) {
		o.MemTableBytes, o.LogSegmentBytes, o.LogBacklogBytes, o.Compression = 8<<20, 4<<20, 1, "none"
	})
	padding := strings.Repeat("x", 64<<10)
	for i := range 1400 {
		if name := fmt.Sprint("large", i); i%50 == 0 {
			pt.put(pt.marker(), pt.marker()+padding, 0)
		} else {
			pt.live[name] = padding[i:]
			pt.put(name, pt.live[name], 0)
		}
	}
	pt.compact()
	for i := 0; i < len(pt.gone); i += 2 {
		pt.delete(pt.gone[i])
	}
	erasetest.Require(t, pt.fs, "d/store", pt.gone...)
	if pt.purge(); !pt.s.db.FS().RewriteBegun() {
		t.Error("wrong: no blob file was rewritten")
	}
	pt.verify()
}

func TestReclaimReadsNoSeparatedStrings(t *testing.T) {
	var examined, withValue int
	pt := newPurgeTest(t, func(o *Options) {
		o.Scrubber = func(r Record, _ bool) Scrubber {
			if examined++; len(r.Value) > 0 {
				withValue++
			}
			return nil
		}
	})
	const n = 200
	for i := range n {
		pt.put(fmt.Sprint("k", i), strings.Repeat(erasetest.Marker(), 100), 0)
	}
	pt.must(pt.s.Close())
	pt.s = openTest(t, "d", pt.o)
	_, err := pt.s.Reclaim(t.Context(), ReclaimOptions{}, nil)
	if pt.must(err); examined != n || withValue > 0 {
		t.Errorf("examined %d of %d keys, and read the values of %d", examined, n, withValue)
	}
}
