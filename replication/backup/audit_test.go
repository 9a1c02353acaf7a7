package backup

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// auditedNode is an idle node with a snapshot, whose credentials cannot delete.
type auditedNode struct {
	*node
	objects *buckettest.Memory
	late    atomic.Int64 // a time.Duration by which all clocks are ahead
	denied  atomic.Bool  // data objects cannot be read
	reads   atomic.Int64 // of data objects
	blobs   []repo.File
}

func newAuditedNode(t *testing.T) *auditedNode {
	n := new(auditedNode)
	clock := func() time.Time { return time.Now().Add(time.Duration(n.late.Load())) }
	n.objects = buckettest.NewMemory(clock)
	b, written := buckettest.New(n.objects), map[string]bool{}
	b.Rule(func(c buckettest.Call) (f buckettest.Fault) {
		switch data := strings.HasPrefix(c.Name, dataPrefix); {
		case c.Op == buckettest.Delete, data && c.Op == buckettest.Get && n.denied.Load():
			f.Err = bucket.ErrDenied
		case data && c.Op == buckettest.Get:
			n.reads.Add(1)
		case data && c.Op == buckettest.Put:
			if written[c.Name] {
				t.Errorf("violation: %s is overwritten", c.Name)
			}
			written[c.Name] = true
		}
		return f
	})
	n.node = prepareNode(t, b)
	n.clock, n.o.Now = clock, clock
	n.change(func(s *Settings) { s.SnapshotInterval = 100 * scrubPeriod })
	n.start()
	t.Cleanup(n.stop)
	n.archived()
	n.write(40)
	n.blobs = blobsOf(n.snapshotAfter(0))
	return n
}

func blobsOf(s *repo.Snapshot) []repo.File {
	return slices.DeleteFunc(slices.Clone(s.Files), func(f repo.File) bool { return !strings.HasSuffix(f.Name, ".blob") })
}

func (n *auditedNode) snapshotAfter(d time.Duration) *repo.Snapshot {
	n.t.Helper()
	n.late.Add(int64(d))
	run, err := n.m.Snapshot(n.t.Context())
	n.fatal(err)
	n.fatal(run.Wait(n.t.Context()))
	return run.Manifest
}

func (n *auditedNode) verify() *repo.VerifyResult {
	n.t.Helper()
	l, err := repo.Load(n.t.Context(), n.objects)
	n.fatal(err)
	v, err := repo.Verify(n.t.Context(), n.objects, l, true, func(int64, int64) {})
	n.fatal(err)
	return v
}

// rot corrupts an object without a trace in the listing.
func (n *auditedNode) rot(key string) {
	n.objects.Change(key, func(b []byte) []byte { b[len(b)/2] ^= 1; return b })
}

// rewrite stores an object again with the same content, at a later time.
func (n *auditedNode) rewrite(key string) {
	n.late.Add(int64(time.Minute))
	r, err := n.objects.Get(n.t.Context(), key, 0, -1)
	n.fatal(err)
	content, err := io.ReadAll(r)
	n.fatal(err)
	_, err = n.objects.Put(n.t.Context(), key, bytes.NewReader(content), int64(len(content)))
	n.fatal(err)
}

func TestSnapshotReplacesBadObjects(t *testing.T) {
	t.Parallel()
	for name, corrupt := range map[string]func(n *auditedNode, key string){
		"deleted":     func(n *auditedNode, key string) { n.fatal(n.objects.Delete(n.t.Context(), key)) },
		"truncated":   func(n *auditedNode, key string) { n.objects.Change(key, func(b []byte) []byte { return b[1:] }) },
		"overwritten": func(n *auditedNode, key string) { n.rot(key); n.rewrite(key) },
		"marked": func(n *auditedNode, key string) {
			n.rot(key)
			n.fatal(repo.MarkCorrupt(n.t.Context(), n.objects, n.verify().CorruptData...))
		},
		"due to be read": func(n *auditedNode, key string) { n.rot(key); n.late.Add(int64(scrubPeriod)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newAuditedNode(t)
			before := n.snapshotAfter(0)
			bad := blobsOf(before)[0].Key
			corrupt(n, bad)
			after := n.snapshotAfter(time.Second)
			for _, f := range after.Files {
				i := slices.IndexFunc(before.Files, func(old repo.File) bool { return old.Name == f.Name })
				if immutable := strings.HasSuffix(f.Name, ".blob") || strings.HasSuffix(f.Name, ".sst"); immutable && i >= 0 {
					if old := before.Files[i].Key; (f.Key != old) != (old == bad) {
						t.Errorf("%s: got %s after %s, want a new object only for %s", f.Name, f.Key, old, bad)
					}
				}
			}
			if broken := n.verify().Broken; slices.Contains(broken, after.Ref()) || !slices.Contains(broken, before.Ref()) {
				t.Errorf("got the broken snapshots %v, want only earlier ones", broken)
			}
			n.write(1)
			n.archived()
			n.restoreSome(1)
		})
	}
}

func TestIntactObjectsAreReused(t *testing.T) {
	t.Parallel()
	n := newAuditedNode(t)
	expect := func(when string, after time.Duration, minReads, maxReads int) {
		t.Helper()
		n.reads.Store(0)
		if got := blobsOf(n.snapshotAfter(after)); !slices.Equal(got, n.blobs) {
			t.Errorf("%s: got %v, want %v", when, got, n.blobs)
		}
		if got := int(n.reads.Load()); got < minReads || got > maxReads {
			t.Errorf("%s: got %d reads, want %d to %d", when, got, minReads, maxReads)
		}
	}
	expect("recently uploaded", minScrubAge-time.Hour, 0, 0)
	expect("a small share is due", 2*time.Hour, 1, 2)
	expect("all are due", scrubPeriod, 3, 100)
	expect("recently read", time.Hour, 0, 0)
	n.rewrite(n.blobs[0].Key)
	expect("rewritten", time.Hour, 1, 1)
	expect("read since it was rewritten", time.Hour, 0, 0)
	n.denied.Store(true)
	expect("no read permission", scrubPeriod, 0, 0)
}
