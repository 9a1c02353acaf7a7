package replication

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/soak"
)

// damage flips a bit at a share of the largest matching file, and has the store confirm that.
func (n *node) damage(pattern string, share float64) {
	n.t.Helper()
	file := n.largest(pattern)
	info, err := n.o.FS.Stat(file)
	n.must(err)
	n.flip(file, int64(share*float64(info.Size())))
	if n.m.Store().Scrub(n.t.Context(), "store/"+path.Base(file), nil) == nil {
		n.t.Fatalf("%s is intact", file)
	}
}

// damagedPair returns a primary and a replica with empty caches, and one bad block each.
func damagedPair(t *testing.T, pattern string, shares [2]float64, change ...func(*node)) (a, b *node) {
	t.Helper()
	roomy := func(n *node) { n.o.RecordCacheBytes, n.o.MemTableBytes = 16<<20, 8<<20 } // one file for all keys
	a, b = newNode(t, "a", uncompressed, backlog, roomy), newNode(t, "b", append(change, uncompressed, roomy)...)
	b.follow(a)
	a.put(0, 1000, map[string]int{"*.sst": 200, "*.blob": 600}[pattern])
	converge(t, a, b)
	b.o.Follow = true
	for i, n := range []*node{b, a} {
		n.stop()
		n.start()
		n.damage("store/"+pattern, shares[i])
	}
	b.follow(a)
	a.putAcked(0, 0)
	return a, b
}

// onStaging calls fn once, when a patch starts to write its copies.
func (fs *repairFS) onStaging(fn func()) {
	once := sync.OnceFunc(fn)
	fs.setHook(func(path string) {
		if strings.Contains(path, "slots-") {
			once()
		}
	})
}

func TestMembersRepairEachOther(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"*.sst", "*.blob"} {
		t.Run(pattern, func(t *testing.T) {
			var fs repairFS
			a, b := damagedPair(t, pattern, [2]float64{0.7, 0.25}, fs.attach)
			fs.onStaging(func() { // newer than the first copies, and in the files that they replace
				for i := 1000; i < 3000; i++ {
					_ = a.tryPut(i, i+1, 1) // may fail in the primary's bad block
				}
				a.putAcked(0, 0)
				b.must(b.m.Store().Flush(t.Context()))
			})
			b.must(b.m.RepairWhileStreaming(t.Context(), nil))
			a.putAcked(0, 0)
			got, want := b.m.Store().DBCounts(0), a.m.Store().DBCounts(0)
			if damage := b.m.Store().Health().Damage; got != want || len(damage) > 0 {
				t.Fatalf("got %+v and the damage %v, want %+v", got, damage, want)
			}
			b.must(b.m.Promote())
			a.follow(b)
			a.must(a.m.Repair(t.Context(), nil))
			converge(t, b, a)
		})
	}
}

// shareDamage reports whether a key of a damagedPair is unreadable on both nodes.
func shareDamage(a, b *node) bool {
	for i := range 1000 {
		name := fmt.Appendf(nil, "key:%d", i)
		unreadable := func(n *node) bool {
			tx, slot := n.m.Store().NewTxn(), keys.Slot(name)
			tx.Lock([]uint16{slot}, false)
			defer tx.Discard()
			_, _, err := tx.Get(engine.Key{Slot: slot, Name: name})
			return err != nil
		}
		if unreadable(a) && unreadable(b) {
			return true
		}
	}
	return false
}

func TestPatchNeedsAnIntactCopy(t *testing.T) {
	t.Parallel()
	for name, share := range map[string]float64{"same block": 0.25, "known difference": 0.7} {
		a, b := damagedPair(t, "*.sst", [2]float64{share, 0.25})
		// The nodes write their files independently, so the same offset may hold different keys.
		for attempt := 1; name == "same block" && !shareDamage(a, b); attempt++ {
			if t.Log("no key is damaged on both nodes"); attempt == 5 {
				t.FailNow()
			}
			b.kill()
			a.kill()
			a, b = damagedPair(t, "*.sst", [2]float64{share, 0.25})
		}
		b.m.o.Differs = func() bool { return name == "known difference" }
		old := b.m.Store()
		if err := b.m.Repair(t.Context(), nil); !errors.Is(err, ErrNoIntactCopy) || b.m.Store() != old || b.hasStaged() {
			t.Errorf("%s: got %v, want %v and the old store", name, err, ErrNoIntactCopy)
		}
		b.kill()
		a.kill()
	}
}

func (n *node) flipManifest() {
	files, err := n.m.Store().ScrubFiles("")
	n.must(err)
	for _, f := range files {
		if strings.Contains(f.Name, "MANIFEST") {
			n.flip(n.m.path(f.Name), 10)
		}
	}
}

func TestPatchIncludesLatentDamage(t *testing.T) {
	t.Parallel()
	a, b := damagedPair(t, "*.sst", [2]float64{0.7, 0.25})
	defer a.kill()
	defer b.kill()
	file := b.largest("store/*.sst")
	info, err := b.o.FS.Stat(file)
	b.must(err)
	b.flip(file, info.Size()/2)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	b.must(b.m.Repair(ctx, nil))
	if damage := b.m.Store().Health().Damage; len(damage) > 0 {
		t.Errorf("damage remains: %v", damage)
	}
}

func TestPatchKeepsAStoreThatWouldNotReopen(t *testing.T) {
	t.Parallel()
	a, b := damagedPair(t, "*.blob", [2]float64{0.7, 0.25})
	defer a.kill()
	defer b.kill()
	old := b.m.Store()
	b.flipManifest()
	if err := b.m.Repair(t.Context(), nil); !errors.Is(err, errMayNotReopen) || b.m.Store() != old {
		t.Errorf("got %v, want %v and the old store", err, errMayNotReopen)
	}
}

func TestPatchNoticesManifestDamageDuringItsFetch(t *testing.T) {
	t.Parallel()
	var fs repairFS
	a, b := damagedPair(t, "*.blob", [2]float64{0.7, 0.25}, fs.attach)
	defer a.kill()
	defer b.kill()
	old := b.m.Store()
	fs.setHook(func(file string) {
		if strings.HasPrefix(path.Base(file), "slots-") && fs.hook.Swap(nil) != nil {
			b.flipManifest()
		}
	})
	err := b.m.Repair(t.Context(), nil)
	if !errors.Is(err, errMayNotReopen) || b.m.Store() != old {
		t.Errorf("got %v, want %v and the old store", err, errMayNotReopen)
	}
}

func TestPatchWaitsForTheLog(t *testing.T) {
	t.Parallel()
	a, b := damagedPair(t, "*.sst", [2]float64{0.7, 0.25})
	defer a.kill()
	defer b.kill()
	resume, err := b.m.link.suspend(t.Context())
	b.must(err)
	defer resume()
	a.put(5000, 5001, 1)
	b.m.SetSettings(Settings{Timeout: 6 * heartbeat})
	if err := b.m.Repair(t.Context(), nil); !errors.Is(err, errLinkStalled) {
		t.Errorf("got %v, want %v", err, errLinkStalled)
	}
}

func TestPatchLosesPower(t *testing.T) {
	skipRangeCopies(t)
	t.Parallel()
	var fs repairFS
	disk := vfs.NewCrashableMem()
	a, b := damagedPair(t, "*.blob", [2]float64{0.7, 0.25}, func(n *node) { n.dir, n.o.FS = "/data", disk }, fs.attach)
	defer a.kill()
	for i, crashed := range crashesOf(t, &fs, disk, soak.Size(60, 2), func() { b.must(b.m.Repair(t.Context(), nil)) }) {
		c := newNode(t, fmt.Sprint("crash", i), func(n *node) { n.dir, n.o.FS, n.o.Follow = "/data", crashed, true })
		if c.m.Store().End() != a.m.Store().End() {
			t.Fatalf("%s has lost acknowledged records", c.name)
		}
		if c.follow(a); len(c.m.Store().Health().Damage) > 0 {
			c.must(c.m.Repair(t.Context(), nil))
		}
		if c.digest() != b.digest() {
			t.Fatalf("%s differs", c.name)
		}
		c.stop()
	}
}

func TestRepairWithoutRoom(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	a, b := p.a, p.b
	b.damage("store/*.blob", 0.5)
	b.must(b.m.RepairWhileStreaming(t.Context(), nil))
	converge(t, a, b)
	if err := b.m.RepairWhileStreaming(t.Context(), nil); !errors.Is(err, errInPlaceStops) {
		t.Fatalf("replacing all slots: got %v, want %v", err, errInPlaceStops)
	}
	before := b.m.Status().Fetched
	b.must(b.m.Repair(t.Context(), nil))
	converge(t, a, b)
	if fetched := b.m.Status().Fetched - before; before > 100<<10 || fetched < 900<<10 {
		t.Errorf("the repairs fetched %d and %d bytes, want the damaged slots and then all", before, fetched)
	}
}
