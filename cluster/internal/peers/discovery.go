package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/network"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Nodes in containers may all restart with new addresses at the same time. They then rediscover
// each other through:
//
//   - a peer's host name (cluster-announce-hostname, stored in nodes.conf), whenever the peer does
//     not respond at its last address or a different node responds there;
//   - the seeds (cluster-seeds), while this node reaches at most half of the known nodes, including
//     itself, so that the fragments of a restarted cluster keep searching until one of them is a
//     majority;
//   - this node's own previous address, under the same condition, because another member may have
//     it now.
//
// A name may resolve to many addresses, any of which may now belong to an unrelated node. A
// discovered node is accepted only if both nodes have each other in their tables, so discovery
// never adds a member.

// lookupTimeout limits a DNS query.
const lookupTimeout = 2 * time.Second

// discovery finds known nodes at new addresses.
type discovery struct {
	env
	exchanger *exchanger
	network   network.Network
	former    string // this node's bus address in its previous run

	mu    sync.Mutex
	seeds attempts
}

// lookup resolves a host:port to addresses, excluding this node's own.
func (d *discovery) lookup(ctx context.Context, hostPort string) ([]string, error) {
	name, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, err
	}
	t := d.table.Lock()
	server, self := t.Settings().DNSServer, t.Own()
	d.table.Unlock()
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := d.network.Lookup(ctx, server, name)
	if err != nil {
		return nil, err
	}
	var addrs []string
	for _, ip := range ips {
		if addr := net.JoinHostPort(ip.Unmap().String(), port); addr != self.BusAddr() {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}

// tryAll calls try for all addresses concurrently. It returns an error if none succeeds.
func tryAll(addrs []string, try func(addr string) error) error {
	errs := make([]error, len(addrs))
	var all errgroup.Group
	all.SetLimit(maxContacts)
	for i, addr := range addrs {
		all.Go(func() error {
			if errs[i] = try(addr); errs[i] != nil {
				errs[i] = fmt.Errorf("%s: %w", addr, errs[i])
			}
			return nil
		})
	}
	_ = all.Wait() // the errors are in errs
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// discover exchanges states with a node at the addresses of its host name, skipping the address
// that already failed.
func (d *discovery) discover(id slotmap.NodeID, name, failed string) error {
	addrs, err := d.lookup(d.ctx, name)
	if err != nil {
		return err
	}
	addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == failed })
	if len(addrs) == 0 {
		return fmt.Errorf("%s resolves to no other address", name)
	}
	if err := tryAll(addrs, func(addr string) error { return d.exchanger.exchange(d.ctx, addr, id) }); err != nil {
		return err
	}
	if addr, ok := d.resolve(id); !ok || addr == failed {
		return fmt.Errorf("it responds at %s but announces a different address: check its cluster-announce-ip and cluster-announce-bus-port", name)
	}
	return nil
}

// maybeContactSeeds contacts the seeds while this node is in a minority.
func (d *discovery) maybeContactSeeds(t *topology.Table, now int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !t.InMinority() {
		d.seeds.backoff = minContactBackoff
		return
	}
	seeds := t.Settings().Seeds
	named := len(seeds) > 0
	if d.former != "" {
		seeds = append(slices.Clip(seeds), d.former)
	}
	if len(seeds) == 0 || d.seeds.busy || now < d.seeds.next {
		return
	}
	d.seeds.busy = true
	d.tasks.Go(func() {
		err := d.contactSeeds(seeds)
		timeout := d.nodeTimeout()
		d.mu.Lock()
		persistent := d.seeds.end(d.table.Now(), timeout)
		d.mu.Unlock()
		d.wake()
		if persistent && named && err != nil && d.ctx.Err() == nil {
			d.log.Warn("cluster: failed to find a known node through cluster-seeds", "err", err)
		}
	})
}

// contactSeeds exchanges states with every member that the seeds resolve to.
func (d *discovery) contactSeeds(seeds []string) error {
	var addrs []string
	var errs []error
	for _, s := range seeds {
		found, err := d.lookup(d.ctx, s)
		addrs, errs = append(addrs, found...), append(errs, err)
	}
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	err := tryAll(addrs, func(addr string) error { return d.exchanger.exchangeWith(d.ctx, addr, flagMember, "") })
	if err == nil && len(addrs) > 0 {
		return nil
	}
	return errors.Join(append(errs, err)...)
}
