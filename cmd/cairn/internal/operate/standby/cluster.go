package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// queryTimeout limits a request that a node answers from memory.
	queryTimeout = 5 * time.Second
	// stepTimeout limits a request that waits for locks, replicas or the Raft group.
	stepTimeout = 20 * time.Second
	// outageLimit is how long a step is repeated. It exceeds a failover with the default timeouts.
	outageLimit   = 45 * time.Second
	retryInterval = 50 * time.Millisecond
)

// Cluster is one side of a pair. It is safe for concurrent use.
type Cluster struct {
	// ID is the cluster_id.
	ID string

	endpoint wire.Endpoint
	pool     remote.Pool

	mu    sync.Mutex
	nodes []string // the first one is asked first
}

// Open connects to a node of a cluster. The caller must call Close.
func Open(ctx context.Context, e wire.Endpoint) (*Cluster, error) {
	c := &Cluster{endpoint: e, nodes: []string{e.Addr}}
	err := c.identify(ctx)
	if err == nil {
		_, err = c.primaries(ctx)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// identify sets c.ID. A new cluster serves clients shortly before it has formed its Raft group.
func (c *Cluster) identify(ctx context.Context) error {
	for deadline := time.Now().Add(stepTimeout); ; {
		var id wire.Identity
		err := c.ask(ctx, func(conn *remote.Conn) error {
			_, err := conn.Must("CAIRN.STANDBY", "RECORD") // names a missing permission or an old release
			if err != nil {
				return err
			}
			v, err := conn.Must("CLUSTER", "INFO")
			id = wire.IdentityOf(wire.Fields(v.Text))
			return err
		})
		if c.ID = id.ClusterID; err != nil || c.ID != "" {
			return err
		}
		if id.Alone || time.Now().After(deadline) || wake.Sleep(ctx, retryInterval) != nil {
			return fmt.Errorf("%s has no Raft group: create a cluster of at least two nodes with cairn cluster create", c)
		}
	}
}

// Close closes the idle connections.
func (c *Cluster) Close() { c.pool.Close() }

// String returns the address that the user has given.
func (c *Cluster) String() string { return c.endpoint.Addr }

// asWriter returns a client whose connections may write while the cluster's record has a
// generation. The caller must close it.
func (c *Cluster) asWriter(generation uint64) *Cluster {
	w := &Cluster{ID: c.ID, endpoint: c.endpoint, nodes: c.knownNodes()}
	w.endpoint.Prepare = func(conn *wire.Conn) error {
		_, err := conn.Must("CAIRN.STANDBY", "WRITER", strconv.FormatUint(generation, 10))
		return err
	}
	return w
}

// reachable returns the cluster's endpoint, with the address of a node that has responded lately.
func (c *Cluster) reachable() wire.Endpoint {
	e := c.endpoint
	e.Addr = c.knownNodes()[0]
	return e
}

func (c *Cluster) knownNodes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

// avoid makes a node the last one to be asked.
func (c *Cluster) avoid(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.nodes, addr); i >= 0 {
		c.nodes = append(slices.Delete(c.nodes, i, i+1), addr)
	}
}

// call runs fn with a connection to a node. fn may run twice.
func (c *Cluster) call(ctx context.Context, addr string, timeout time.Duration, fn func(*remote.Conn) error) error {
	limited, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no reply within %v", timeout))
	defer cancel()
	for {
		conn, err := c.pool.Get(limited, c.endpoint.Dial, addr)
		reused := err == nil && conn.Reused
		if err == nil {
			err = fn(conn)
			c.pool.Put(conn, err == nil)
		}
		switch {
		case err == nil:
			return nil
		case limited.Err() != nil:
			err = context.Cause(limited)
		case reused && remote.Classify(err) == remote.Uncertain: // the node may have closed it while idle
			continue
		case wire.IsReply(err, "ERR unknown command 'CAIRN.STANDBY'"):
			err = remote.Permanent(errors.New("the server has no standby support; if it runs Cairn 1.0.0-rc.1, upgrade it first"))
		}
		return fmt.Errorf("%s: %w", addr, err)
	}
}

// ask runs fn on one node after another, until one of them gives a final answer.
func (c *Cluster) ask(ctx context.Context, fn func(*remote.Conn) error) (first error) {
	for _, addr := range c.knownNodes() {
		err := c.call(ctx, addr, queryTimeout, fn)
		if remote.Classify(err) == remote.Final || ctx.Err() != nil {
			return err
		}
		c.avoid(addr)
		first = cmp.Or(first, err)
	}
	return first
}

// primaries returns the addresses of the primaries that have slots, and learns those of all
// members.
func (c *Cluster) primaries(ctx context.Context) (primaries []string, err error) {
	err = c.ask(ctx, func(conn *remote.Conn) error {
		t, err := conn.Topology(conn.Addr())
		if err = cmp.Or(err, t.Covered()); err != nil {
			return err
		}
		nodes := []string{conn.Addr()}
		for _, s := range t.Shards {
			primaries = append(primaries, s.Primary)
			nodes = append(append(nodes, s.Primary), s.Replicas...)
		}
		nodes = append(nodes, c.endpoint.Addr) // a name can outlive all addresses
		c.mu.Lock()
		defer c.mu.Unlock()
		c.nodes = c.nodes[:0]
		for _, addr := range nodes {
			if !slices.Contains(c.nodes, addr) {
				c.nodes = append(c.nodes, addr)
			}
		}
		return nil
	})
	return primaries, err
}

// survey calls fn for all primaries concurrently. The results are in the order of their slots.
func survey[T any](ctx context.Context, c *Cluster, fn func(*remote.Conn) (T, error)) ([]T, error) {
	primaries, err := c.primaries(ctx)
	if err != nil {
		return nil, err
	}
	results, errs := make([]T, len(primaries)), make([]error, len(primaries))
	var wg sync.WaitGroup
	for i, addr := range primaries {
		wg.Go(func() {
			errs[i] = c.call(ctx, addr, stepTimeout, func(conn *remote.Conn) (err error) {
				results[i], err = fn(conn)
				return err
			})
		})
	}
	wg.Wait()
	return results, cmp.Or(errs...)
}

// retry repeats an idempotent step through failovers, for up to outageLimit.
func (c *Cluster) retry(ctx context.Context, step func() error) error {
	for deadline, pause := time.Now().Add(outageLimit), retryInterval; ; pause = min(2*pause, time.Second) {
		err := step()
		outcome := remote.Classify(err)
		if outcome == remote.Final || outcome == remote.ReadOnly || time.Now().After(deadline) || wake.Sleep(ctx, pause) != nil {
			return err
		}
		c.avoid(c.knownNodes()[0]) // its view of the cluster may be outdated
	}
}

// checkDistinct returns an error if both addresses belong to one cluster.
func checkDistinct(a, b *Cluster) error {
	if a.ID == b.ID {
		return errors.New("both addresses belong to the same cluster")
	}
	return nil
}

// reconcile reads a state that all nodes of a cluster share from both clusters, and calls apply
// with a connection to the target.
func reconcile[T any](ctx context.Context, source, target *Cluster, read func(*remote.Conn) (T, error), apply func(conn *remote.Conn, wanted, present T) error) error {
	var wanted T
	err := source.onFirstPrimary(ctx, func(conn *remote.Conn) (err error) {
		wanted, err = read(conn)
		return err
	})
	if err != nil {
		return err
	}
	return target.onFirstPrimary(ctx, func(conn *remote.Conn) error {
		present, err := read(conn)
		if err != nil {
			return err
		}
		return apply(conn, wanted, present)
	})
}

func (c *Cluster) onFirstPrimary(ctx context.Context, fn func(*remote.Conn) error) error {
	primaries, err := c.primaries(ctx)
	if err != nil {
		return err
	}
	return c.call(ctx, primaries[0], stepTimeout, fn)
}
