package cluster

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/internal/nodesconf"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// WriteInitialConfig writes the nodes.conf of a new node that has run CLUSTER SET-CONFIG-EPOCH and
// CLUSTER ADDSLOTS. It replaces any existing file.
func WriteInitialConfig(files vfs.FS, path string, epoch uint64, slots *slotmap.Set) error {
	t, _ := topology.Restore(nil, topology.Process{Nonce: 1}, Settings{}, 1)
	t.Recompute(1)
	if err := errors.Join(t.SetEpoch(epoch), t.AddSlots(slots)); err != nil {
		return err
	}
	t.Recompute(1)
	store, _, err := nodesconf.Open(files, path)
	if err != nil {
		return err
	}
	return errors.Join(store.Flush(store.Stage(t.Conf())), store.Close())
}
