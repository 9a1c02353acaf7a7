package repo

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
)

// The bucket has four expired snapshots, of which the last two share their only file.
func TestPruneRetainsTheLastGoodSnapshot(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, shared         string // the content of the shared object
		unverified, upgraded bool
		oldest               uint64 // Until of the oldest snapshot that must remain
	}{
		{name: "intact", shared: "c", upgraded: true, oldest: 400},
		{name: "corrupt", shared: "x", upgraded: true, oldest: 200},
		{name: "missing", upgraded: true, oldest: 200},
		{name: "earlier release", shared: "c", unverified: true, oldest: 400},
		{name: "no snapshot since the upgrade", shared: "c", unverified: true, upgraded: true, oldest: 100},
	} {
		t.Run(c.name, func(t *testing.T) {
			const day = 24 * time.Hour
			ctx, now := t.Context(), time.Now()
			clock := now.Add(-100 * day)
			b := buckettest.NewMemory(func() time.Time { return clock })
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			upload := func(name, content string) {
				_, err := b.Put(ctx, name, strings.NewReader(content), int64(len(content)))
				check(err)
			}
			id := strings.Repeat("a", 40)
			terms := Terms{{ID: id}}
			check(Put(ctx, b, &Identity{Cluster: id}))
			check(MarkCorrupt(ctx, b, DataKey(sha256.Sum256([]byte("unreferenced")), "00000000")))
			for i, content := range []string{"a", "b", "c", "c"} {
				clock = clock.Add(day)
				end, wall := uint64(100*(i+1)), clock.UnixMilli()
				piece := Piece{Line: id, Term: id, From: end - 100, To: end, Since: wall, Wall: wall, Size: 1}
				upload(piece.Name(), "l")
				f := File{Name: "000001.sst", Size: 1, Stored: 1, Key: DataKey(sha256.Sum256([]byte(content)), "00000000"), CRC: crc32.Checksum([]byte(content), castagnoli)}
				if content = strings.ReplaceAll(content, "c", c.shared); content != "" {
					upload(f.Key, content)
				}
				check(Put(ctx, b, &Snapshot{
					Line: id, Node: id, Run: fmt.Sprintf("%08d", i), Terms: terms, Start: Start{Offset: end}, Until: end, WallUntil: wall,
					Bytes: 1, Files: []File{f}, Verified: !c.unverified,
				}))
			}
			clock = now
			check(Put(ctx, b, &Head{Line: id, Node: id, Terms: terms, Offset: 400, Wall: now.UnixMilli(), Slots: "0-16383", Verifies: c.upgraded}))

			for range 2 {
				p, err := Prune(ctx, b, "", day, now)
				if check(err); (p.Unusable == "") != (c.oldest == 400) {
					t.Errorf("wrong warning %q", p.Unusable)
				}
				l, err := Load(ctx, b)
				check(err)
				l.Snapshots = slices.DeleteFunc(l.Snapshots, func(s ListedSnapshot) bool { return s.Until > c.oldest })
				plan, _, err := PlanVerified(ctx, b, l, Target{Time: now})
				if check(err); len(l.Snapshots) != 1 || plan.Lines[0].Snapshot.Until != c.oldest {
					t.Fatalf("got the snapshots %v, want the one at %d", l.Snapshots, c.oldest)
				}
			}
			var marked []string
			check(b.List(ctx, dataDir, "", func(o bucket.Object) error {
				if name, ok := MarkedObject(o.Name); ok {
					marked = append(marked, name)
				}
				return nil
			}))
			if (len(marked) == 1) != (c.name == "corrupt") || len(marked) > 1 {
				t.Errorf("got markers for %v, want one only for a corrupt object that is retained", marked)
			}
		})
	}
}
