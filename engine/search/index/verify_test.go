package index

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

func TestBackfillReadsNoOtherValues(t *testing.T) {
	t.Parallel()
	const others = 400
	n := stoppedNode(t, Options{})
	var blobReads atomic.Int64
	n.wrap = func(fs vfs.FS) vfs.FS {
		return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".blob") {
				blobReads.Add(1)
			}
			return nil
		}))
	}
	n.start()
	random := rand.NewChaCha8([32]byte{})
	for i := range others {
		value := make([]byte, 8<<10)
		_, _ = random.Read(value) // never fails
		n.update(func(t *engine.Txn) error {
			return t.Put(n.key(0, fmt.Sprint("other:", i)), keys.Header{Type: keys.TypeString}, value)
		})
	}
	n.fill(0, 50, "first")
	n.restart()
	before := blobReads.Load()
	n.define(0, "i", plain)
	n.view(0, "i").Release()
	if got := blobReads.Load() - before; got > others/4 {
		t.Errorf("got %d reads of blob files, want at most %d", got, others/4)
	}
	n.wantAnalyzed(50)
}
