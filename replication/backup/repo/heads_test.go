package repo

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
)

func TestHeadSequence(t *testing.T) {
	t.Parallel()
	now := time.Now().Add(-100 * oneDay)
	b := buckettest.NewMemory(func() time.Time { return now })
	put := func(sequence, offset uint64) HeadRef {
		now = now.Add(3 * oneDay)
		h := &Head{Line: id("1"), Position: Position{Terms{{ID: id("a")}}, offset}, Sequence: sequence}
		if err := errors.Join(Put(t.Context(), b, &Identity{Cluster: h.Line}), Put(t.Context(), b, h)); err != nil {
			t.Fatal(err)
		}
		return h.Ref()
	}
	refs := []HeadRef{put(0, 10), put(1, 10), put(2, 10), put(3, 10)}
	expect := func(want HeadRef) {
		t.Helper()
		got, err := GetHead(t.Context(), b, refs[3])
		if heads := mustLoad(t, b).Heads; err != nil || got.Ref() != want || len(heads) != 1 || heads[0].Ref() != want {
			t.Errorf("got %v and %v, %v, want %v", got, heads, err, want)
		}
	}
	expect(refs[3])
	expect(put(0, 20)) // an earlier release finishes the term
	if _, err := Prune(t.Context(), b, "", oneDay, now); err != nil {
		t.Fatal(err)
	}
	for i, want := range []bool{true, false, false, true} {
		if got, _ := bucket.Exists(t.Context(), b, refs[i].Name()); got != want {
			t.Errorf("head %d exists after a prune: %v", i, got)
		}
	}
}

func TestMarkersAreWrittenOnce(t *testing.T) {
	t.Parallel()
	b := buckettest.New(buckettest.NewMemory(nil))
	if err := MarkCorrupt(t.Context(), b, slices.Repeat([]string{"data/a"}, 3)...); err != nil || b.Calls(buckettest.Put) != 1 {
		t.Errorf("%d writes, %v", b.Calls(buckettest.Put), err)
	}
}

func TestPruneContinuesAfterARejection(t *testing.T) {
	t.Parallel()
	b := buckettest.New(tenDays(t))
	b.Rule(func(c buckettest.Call) (f buckettest.Fault) {
		if c.Op == buckettest.Delete && strings.HasPrefix(c.Name, logDir) {
			f.Err = bucket.ErrRejected
		}
		return f
	})
	if done, err := Prune(t.Context(), b, "", oneDay, time.Now()); !errors.Is(err, bucket.ErrRejected) || done.Bytes == 0 {
		t.Errorf("got %+v, %v, want deleted file data and the rejection", done, err)
	}
	b.Rule(nil)
	if _, err := Prune(t.Context(), b, "", oneDay, time.Now()); err != nil || b.Calls(buckettest.Put) != 1 {
		t.Errorf("the horizon was written %d times, %v", b.Calls(buckettest.Put), err)
	}
}
