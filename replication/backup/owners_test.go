package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// TestOwners uploads slot changes and checks the bucket's contents.
func TestOwners(t *testing.T) {
	t.Parallel()
	line, other, node := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	b := buckettest.NewMemory(time.Now)
	owners1 := &repo.Map{Table: 3, Wall: 1000, Slots: map[string]string{line: "0-9", other: "10-16383"}}
	role := Role{Cluster: line, Line: line, Node: node, Archives: true, Slots: "0-9", Maps: []*repo.Map{owners1}}
	now := int64(10_000)
	w := &owners{}
	const skew = 500
	// step uploads the role's changes and compares the bucket's open slots with want.
	step := func(want string) {
		t.Helper()
		now += 1000
		if err := w.upload(t.Context(), b, &role, now, skew); err != nil {
			t.Fatal(err)
		}
		var all []string
		err := b.List(t.Context(), repo.MovesDir(line), "", func(o bucket.Object) error {
			moves, err := repo.Get[repo.Moves](t.Context(), b, o.Name)
			if err != nil {
				return err
			}
			for _, s := range moves.Open {
				all = append(all, fmt.Sprintf("%d:%d-%d", s.Slot, s.Since, s.Until))
			}
			return nil
		})
		if got := strings.Join(all, " "); err != nil || got != want {
			t.Errorf("%v: the bucket has %q, want %q", err, got, want)
		}
	}
	step("")
	role.Open = []repo.OpenSlot{{Slot: 5, Line: other, Since: 2000}}
	step("5:2500-0")
	step("5:2500-0") // no changes
	// Slot 5 has been closed, and slot 6 has been opened and closed since the last upload.
	role.Open = nil
	role.Closed = []repo.OpenSlot{{Slot: 5, Line: other, Since: 2000, Until: 3000}, {Slot: 6, Line: other, Since: 3000, Until: 3010}}
	step("5:2500-0 5:2500-3500 6:3500-3510")
	role.Open = []repo.OpenSlot{{Slot: 7, Line: other, Since: 4000}, {Slot: 8, Line: other, Since: 4000}}
	was := "5:2500-0 5:2500-3500 6:3500-3510 7:4500-0 8:4500-0"
	step(was)

	// A new process takes over. Slot 7 has reached the other line in the meantime. Slot 8 still
	// belongs to this line, but its keys may be split between the two lines.
	w = &owners{}
	role.Open, role.Closed, role.Slots = nil, nil, "0-6,8-9"
	step(was + " 7:4500-16500")
	role.Slots = "0-6,9"
	step(was + " 7:4500-16500 8:4500-17500")

	// The first node to upload a map determines its time.
	again := *owners1
	again.Wall = 9000
	role.Maps = []*repo.Map{&again, {Table: 4, Wall: 9500, Slots: map[string]string{line: "0-16383"}}}
	w = &owners{}
	step(was + " 7:4500-16500 8:4500-17500")
	for _, m := range role.Maps {
		stored, err := repo.Get[repo.Map](t.Context(), b, m.Name())
		if want := map[uint64]int64{3: 1500, 4: 10_000}[m.Table]; err != nil || stored.Wall != want {
			t.Errorf("%v: map %d has time %d, want %d", err, m.Table, stored.Wall, want)
		}
	}
}

// TestOwnersSurviveOutage moves slots while the storage is unreachable, and then restarts all
// nodes. The uploaded times are those of the moves.
func TestOwnersSurviveOutage(t *testing.T) {
	t.Parallel()
	line, other := strings.Repeat("a", 40), strings.Repeat("b", 40)
	b, f := buckettest.NewMemory(time.Now), emptyStateDir(t, vfs.NewMem())
	moved := &repo.Map{Table: 4, Wall: 2000, Slots: map[string]string{line: "0-9"}}
	role := Role{
		Line: line, Node: line, Archives: true, Slots: "0-9", Maps: []*repo.Map{{Table: 3, Wall: 1000, Slots: map[string]string{line: "0-16383"}}, moved},
		Open: []repo.OpenSlot{{Slot: 5, Line: other, Since: 2100}}, Closed: []repo.OpenSlot{{Slot: 6, Line: other, Since: 2100, Until: 2200}},
	}
	if err := new(owners).savePending(&f, &role); err != nil {
		t.Fatal(err)
	}
	again := *moved
	again.Wall = 9000 // as the node sees it now
	role.Maps, role.Closed, role.Open = []*repo.Map{&again}, nil, nil
	w := new(owners)
	for i := range int64(2) {
		if err := w.savePending(&f, &role); err != nil {
			t.Fatal(err)
		}
		if err := w.upload(t.Context(), b, &role, 9100+i, 0); err != nil {
			t.Fatal(err)
		}
		role.Slots = "0-4,6-9" // slot 5 has arrived at the other line
	}
	if err := w.savePending(&f, &role); err != nil {
		t.Fatal(err)
	}
	for table, want := range map[uint64]int64{3: 1000, 4: 2000} {
		m, err := repo.Get[repo.Map](t.Context(), b, (&repo.Map{Table: table}).Name())
		if err != nil || m.Wall != want {
			t.Errorf("%v: map %d has time %d, want %d", err, table, m.Wall, want)
		}
	}
	reported := map[string]bool{}
	err := b.List(t.Context(), repo.MovesDir(line), "", func(o bucket.Object) error {
		moves, err := repo.Get[repo.Moves](t.Context(), b, o.Name)
		for _, s := range moves.Open {
			reported[fmt.Sprintf("%d:%d-%d", s.Slot, s.Since, s.Until)] = true
		}
		return err
	})
	if err != nil || !reported["6:2100-2200"] || !reported["5:2100-0"] || !reported["5:2100-9101"] || len(reported) != 3 {
		t.Error(err, reported)
	}
	if text, err := f.read(ownersFile); err != nil || text != "" {
		t.Errorf("%v: still recorded locally: %s", err, text)
	}
}

func TestOwnersForgetOldMaps(t *testing.T) {
	t.Parallel()
	const history = 3
	line := strings.Repeat("a", 40)
	b, w := buckettest.NewMemory(time.Now), &owners{}
	role := Role{Cluster: line, Line: line, Node: line, Archives: true, Slots: "0-16383"}
	for table := range uint64(20) {
		role.Maps = append(role.Maps, &repo.Map{Table: table, Wall: 1000, Slots: map[string]string{line: role.Slots}})
		role.Maps = role.Maps[max(len(role.Maps)-history, 0):]
		if err := w.upload(t.Context(), b, &role, 1000, 0); err != nil {
			t.Fatal(err)
		}
	}
	if len(w.maps) != history {
		t.Errorf("got %d remembered maps, want %d", len(w.maps), history)
	}
}
