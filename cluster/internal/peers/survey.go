package peers

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// maxSurveyed limits a survey, because all primaries of a large cluster may start one at once.
const maxSurveyed = 64

// Survey returns the latest generation of a cluster's Raft group among the peers that respond
// before ctx is done. In a large cluster, it prefers the peers that gossip does not reach.
func (m *Manager) Survey(ctx context.Context, cluster slotmap.NodeID) uint64 {
	var silent, connected []*topology.Node
	all := m.table.View().Nodes()
	for _, i := range rand.Perm(len(all)) {
		switch n := all[i]; {
		case n.Myself:
		case n.Connected:
			connected = append(connected, n)
		default:
			silent = append(silent, n)
		}
	}
	nodes := slices.Concat(silent, connected)
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		latest uint64
	)
	ask := func(id slotmap.NodeID, addr string) error {
		r, err := m.exchanger.fetchRecord(ctx, addr, id)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && r.Group == cluster {
			latest = max(latest, r.Generation)
		}
		return err
	}
	for _, n := range nodes[:min(len(nodes), maxSurveyed)] {
		if n.IP != "" {
			wg.Go(func() { _ = ask(n.ID, n.BusAddr()) })
		}
		if n.Hostname != "" && !n.Connected {
			wg.Go(func() {
				addrs, _ := m.discovery.lookup(ctx, joinAddr(n.Hostname, n.BusPort))
				_ = tryAll(addrs, func(addr string) error { return ask(n.ID, addr) })
			})
		}
	}
	wg.Wait()
	return latest
}

// fetchRecord returns the record of the known node at an address. The request has a random sender,
// to which a node of any release responds with only its own record.
func (e *exchanger) fetchRecord(ctx context.Context, addr string, expect slotmap.NodeID) (topology.Record, error) {
	answer, err := e.roundTrip(ctx, addr, 0, expect, func() []byte {
		return topology.AppendState(nil, &topology.State{Sender: slotmap.NewNodeID()})
	})
	if err != nil {
		return topology.Record{}, err
	}
	s, err := topology.DecodeState(answer[1:])
	if err != nil || len(s.Records) != 1 || e.table.View().Node(s.Sender) == nil {
		return topology.Record{}, errOther
	}
	return s.Records[0], nil
}
