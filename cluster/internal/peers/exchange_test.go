package peers

import (
	"log/slog"
	"net"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/internal/fixture"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// offline returns the Manager of node a, without a bus.
func offline(t testing.TB, peers ...string) *Manager {
	tasks := shared.NewTasks()
	t.Cleanup(func() {
		tasks.Stop()
		tasks.Wait()
	})
	return New(Options{Table: fixture.Table(t, vfs.NewMem(), peers...), Tasks: tasks, Logger: slog.New(slog.DiscardHandler)})
}

func FuzzAnswer(f *testing.F) {
	a, b, c := fixture.ID("a"), fixture.ID("b"), fixture.ID("c")
	state := &topology.State{Sender: b, CurrentEpoch: 9, Records: []topology.Record{
		{
			ID: b, Version: 12345, MaxFormat: 4, Epoch: 9, Slots: []slotmap.Range{{Last: 5460}}, Shard: fixture.ID("2"),
			IP: "10.0.0.1", Hostname: "b.example", Zone: "eu-1a", Port: 6379, BusPort: 16379, Suspects: []slotmap.NodeID{c},
			Primary: c, Offset: 77, Group: fixture.ID("f"), Generation: 3, Granted: true, ClaimsFrozen: true,
		},
		{ID: c, IP: "fd00::1", Port: 1, BusPort: 65535},
	}}
	request := func(flags byte) []byte { return a.Append([]byte{exchangeFormat, flags}) }
	f.Add(topology.AppendState(request(0), state))
	f.Add(topology.AppendState(request(0), &topology.State{Sender: a}))
	f.Add(topology.AppendState(request(flagMeet), state))
	f.Fuzz(func(t *testing.T, request []byte) {
		answer, err := offline(t).exchanger.answer(request, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, false)
		if err != nil {
			return
		}
		if err := offline(t).exchanger.mergeResponse(answer, true); err != nil && answer[0] == statusOK {
			t.Fatalf("%x: %v", answer, err)
		}
	})
}
