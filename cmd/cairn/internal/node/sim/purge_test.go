package sim

import (
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/tools/poll"
)

// TestRestartingNodeLearnsOfPurge restarts a node so quickly that it is never marked as failed. It
// rejects the request while it starts, and so has to ask for it.
func TestRestartingNodeLearnsOfPurge(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		absent := nodes[2]
		absent.Kill()
		id := time.Now().UnixMilli()
		do(t, nodes[0], "CAIRN.PURGE", "START", strconv.FormatInt(id, 10))
		do(t, nodes[1], "CAIRN.PURGE", "START", strconv.FormatInt(id, 10))
		absent.Faults = errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpOpen && filepath.Base(op.Path) == "purge.json" {
				time.Sleep(3 * time.Second) // the bus is already open
			}
			return nil
		})
		absent.Start()
		poll.Until(t, "the node has purged", func() bool {
			v, _ := absent.Do("CAIRN.PURGE", "STATUS")
			return v.Field("completed-id").Int() == id
		})
	})
}
