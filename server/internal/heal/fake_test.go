package heal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/config"
)

const (
	fakeFiles    = 10
	fakeFileSize = 16 << 20 // one second at the default bandwidth
	fakeSlots    = 2000
	fakeRepair   = 5 * time.Second
)

// fakeNode is the store, replication and shard of node "a", whose other member is "b".
type fakeNode struct {
	*Healer
	t    *testing.T
	o    Options
	stop func()

	mu                     sync.Mutex
	health                 engine.Health
	stall                  time.Duration
	fileErrs               map[string]error // each is returned once
	replica                bool
	peer, published        cluster.Storage
	linked                 time.Time // zero if "b" is not connected
	different              []uint16
	down                   []*cluster.Node // further members, which are not connected
	handoverErr, repairErr error
	compareErr             error
	verified, attempts     int
	compared               int // slots that were compared with "b"
}

func startFake(t *testing.T) *fakeNode {
	f := &fakeNode{t: t, linked: time.Now()}
	f.o = Options{
		Config: config.Default(), Store: func() Store { return f }, Replication: fakeReplication{f}, Shard: f,
		FS: vfs.NewMem(), Logger: slog.New(slog.DiscardHandler),
	}
	if err := f.o.FS.MkdirAll(f.o.Config.Dir(), 0o755); err != nil {
		t.Fatal(err)
	}
	f.start()
	t.Cleanup(func() { f.stop() })
	return f
}

func (f *fakeNode) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	f.Healer, f.stop = New(f.o), func() { cancel(); running.Wait() }
	running.Go(func() { f.Run(ctx) })
}

func (f *fakeNode) restart() {
	f.stop()
	f.start()
}

func (f *fakeNode) with(fn func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fn()
}

func (f *fakeNode) configure(name, value string) {
	if err := f.o.Config.Set([][2]string{{name, value}}); err != nil {
		f.t.Fatal(err)
	}
}

// after returns the status once d has passed.
func (f *fakeNode) after(d time.Duration) *Status {
	time.Sleep(d)
	synctest.Wait()
	return f.Status()
}

func (f *fakeNode) corrupt() {
	f.with(func() {
		f.health.Damage = []engine.Damage{{File: "store/1", Slots: []engine.SlotRange{{First: 1990, Last: 3000}}}}
	})
}

func (f *fakeNode) Health() (h engine.Health) {
	f.with(func() { h = f.health })
	return h
}

func (f *fakeNode) DiskStall() (d time.Duration) {
	f.with(func() { d = f.stall })
	return d
}

func (f *fakeNode) ProbeDisk(ctx context.Context) error { return ctx.Err() }
func (f *fakeNode) CopySize([]uint16) (int64, int64)    { return 0, 0 }
func (f *fakeNode) Owns(slot uint16) bool               { return slot < fakeSlots }
func (f *fakeNode) RewriteVersion() error               { return nil }
func (f *fakeNode) Save() error                         { return nil }
func (f *fakeNode) Moving(uint16) bool                  { return false }
func (f *fakeNode) SetStorage(s cluster.Storage)        { f.with(func() { f.published = s }) }

func (f *fakeNode) ScrubFiles(after string) (files []engine.ScrubFile, _ error) {
	for i := range fakeFiles {
		if name := fmt.Sprint("store/", i); name > after {
			files = append(files, engine.ScrubFile{Name: name, Size: fakeFileSize})
		}
	}
	return files, nil
}

func (f *fakeNode) Scrub(ctx context.Context, name string, pace func(context.Context, int) error) (err error) {
	if err := pace(ctx, fakeFileSize); err != nil {
		return err
	}
	f.with(func() {
		f.verified++
		err = f.fileErrs[name]
		delete(f.fileErrs, name)
	})
	return err
}

func (f *fakeNode) Following() (replica bool) {
	f.with(func() { replica = f.replica })
	return replica
}

func primaryNode() *cluster.Node {
	return &cluster.Node{ID: "a", Slots: []slotmap.Range{{Last: fakeSlots - 1}}}
}

func (f *fakeNode) Members() (*cluster.Node, []*cluster.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	a, b := primaryNode(), &cluster.Node{ID: "b", IP: "b", Port: 1, Storage: f.peer}
	if f.replica {
		a.Primary = b.ID
	}
	return a, append([]*cluster.Node{b}, f.down...)
}

func (f *fakeNode) HandOverForStorage(context.Context) (to *cluster.Node, err error) {
	f.with(func() {
		f.attempts++
		err, f.replica = f.handoverErr, f.handoverErr == nil
	})
	return &cluster.Node{IP: "b", Port: 1}, err
}

type fakeReplication struct{ f *fakeNode }

func (fakeReplication) ReplicasStranded() bool { return false }

func (r fakeReplication) Status() (st replication.Status) {
	r.f.with(func() {
		if st.Primary = !r.f.replica; r.f.replica {
			st.Link = &replication.LinkStatus{Host: "b", Port: 1}
		} else if !r.f.linked.IsZero() {
			st.Replicas = []replication.ReplicaStatus{{NodeID: "b", Address: "b", Port: 1, State: replication.Online, Since: r.f.linked}}
		}
	})
	return st
}

func (r fakeReplication) Repair(ctx context.Context, progress func(done, total int64)) (err error) {
	progress(1, 2)
	if err := wake.Sleep(ctx, fakeRepair); err != nil {
		return err
	}
	r.f.with(func() {
		if err = r.f.repairErr; err == nil {
			r.f.health.Damage = nil
		}
	})
	return err
}

func (fakeReplication) RepairWhileStreaming(context.Context, func(done, total int64)) error {
	return errors.New("old primary")
}

func (r fakeReplication) Compare(_ context.Context, o replication.CompareOptions) ([]replication.Comparison, error) {
	if len(r.Status().Replicas) == 0 {
		return nil, nil
	}
	c := replication.Comparison{NodeID: "b", Address: "b:1"}
	r.f.with(func() {
		if c.Err = r.f.compareErr; c.Err != nil {
			c.Uncompared = o.Slots
			return
		}
		r.f.compared += len(o.Slots)
		c.Different = slices.DeleteFunc(o.Slots, func(slot uint16) bool { return !slices.Contains(r.f.different, slot) })
	})
	return []replication.Comparison{c}, nil
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
