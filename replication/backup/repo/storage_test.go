package repo

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
)

const oneDay = 24 * time.Hour

func putText(t *testing.T, b bucket.Bucket, name, text string) {
	t.Helper()
	if _, err := b.Put(t.Context(), name, strings.NewReader(text), int64(len(text))); err != nil {
		t.Fatal(err)
	}
}

// tenDays returns a bucket with a snapshot and a log piece for each of the last ten days.
func tenDays(t *testing.T) *buckettest.Memory {
	t.Helper()
	now := time.Now().Add(-10 * oneDay)
	b := buckettest.NewMemory(func() time.Time { return now })
	line, terms := id("1"), Terms{{ID: id("a")}}
	err := Put(t.Context(), b, &Identity{Cluster: line})
	for day := range uint64(10) {
		now = now.Add(oneDay)
		run, wall, end := fmt.Sprintf("%08d", day), now.UnixMilli(), 100*(day+1)
		key := DataKey(sha256.Sum256(nil), run)
		putText(t, b, key, "x")
		putText(t, b, Piece{Line: line, Term: id("a"), From: end - 100, To: end, Since: wall, Wall: wall, Size: 1}.Name(), "x")
		err = errors.Join(err,
			Put(t.Context(), b, &Snapshot{
				Line: line, Run: run, Terms: terms, Start: Start{Offset: end}, Until: end, WallUntil: wall,
				Files: []File{{Name: "1.sst", Size: 1, Stored: 1, Key: key, CRC: crc32.Checksum([]byte("x"), castagnoli)}},
			}),
			Put(t.Context(), b, &Head{Line: line, Position: Position{terms, end}, Wall: wall, Slots: "0-16383"}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func mustLoad(t *testing.T, b bucket.Bucket) *Listing {
	t.Helper()
	l, err := Load(t.Context(), b)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestPruneIgnoresStrayFiles(t *testing.T) {
	t.Parallel()
	want, err := Prune(t.Context(), tenDays(t), "", oneDay, time.Now())
	if err != nil || want.Objects == 0 {
		t.Fatalf("%+v, %v", want, err)
	}
	b := tenDays(t)
	var strays []string
	for _, dir := range []string{
		"", dataDir, snapshotDir, SnapshotDir(id("1")), linePrefix(snapshotDir, id("1"), id("a")), logDir,
		LogDir(id("1"), id("a")), headDir, HeadDir(id("1")), mapDir, openDir, cutDir, keptDir, prunedDir, resolvedDir,
	} {
		strays = append(strays, dir+"Thumbs.db", dir+"@eaDir/x@SynoEAStream")
	}
	for _, name := range strays {
		putText(t, b, name, `{"version":1}`)
	}
	if got, err := Prune(t.Context(), b, "", oneDay, time.Now()); err != nil || *got != *want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	for _, name := range strays {
		if _, err := b.Get(t.Context(), name, 0, -1); err != nil {
			t.Error(err)
		}
	}
	if v, err := Verify(t.Context(), b, mustLoad(t, b), false, nil); err != nil || len(v.Problems) > 0 {
		t.Errorf("%+v, %v", v, err)
	}
	putText(t, b, snapshotDir+"future", `{"version":2}`)
	if _, err := Prune(t.Context(), b, "", oneDay, time.Now()); !errors.Is(err, ErrVersion) {
		t.Errorf("manifest in a newer format: got %v, want ErrVersion", err)
	}
}

func TestDeniedPruneKeepsHorizon(t *testing.T) {
	t.Parallel()
	// Denying only snapshots still allows deleting log pieces.
	for _, denied := range []string{"", snapshotDir} {
		b := buckettest.New(tenDays(t))
		b.Rule(func(c buckettest.Call) (f buckettest.Fault) {
			if c.Op == buckettest.Delete && strings.HasPrefix(c.Name, denied) {
				f.Err = bucket.ErrDenied
			}
			return f
		})
		before := Windows(mustLoad(t, b))
		if _, err := Prune(t.Context(), b, "", oneDay, time.Now()); !errors.Is(err, bucket.ErrDenied) {
			t.Errorf("got %v", err)
		}
		if after := Windows(mustLoad(t, b)); !reflect.DeepEqual(before, after) {
			t.Errorf("restorable before: %v, after: %v", before.Times, after.Times)
		}
	}
}

type failingSweep struct {
	bucket.Bucket
	err error
}

func (f failingSweep) Sweep(context.Context, time.Time) (int, error) { return 0, f.err }

func TestPruneWithoutListingUploads(t *testing.T) {
	t.Parallel()
	for cause, succeeds := range map[error]bool{bucket.ErrDenied: true, errors.ErrUnsupported: true, io.ErrUnexpectedEOF: false} {
		p, err := Prune(t.Context(), failingSweep{tenDays(t), cause}, "", oneDay, time.Now())
		if (err == nil) != succeeds || p.Objects == 0 || (p.UploadsUnchecked != "") != succeeds {
			t.Errorf("%v: got %+v, %v", cause, p, err)
		}
	}
}

func TestArchivedObjects(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{dataDir, logDir, snapshotDir} {
		b := buckettest.Archive{Bucket: tenDays(t), Has: func(name string) bool { return strings.HasPrefix(name, prefix) }}
		l := mustLoad(t, b)
		v, err := Verify(t.Context(), b, l, false, nil)
		if err != nil || len(v.Problems) != 10 || !errors.Is(v.Problems[0].Err, bucket.ErrArchived) {
			t.Errorf("%s: got %+v, %v", prefix, v, err)
		}
		if _, _, err := PlanVerified(t.Context(), b, l, Target{}); prefix != logDir && !errors.Is(err, bucket.ErrArchived) {
			t.Errorf("%s: Plan returned %v, want ErrArchived", prefix, err)
		}
		b.Restored = true
		if v, err := Verify(t.Context(), b, l, false, nil); err != nil || len(v.Problems) > 0 {
			t.Errorf("%s, restored: got %+v, %v", prefix, v, err)
		}
	}
}
