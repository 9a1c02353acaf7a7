package repo

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
)

// hidingBucket omits objects from listings, or does not find them when they are read.
type hidingBucket struct {
	bucket.Bucket
	prefix               string
	unlisted, unreadable bool
}

func (h hidingBucket) Get(ctx context.Context, name string, from, n int64) (io.ReadCloser, error) {
	if h.unreadable && strings.HasPrefix(name, h.prefix) {
		return nil, bucket.ErrNotFound
	}
	return h.Bucket.Get(ctx, name, from, n)
}

func (h hidingBucket) List(ctx context.Context, prefix, after string, fn func(bucket.Object) error) error {
	return h.Bucket.List(ctx, prefix, after, func(o bucket.Object) error {
		if h.unlisted && strings.HasPrefix(o.Name, h.prefix) {
			return nil
		}
		return fn(o)
	})
}

// longHistory returns a bucket with 60 days of log, a retention of 35 days, and a kept backup of the
// fifth day. It has a snapshot every ten days, the last of which is older than the grace period.
func longHistory(t *testing.T, end time.Time) *buckettest.Memory {
	t.Helper()
	now := end.Add(-60 * oneDay)
	b := buckettest.NewMemory(func() time.Time { return now })
	addLongHistory(t, b, &now)
	return b
}

// addLongHistory writes the objects of longHistory, and advances now, which is the bucket's clock.
func addLongHistory(t *testing.T, b *buckettest.Memory, now *time.Time) {
	t.Helper()
	line, terms, parent := id("1"), Terms{{ID: id("a")}}, ""
	err := Put(t.Context(), b, &Identity{Cluster: line})
	for day := range uint64(60) {
		*now = now.Add(oneDay)
		run, wall, offset := fmt.Sprintf("%08d", day), now.UnixMilli(), 100*(day+1)
		putText(t, b, Piece{Line: line, Term: id("a"), From: offset - 100, To: offset, Since: wall, Wall: wall, Size: 1}.Name(), "x")
		err = errors.Join(err, Put(t.Context(), b, &Head{Line: line, Position: Position{terms, offset}, Wall: wall, Slots: "0-16383", Keep: 35 * 86400}))
		if day%10 == 0 {
			f := File{Name: "1.sst", Size: 1, Stored: 1, Key: DataKey(sha256.Sum256(nil), run), CRC: crc32.Checksum([]byte("x"), castagnoli)}
			putText(t, b, f.Key, "x")
			s := &Snapshot{Line: line, Run: run, Parent: parent, Terms: terms, Start: Start{Offset: offset}, Until: offset, WallUntil: wall, Files: []File{f}}
			err, parent = errors.Join(err, Put(t.Context(), b, s)), s.Name()
		}
		if day == 4 {
			cut := &Cut{Title: "kept", Wall: wall, Lines: []CutLine{{Line: line, Terms: terms, Offset: offset, Slots: "0-16383"}}}
			err = errors.Join(err, Put(t.Context(), b, cut), Put(t.Context(), b, &Kept{Title: cut.Title, Wall: wall}))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

func objectNames(t *testing.T, b bucket.Bucket) (names []string) {
	t.Helper()
	if err := b.List(t.Context(), "", "", func(o bucket.Object) error { names = append(names, o.Name); return nil }); err != nil {
		t.Fatal(err)
	}
	return names
}

// TestPruneNeedsEvidence hides or corrupts each object and each directory in turn. A prune may then
// fail, but must not delete more than it otherwise would.
func TestPruneNeedsEvidence(t *testing.T) {
	t.Parallel()
	now := time.Now()
	intact := longHistory(t, now)
	all := objectNames(t, intact)
	if p, err := Prune(t.Context(), intact, "", ConfiguredRetention, now); err != nil || p.Bytes == 0 {
		t.Fatalf("got %+v, %v, want expired files to be deleted", p, err)
	}
	needed := slices.DeleteFunc(objectNames(t, intact), func(name string) bool { return !slices.Contains(all, name) })
	for _, prefix := range append(all, snapshotDir, logDir, headDir, cutDir, keptDir) {
		for _, fault := range []string{"unlisted", "unreadable", "both", "corrupt"} {
			if fault == "both" && strings.HasPrefix(prefix, keptDir) {
				continue // indistinguishable from a backup that was released
			}
			b := longHistory(t, now)
			if fault == "corrupt" && slices.Contains(all, prefix) {
				putText(t, b, prefix, "corrupt")
			}
			faulty := hidingBucket{b, prefix, fault == "unlisted" || fault == "both", fault == "unreadable" || fault == "both"}
			_, err := Prune(t.Context(), faulty, "", ConfiguredRetention, now)
			left := objectNames(t, b)
			if i := slices.IndexFunc(needed, func(name string) bool { return !slices.Contains(left, name) }); i >= 0 {
				t.Errorf("%s is %s: lost %s; the prune returned %v", prefix, fault, needed[i], err)
			}
		}
	}
}

func TestVerifyDoesNotSkipListedObjects(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{snapshotDir, dataDir, logDir} {
		b := hidingBucket{Bucket: tenDays(t), prefix: prefix, unreadable: true}
		if _, err := Verify(t.Context(), b, mustLoad(t, b), true, func(_, _ int64) {}); !errors.Is(err, bucket.ErrInconsistent) {
			t.Errorf("%s: got %v, want ErrInconsistent", prefix, err)
		}
	}
}

func TestLostBackupCanBeReleased(t *testing.T) {
	t.Parallel()
	b := longHistory(t, time.Now())
	if err := b.Delete(t.Context(), mustLoad(t, b).Cuts[0].Name()); err != nil {
		t.Fatal(err)
	}
	if _, err := Prune(t.Context(), b, "", oneDay, time.Now()); err == nil || !strings.Contains(err.Error(), "URL kept --release") {
		t.Fatalf("got %v, want the command that releases the backup", err)
	}
	if _, _, err := Release(t.Context(), b, "kept"); err != nil {
		t.Fatal(err)
	}
	if p, err := Prune(t.Context(), b, "", oneDay, time.Now()); err != nil || p.Bytes == 0 {
		t.Errorf("got %+v, %v, want expired files to be deleted", p, err)
	}
}

// TestReleaseLostBackupWhoseNameIsReused checks that the command that a prune names unblocks it,
// and does not release the intact backup.
func TestReleaseLostBackupWhoseNameIsReused(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{cutDir, snapshotDir} {
		ctx, b := t.Context(), longHistory(t, time.Now())
		all, head := objectNames(t, b), mustLoad(t, b).Heads[0]
		newer := &Cut{Title: "kept", Wall: head.Wall, Lines: []CutLine{{Line: head.Line, Position: head.Position, Slots: head.Slots}}}
		oldest := all[slices.IndexFunc(all, func(name string) bool { return strings.HasPrefix(name, lost) })]
		if err := errors.Join(b.Delete(ctx, oldest), Put(ctx, b, newer), Put(ctx, b, &Kept{Title: "kept", Wall: newer.Wall})); err != nil {
			t.Fatal(err)
		}
		if _, err := Prune(ctx, b, "", oneDay, time.Now()); err == nil || !strings.Contains(err.Error(), "URL kept --release") {
			t.Fatalf("%s: got %v, want the command that releases the backup", lost, err)
		}
		for _, wantKept := range []bool{true, false} {
			if released, stillKept, err := Release(ctx, b, "kept"); err != nil || len(released) != 1 || (stillKept != nil) != wantKept {
				t.Fatalf("%s: got %v, %v, %v", lost, released, stillKept, err)
			}
			if _, err := Prune(ctx, b, "", oneDay, time.Now()); err != nil {
				t.Errorf("%s: %v", lost, err)
			}
			if got := mustLoad(t, b).IsKept(newer); got != wantKept {
				t.Errorf("%s: the intact backup is kept: got %v, want %v", lost, got, wantKept)
			}
		}
	}
}

// TestKeptBackupOfRemovedShard checks that a line whose heads have expired does not retain the
// files of other lines.
func TestKeptBackupOfRemovedShard(t *testing.T) {
	t.Parallel()
	for _, hasMap := range []bool{true, false} {
		ctx, now := t.Context(), time.Now()
		clock := now.Add(-70 * oneDay)
		b := buckettest.NewMemory(func() time.Time { return clock })
		line, at, wall := id("2"), Position{Terms{{ID: id("b")}}, 100}, clock.UnixMilli()
		err := errors.Join(
			Put(ctx, b, &Snapshot{Line: line, Run: "00000099", Terms: at.Terms, Start: Start{Offset: 100}, Until: 100, WallUntil: wall}),
			Put(ctx, b, &Head{Line: line, Position: at, Wall: wall, Slots: "0-16383"}),
			Put(ctx, b, &Cut{Title: "idle", Wall: wall, Lines: []CutLine{{Line: line, Position: at, Slots: "0-16383"}}}),
			Put(ctx, b, &Kept{Title: "idle", Wall: wall}))
		if hasMap {
			err = errors.Join(err, Put(ctx, b, &Map{Generation: 1, Table: 1, Wall: wall, Slots: map[string]string{line: "0-16383"}}))
			clock = now.Add(-60 * oneDay)
			err = errors.Join(err, Put(ctx, b, &Map{Generation: 1, Table: 2, Wall: clock.UnixMilli(), Slots: map[string]string{id("1"): "0-16383"}}))
		}
		if err != nil {
			t.Fatal(err)
		}
		clock = now.Add(-60 * oneDay)
		addLongHistory(t, b, &clock)
		for _, keep := range []time.Duration{35 * oneDay, oneDay} { // the first prune deletes the head
			if p, err := Prune(ctx, b, "", keep, now); err != nil || p.Bytes == 0 {
				t.Errorf("map %v, retention %v: got %+v, %v, want expired files to be deleted", hasMap, keep, p, err)
			}
		}
		if _, err := Plan(mustLoad(t, b), Target{Cut: "idle"}); err != nil {
			t.Error(err)
		}
	}
}

func TestUnlistedHeadsAndManifestRetainFiles(t *testing.T) {
	t.Parallel()
	ctx, b := t.Context(), longHistory(t, time.Now())
	l := mustLoad(t, b)
	if err := Put(ctx, b, &Map{Generation: 1, Table: 1, Wall: 1, Slots: map[string]string{id("1"): "0-16383"}}); err != nil {
		t.Fatal(err)
	}
	newest := l.Snapshots[len(l.Snapshots)-1]
	faulty := hidingBucket{hidingBucket{b, headDir, true, true}, newest.Name(), true, true}
	if p, err := Prune(ctx, faulty, "", 35*oneDay, time.Now()); err != nil || p.Bytes == 0 {
		t.Fatalf("got %+v, %v, want expired files to be deleted", p, err)
	}
	if file := DataKey(sha256.Sum256(nil), newest.Run); !slices.Contains(objectNames(t, b), file) {
		t.Errorf("lost %s", file)
	}
}
