package engine

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/poll"
)

// TestFetchDoesNotCacheStaleElements changes an element between the read of its block and the end
// of the fetch, and reads it after the change has been drained and evicted from the trees.
func TestFetchDoesNotCacheStaleElements(t *testing.T) {
	t.Parallel()
	for _, change := range []string{"none", "put", "delete"} {
		for _, drained := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, drained %t", change, drained), func(t *testing.T) {
				t.Parallel()
				o := testOptions(vfs.NewMem())
				o.CacheBytes = 1
				s, k, sub := openTest(t, "db", o), key("k"), numbered(7)
				disableResidency(s)
				id := makeSubs(t, s, k, 100)
				flush := func() {
					if err := s.Flush(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				flush()
				f, err := NewFetcher("threads", nil)
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				var g FetchGroup
				poll.Until(t, "the element needs a read", func() bool {
					inTxn(t, s, k.Slot, func(tx *Txn) error { tx.FetchSub(f, &g, k.Slot, id, sub); return nil })
					return g.Pending()
				})
				f.Submit()
				poll.Until(t, "the block is read", f.Ready)

				want := string(sub)
				inTxn(t, s, k.Slot, func(tx *Txn) error {
					switch change {
					case "put":
						want = "news"
						return tx.PutSub(k.Slot, id, sub, []byte(want))
					case "delete":
						want = ""
						return tx.DeleteSub(k.Slot, id, sub)
					}
					return nil
				})
				if drained {
					flush()
				}
				f.Wait()
				flush()
				inTxn(t, s, k.Slot, func(tx *Txn) error {
					if change == "none" && !tx.SubReady(k.Slot, id, sub) {
						t.Error("the element was not cached")
					}
					got, _, err := tx.GetSub(k.Slot, id, sub)
					if string(got) != want {
						t.Errorf("got %q, want %q", got, want)
					}
					return err
				})
			})
		}
	}
}
