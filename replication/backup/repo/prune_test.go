package repo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
)

// fullBucket rejects writes until an object has been deleted.
type fullBucket struct {
	bucket.Bucket
	hasSpace bool
}

func (f *fullBucket) Put(ctx context.Context, name string, r io.Reader, size int64) (time.Time, error) {
	if !f.hasSpace {
		return time.Time{}, bucket.ErrFull
	}
	return f.Bucket.Put(ctx, name, r, size)
}

func (f *fullBucket) Delete(ctx context.Context, names ...string) error {
	f.hasSpace = true
	return f.Bucket.Delete(ctx, names...)
}

// TestPruneFreesSpace checks that full storage can be pruned, and records the horizon afterwards.
func TestPruneFreesSpace(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	now := time.Now()
	clock := now.Add(-100 * day)
	b := buckettest.NewMemory(func() time.Time { return clock })
	put := func(o Object) {
		if err := Put(t.Context(), b, o); err != nil {
			t.Fatal(err)
		}
	}
	put(&Identity{Cluster: strings.Repeat("a", 40)})
	for _, shard := range []struct { // the second one left the cluster long ago
		digit string
		age   time.Duration
	}{{"a", 10 * day}, {"a", 0}, {"c", 100 * day}} {
		clock = now.Add(-shard.age)
		line, terms := strings.Repeat(shard.digit, 40), Terms{{ID: strings.Repeat(shard.digit, 40)}}
		put(&Snapshot{
			Line: line, Node: line, Run: fmt.Sprintf("%08d", shard.age/day), Terms: terms, Start: Start{Offset: 100}, Until: 100, WallUntil: clock.UnixMilli(),
		})
		put(&Head{
			Line: line, Node: line, Terms: terms, Offset: 100, Wall: clock.UnixMilli(), Slots: "0-16383", Keep: int64(10 * day / time.Second),
		})
	}
	if p, err := Prune(t.Context(), &fullBucket{Bucket: b}, "", ConfiguredRetention, now); err != nil || p.Objects == 0 {
		t.Fatalf("%+v, %v", p, err)
	}
	l, err := Load(t.Context(), b)
	if err != nil || len(l.Horizons) == 0 || len(l.Snapshots) == 3 {
		t.Errorf("%+v, %v", l, err)
	}
	if got := l.retention(); got != 10*day {
		t.Errorf("got retention %v, want 10 days", got)
	}
}

func TestBackupNamesAreUnique(t *testing.T) {
	t.Parallel()
	b := buckettest.NewMemory(nil)
	line := strings.Repeat("a", 40)
	cut := &Cut{Title: "before-deploy", Wall: 1, Lines: []CutLine{{Line: line, Terms: Terms{{ID: line}}, Offset: 1, Slots: "0-16383"}}}
	if err := Put(t.Context(), b, cut); err != nil {
		t.Fatal(err)
	}
	if err := CheckNameUnused(t.Context(), b, "before-deploy"); !errors.Is(err, ErrNameTaken) {
		t.Errorf("%v", err)
	}
	for _, free := range []string{"deploy", "before-deploy2", "x-before-deploy"} {
		if err := CheckNameUnused(t.Context(), b, free); err != nil {
			t.Errorf("%s: %v", free, err)
		}
	}
}
