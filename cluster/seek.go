package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Nodes in containers may come back at other addresses, all of them at the same time. Then a node
// is looked for by names:
//
//   - its own host name (cluster-announce-hostname), which nodes.conf keeps, whenever the node does
//     not answer at the address that it had, or another one answers there;
//   - the seeds (cluster-seeds), as long as this node reaches no more than half of those that it
//     knows, itself included. So the parts of a cluster that has come back in pieces go on looking
//     until one of them is the greater one;
//   - likewise the address that this node itself had, because another one may have it now.
//
// A name may have many addresses, and any of them may be a stranger's by now. A node that is found
// that way counts only if both sides have each other in their tables: names never make a new
// member.

// lookUpTimeout bounds a question to the DNS server.
const lookUpTimeout = 2 * time.Second

// lookUp gives the addresses behind the name in name:port, except this node's own.
func (c *Cluster) lookUp(place string) ([]string, error) {
	name, port, err := net.SplitHostPort(place)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	server, self := c.mu.table.set.DNSServer, c.mu.table.me().record
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(c.ctx, lookUpTimeout)
	defer cancel()
	ips, err := resolver(server).LookupNetIP(ctx, "ip", name)
	if err != nil {
		if fault := new(net.DNSError); server != "" && errors.As(err, &fault) {
			fault.Server = server // it names the operating system's
		}
		return nil, err
	}
	var addrs []string
	for _, ip := range ips {
		if addr := net.JoinHostPort(ip.Unmap().String(), port); addr != joinAddr(self.IP, self.BusPort) {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}

// resolver asks a DNS server, or whomever the operating system names if that is empty.
func resolver(server string) *net.Resolver {
	if server == "" {
		return net.DefaultResolver
	}
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server)
	}}
}

// askAll calls ask for all addresses, several at a time. It fails if none of them has succeeded.
func askAll(addrs []string, ask func(addr string) error) error {
	errs := make([]error, len(addrs))
	var all errgroup.Group
	all.SetLimit(maxContacts)
	for i, addr := range addrs {
		all.Go(func() error {
			if errs[i] = ask(addr); errs[i] != nil {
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

// seek speaks with a node at the addresses of its host name, other than the one where it was not
// found.
func (c *Cluster) seek(id slotmap.NodeID, name, not string) error {
	addrs, err := c.lookUp(name)
	if err != nil {
		return err
	}
	addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == not })
	if len(addrs) == 0 {
		return fmt.Errorf("%s leads to no other address", name)
	}
	if err := askAll(addrs, func(addr string) error { return c.exchange(c.ctx, addr, id) }); err != nil {
		return err
	}
	if addr, ok := c.resolve(id); !ok || addr == not {
		return fmt.Errorf("it answers at %s, but tells others another address: see its cluster-announce-ip and -bus-port", name)
	}
	return nil
}

// lonely reports whether this node reaches no more than half of the nodes that it knows.
func (t *table) lonely() bool {
	reached := 1
	for id, p := range t.peers {
		if id != t.self && p.answers {
			reached++
		}
	}
	return len(t.peers) > 1 && 2*reached <= len(t.peers)
}

// keepSeeking asks the seeds while this node is lonely. The caller holds mu.
func (c *Cluster) keepSeeking(at int64) {
	t, k := c.mu.table, &c.mu.seeking
	if !t.lonely() {
		k.pause = firstPause
		return
	}
	seeds, named := t.set.Seeds, len(t.set.Seeds) > 0
	if c.mu.former != "" {
		seeds = append(slices.Clip(seeds), c.mu.former)
	}
	if len(seeds) == 0 || k.busy || at < k.next {
		return
	}
	k.busy = true
	c.spawn(func() {
		err := c.askSeeds(seeds)
		c.mu.Lock()
		defer c.mu.Unlock()
		if lasting := c.rest(k); lasting && named && err != nil && c.ctx.Err() == nil {
			c.log.Warn("cluster: cluster-seeds lead to no node that this one knows", "err", err)
		}
	})
}

// askSeeds speaks with every member that the seeds lead to.
func (c *Cluster) askSeeds(seeds []string) error {
	var addrs []string
	var errs []error
	for _, s := range seeds {
		found, err := c.lookUp(s)
		addrs, errs = append(addrs, found...), append(errs, err)
	}
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	err := askAll(addrs, func(addr string) error { return c.speakWith(c.ctx, addr, flagMember, "") })
	if err == nil && len(addrs) > 0 {
		return nil
	}
	return errors.Join(append(errs, err)...)
}
