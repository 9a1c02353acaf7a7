package cluster

import (
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/internal/fixture"
	"github.com/cairndb/cairn/cluster/internal/role"
)

// blockedReplicator is a Replicator whose store is being replaced.
type blockedReplicator struct {
	Replicator
	entered, release chan struct{}
}

func (r blockedReplicator) End() uint64 {
	close(r.entered)
	<-r.release
	return 1
}

// TestStoreSwapDoesNotBlockCommands checks that waiting for a store that is being replaced does not
// block commands, which may hold the store while they list the nodes.
func TestStoreSwapDoesNotBlockCommands(t *testing.T) {
	t.Parallel()
	c := &Cluster{role: role.NewKeeper(role.Options{}), table: fixture.Table(t, vfs.NewMem())}
	rep := blockedReplicator{entered: make(chan struct{}), release: make(chan struct{})}
	var wg sync.WaitGroup
	wg.Go(func() { c.recordOffset(rep) })
	<-rep.entered
	if len(c.Nodes()) != 1 {
		t.Error("the node does not list itself")
	}
	close(rep.release)
	wg.Wait()
	if got := c.Nodes()[0].Offset; got != 1 {
		t.Errorf("got offset %d, want 1", got)
	}
}
