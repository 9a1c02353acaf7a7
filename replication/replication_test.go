package replication

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestStreamFromFirstRecord checks that a new replica streams from the first record.
func TestStreamFromFirstRecord(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	a.put(0, 100, 10)
	b.follow(a)
	converge(t, a, b)
	a.put(50, 500, 10)
	converge(t, a, b)
	if st := a.m.Status(); st.FullSyncs != 0 || st.PartialOK != 1 {
		t.Errorf("%+v", st)
	}
	if st := b.m.Status(); st.Link == nil || !st.Link.Up || st.ID != a.m.Status().ID {
		t.Errorf("%+v", st)
	}
}

// TestFullSyncWhileWriting syncs a replica that has its own data while the primary keeps writing.
func TestFullSyncWhileWriting(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	n := soak.Size(1000, 10_000)
	b.put(0, n/4, 500)
	b.stop()
	b.start() // its data is flushed, so it cannot rewind
	a.put(0, n, 5_000_000/n)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := a.tryPut(n/2, 2*n, 3_000_000/n); err != nil {
			t.Error(err)
		}
	})
	b.follow(a)
	wg.Wait()
	converge(t, a, b)
	if st := a.m.Status(); st.FullSyncs != 1 {
		t.Errorf("%+v", st)
	}
}

// TestFullSyncWithBlobFiles checks that values in blob files arrive, even if the link breaks
// partway and the primary overwrites some in the meantime.
func TestFullSyncWithBlobFiles(t *testing.T) {
	t.Parallel()
	for _, cut := range seeds.Sample([]bool{true, false}) {
		t.Run(fmt.Sprintf("cut=%v", cut), func(t *testing.T) {
			t.Parallel()
			plain := func(n *node) { n.o.Compression = "none" } // the values are all the same
			a := newNode(t, "a", onDisk, plain)
			for range 2 {
				a.put(0, 750, 8000)
				if err := a.m.Store().Flush(context.Background()); err != nil {
					t.Fatal(err)
				}
			}
			var connections atomic.Int64
			b := newNode(t, "b", onDisk, plain, func(n *node) {
				n.wrap = func(c net.Conn) net.Conn {
					left := new(atomic.Int64)
					left.Store(1 << 40)
					if k := connections.Add(1); cut && k < 4 {
						left.Store(k << 20)
					}
					return &breaker{Conn: c, left: left}
				}
			})
			b.put(0, 125, 4000)
			b.stop()
			b.start()
			b.follow(a)
			a.put(250, 375, 2800)
			converge(t, a, b)
			st := b.m.Status()
			if a.m.Status().FullSyncs == 0 || cut && (st.Reused == 0 || connections.Load() < 4) {
				t.Errorf("%d connections, %+v", connections.Load(), st)
			}
			for _, n := range []*node{a, b} {
				if files, err := filepath.Glob(filepath.Join(n.dir, "*", "*.blob")); err != nil || len(files) == 0 {
					t.Errorf("%s: no value is in a blob file: %v", n.name, err)
				}
			}
		})
	}
}
