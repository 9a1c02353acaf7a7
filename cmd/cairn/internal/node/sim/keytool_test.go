package sim

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// TestKeyToolsSurviveFaults scans and deletes keys while slot 0 is being migrated key by key. Slot
// 8000 moves during the scan, and a failover undoes some of the deletes.
func TestKeyToolsSurviveFaults(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := sixNodes(t, s)
		r := &reshard{t: t, sim: s, nodes: nodes, source: nodes[0], target: nodes[1]}
		const perSlot = 40
		slots := []int{0, 1, 8000, 12000, 16383}
		for _, slot := range slots {
			tag := tagIn(slot)
			args := []string{"MSET", "keep:{" + tag + "}", "v"}
			for i := range perSlot {
				args = append(args, fmt.Sprintf("old:{%s}:%d", tag, i), "v")
			}
			eventually(t, owner(t, nodes, tag), args...)
		}
		client, err := keytool.Open(t.Context(), wire.Endpoint{Addr: nodes[2].Addr(), Dialer: s.Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()

		old := keytool.Selection{Match: "old:*", Rate: 5}
		done, seen, listed := make(chan error, 1), map[string]bool{}, 0
		go func() {
			_, err := client.Scan(t.Context(), keytool.ScanOptions{Selection: old}, func(b keytool.Batch) error {
				for _, k := range b.Keys {
					seen[k.Name] = true
					listed++
				}
				return nil
			})
			done <- err
		}()
		time.Sleep(time.Second)
		do(t, nodes[1], "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "8000", "8000", "NODE", idOf(t, nodes[0]))
		poll.Until(t, "slot 8000 has moved", func() bool { return owner(t, nodes, tagIn(8000)) == nodes[0] })
		r.setMigrating()
		for i := range 30 {
			do(t, r.source, r.migrate(fmt.Sprintf("old:{%s}:%d", tagIn(0), i))...)
		}
		if len(done) > 0 {
			t.Fatal("the scan ended before the migrations")
		}
		want := perSlot * len(slots)
		if err := <-done; err != nil || len(seen) != want || listed != want {
			t.Fatalf("Scan listed %d keys, %d distinct: %v", listed, len(seen), err)
		}
		if u, err := client.Usage(t.Context(), keytool.UsageOptions{Prefix: "old:"}); err != nil || u.Root.Keys != int64(want) {
			t.Fatalf("Usage returned %+v, %v", u, err)
		}

		replica := replicaOf(t, nodes, nodes[2])
		s.Cut(nodes[2], replica)
		var deleted keytool.Deleted
		go func() {
			var err error
			deleted, err = client.Delete(t.Context(), keytool.Selection{Match: "old:*", DeleteRate: 100})
			done <- err
		}()
		time.Sleep(300 * time.Millisecond)
		nodes[2].Kill()
		if err := <-done; err != nil || deleted.Keys <= int64(want) {
			t.Errorf("Delete returned %+v, %v; want more than %d keys, because some came back", deleted, err, want)
		}
		left := 0
		for _, n := range []*Node{r.source, r.target, replica} {
			size, _ := strconv.Atoi(do(t, n, "DBSIZE"))
			left += size
		}
		if left != len(slots) {
			t.Errorf("%d keys are left, want %d", left, len(slots))
		}
	})
}
