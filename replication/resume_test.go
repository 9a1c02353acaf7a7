package replication

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// breaker is a connection that breaks, or corrupts a byte, after a number of bytes.
type breaker struct {
	net.Conn
	left    *atomic.Int64
	corrupt bool
}

func (b *breaker) Read(p []byte) (int, error) {
	n, err := b.Conn.Read(p)
	if was := b.left.Add(-int64(n)); was < 0 && was+int64(n) >= 0 && n > 0 {
		if !b.corrupt {
			_ = b.Close()
			return 0, net.ErrClosed
		}
		p[int64(n)+was] ^= 0x10
	}
	return n, err
}

// shortTimeout bounds the wait for the rest of a frame whose length is corrupt.
func shortTimeout(n *node) { n.set.Timeout = 5 * time.Second }

// TestBrokenLinks repeatedly breaks the link or flips a bit, during full syncs and streaming.
func TestBrokenLinks(t *testing.T) {
	t.Parallel()
	for _, corrupt := range seeds.Sample([]bool{false, true}) {
		t.Run(fmt.Sprintf("corrupt=%v", corrupt), func(t *testing.T) {
			t.Parallel()
			var left atomic.Int64
			var broken atomic.Int64
			a := newNode(t, "a")
			b := newNode(t, "b", shortTimeout, func(n *node) {
				n.wrap = func(c net.Conn) net.Conn {
					if k := broken.Add(1); k < 8 {
						left.Store(20_000 * k * k)
					} else {
						left.Store(1 << 40)
					}
					return &breaker{Conn: c, left: &left, corrupt: corrupt}
				}
			})
			b.put(0, 500, 2000)
			b.stop()
			b.start()
			a.put(0, 1250, 2400)
			b.follow(a)
			for i := range 20 {
				a.put(i*50, i*50+75, 1200)
			}
			converge(t, a, b)
			if st := a.m.Status(); st.FullSyncs == 0 {
				t.Errorf("%+v", st)
			}
			if n := broken.Load(); n < 3 {
				t.Errorf("only %d connections", n)
			}
		})
	}
}

// TestRestarts checks that a clean or unclean restart of either side leads to a partial sync.
func TestRestarts(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	b.follow(a)
	next := 0
	write := func() { a.put(next, next+100, 50); next += 100 }
	write()
	converge(t, a, b)
	for i, halt := range []func(*node){(*node).stop, (*node).kill} {
		halt(b)
		write()
		b.o.Follow = i == 0 // b must converge even if it mistakenly starts as a primary
		b.start()
		b.follow(a)
		converge(t, a, b)
		write()
		halt(a)
		a.start()
		write()
		b.follow(a)
		converge(t, a, b)
		if st := a.m.Status(); st.FullSyncs != 0 || st.PartialOK == 0 {
			t.Errorf("%+v", st)
		}
	}
}

// TestChain checks that a chained replica has the same log, and resumes automatically when its
// source is resynced or restarted.
func TestChain(t *testing.T) {
	t.Parallel()
	a, b, c := newNode(t, "a"), newNode(t, "b"), newNode(t, "c")
	b.put(0, 750, 1600)
	c.follow(b)
	converge(t, b, c)
	b.stop()
	b.start()
	c.follow(b)
	a.put(0, 1000, 1600)
	b.follow(a) // a full sync, because b's data is flushed
	a.put(1000, 1250, 400)
	converge(t, a, b, c)
	b.kill()
	b.o.Follow = true
	b.start()
	c.follow(b)
	b.follow(a)
	a.put(0, 250, 400)
	converge(t, a, b, c)
}

// TestFailover promotes a replica. The others follow it without a full sync, and the old primary
// truncates its unreplicated writes when it rejoins.
func TestFailover(t *testing.T) {
	t.Parallel()
	a, b, c := newNode(t, "a"), newNode(t, "b"), newNode(t, "c")
	b.follow(a)
	c.follow(a)
	a.put(0, 300, 100)
	converge(t, a, b, c)
	id := a.m.Status().ID
	if err := b.m.Promote(); err != nil {
		t.Fatal(err)
	}
	if err := c.m.Promote(); err != nil { // c gets its own term too
		t.Fatal(err)
	}
	a.put(0, 50, 10) // never replicated
	b.put(300, 600, 100)
	c.follow(b)
	a.follow(b)
	converge(t, b, a, c)
	st := b.m.Status()
	if st.FullSyncs != 0 || st.PreviousID != id || st.ID == id || !st.Primary {
		t.Errorf("%+v", st)
	}
	if st := a.m.Status(); st.Rewinds != 1 {
		t.Errorf("%+v", st)
	}
}

// TestPrimaryRestartsInFullSync checks that the sync resumes with a new checkpoint of the same
// files.
func TestPrimaryRestartsInFullSync(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a", func(n *node) { // one flush, so that no compaction replaces the files
		n.o.RecordCacheBytes, n.o.MemTableBytes, n.o.Compression = 64<<20, 16<<20, "none"
		n.set.SyncRate = 8 << 20
	})
	var left atomic.Int64
	left.Store(3 << 19)
	b := newNode(t, "b", func(n *node) {
		n.wrap = func(c net.Conn) net.Conn {
			if left.Load() < 0 {
				_ = c.Close()
			}
			return &breaker{Conn: c, left: &left}
		}
	})
	b.put(0, 500, 2000)
	b.stop()
	b.start()
	a.put(0, 8000, 400)
	b.follow(a)
	poll.Within(t, "the sync is interrupted midway", testTimeout, func() bool {
		return left.Load() < 0 && b.m.Status().Fetched > 1<<19
	})
	a.kill()
	a.start()
	left.Store(1 << 40)
	b.follow(a)
	converge(t, a, b)
	if st := b.m.Status(); st.Reused == 0 {
		t.Errorf("no files were reused: %+v", st)
	}
}

// TestAcks checks that callbacks run only once enough replicas have an offset.
func TestAcks(t *testing.T) {
	t.Parallel()
	a, c := newNode(t, "a"), newNode(t, "c")
	b := newNode(t, "b", func(n *node) { n.o.SyncPolicy = wal.Always })
	b.follow(a)
	a.put(0, 10, 10)
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	for level := range levels {
		if n, err := a.m.Acks().Wait(ctx, a.m.Store().End(), 1, level); err != nil || n != 1 {
			t.Fatalf("level %d: %d replicas, %v", level, n, err)
		}
	}
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if n, err := a.m.Acks().Wait(short, a.m.Store().End(), 2, Written); err == nil || n != 1 {
		t.Errorf("%d replicas, %v", n, err)
	}
	done := make(chan error, 2)
	a.m.Acks().OnAcked(a.m.Store().End(), 2, Synced, func(err error) { done <- err })
	c.follow(a)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	undo := a.m.Acks().OnAcked(a.m.Store().End(), 3, Written, func(err error) { done <- err })
	a.m.Acks().OnAcked(a.m.Store().End(), 4, Written, func(err error) { done <- err })
	if !undo() || undo() {
		t.Error("want the first cancellation to return true and the second false")
	}
	if err := a.m.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err == nil {
		t.Error("Wait returned no error after Close")
	}
	// Each goroutine waits for its own write, as client connections do.
	a.stop()
	a.start()
	b.follow(a)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for k := range 20 {
				if err := a.tryPut(1000*i+k, 1000*i+k+1, 10); err != nil {
					t.Error(err)
					return
				}
				if _, err := a.m.Acks().Wait(ctx, a.m.Store().End(), 1, Stable); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	converge(t, a, b)
}

// TestStaleness checks that a replica tracks the age of its data, even when the link is down.
func TestStaleness(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	if st := b.m.Status(); st.Link != nil {
		t.Errorf("%+v", st)
	}
	b.follow(a)
	a.put(0, 100, 10)
	poll.Within(t, "the replica is fresh", testTimeout, func() bool {
		st := b.m.Status().Link
		return st.Staleness >= 0 && st.Staleness < time.Second
	})
	a.kill()
	poll.Within(t, "the replica becomes stale", testTimeout, func() bool {
		st := b.m.Status().Link
		return !st.Up && st.Staleness > 300*time.Millisecond && st.Down > 0
	})
	a.start()
}

// TestAllKindsOfRecords replicates FLUSHALL, FLUSHDB, SWAPDB, large values, deletions and expiry
// over a compressed stream.
func TestAllKindsOfRecords(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a", func(n *node) { n.set.Compression = CompressYes }), newNode(t, "b")
	b.follow(a)
	a.put(0, 400, 750)
	withWorldLock := func(fn func(*engine.Txn) error) {
		t.Helper()
		tx := a.m.Store().NewTxn()
		tx.LockWorld()
		if err := fn(tx); err != nil {
			t.Fatal(err)
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	withWorldLock(func(tx *engine.Txn) error { return tx.SwapDB(0, 3) })
	a.put(0, 200, 10)
	converge(t, a, b)
	withWorldLock(func(tx *engine.Txn) error { return tx.FlushDB(0) })
	a.put(0, 300, 10)
	withWorldLock((*engine.Txn).FlushAll)
	a.put(100, 400, 20)
	large(t, a, "large", 9<<20)
	converge(t, a, b)
	for db := range 16 {
		if got, want := b.m.Store().DBCounts(b.m.Store().DB(db)), a.m.Store().DBCounts(a.m.Store().DB(db)); got != want {
			t.Errorf("database %d: got %+v, want %+v", db, got, want)
		}
	}
	if b.m.Store().DB(0) != a.m.Store().DB(0) {
		t.Error("the databases are mapped differently")
	}
	if err := b.tryPut(0, 1, 1); err == nil {
		t.Error("a replica accepted a write")
	}
	if err := b.m.Promote(); err != nil {
		t.Fatal(err)
	}
	b.put(0, 10, 10)
	large(t, b, "large", 10)
}

// large writes a value in chunks, as one record of the log.
func large(t *testing.T, n *node, name string, size int) {
	t.Helper()
	tx := n.m.Store().NewTxn()
	slot := keys.Slot([]byte(name))
	tx.Lock([]uint16{slot}, true)
	id, err := tx.NewID(slot)
	if err != nil {
		t.Fatal(err)
	}
	chunk := make([]byte, 64<<10)
	for i := range size/len(chunk) + 1 {
		if err := tx.PutSub(slot, id, fmt.Appendf(nil, "%08d", i), chunk); err != nil {
			t.Fatal(err)
		}
	}
	h := keys.Header{Type: keys.TypeString, Encoding: keys.EncodingSpread, ID: id, Count: uint64(size)}
	if err := tx.Put(engine.Key{Slot: slot, Name: []byte(name)}, h, nil); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	if _, err := n.m.Store().FlushLog(); err != nil {
		t.Fatal(err)
	}
}
