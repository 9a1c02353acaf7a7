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
	line, terms, parent := id("1"), Terms{{ID: id("a")}}, ""
	err := Put(t.Context(), b, &Identity{Cluster: line})
	for day := range uint64(60) {
		now = now.Add(oneDay)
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
	return b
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
	if _, err := Keep(t.Context(), b, "kept", false); err != nil {
		t.Fatal(err)
	}
	if p, err := Prune(t.Context(), b, "", oneDay, time.Now()); err != nil || p.Bytes == 0 {
		t.Errorf("got %+v, %v, want expired files to be deleted", p, err)
	}
}
