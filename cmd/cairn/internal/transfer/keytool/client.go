// Package keytool measures, lists and deletes the keys of a running node or cluster.
//
// The nodes filter and sum keys in the bounded, stateless steps of CAIRN.KEYS. A [Client] drives
// these steps over ranges of SCAN cursors, which are valid on every node. It can therefore repeat a
// step wherever its slot is served after a failover or a migration. Everything runs with the
// permissions of the endpoint's user.
package keytool

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

const (
	requestTimeout = 15 * time.Second
	// quietRetry is how long requests are retried before Logf reports it.
	quietRetry = 2 * time.Second
)

// Client is a set of connections to a node or cluster.
type Client struct {
	// Wait is how long an unavailable slot is retried. Open sets it to one minute.
	Wait time.Duration
	// Logf, if set, reports that the client is waiting for a node.
	Logf func(format string, args ...any)

	seed string
	dial remote.Dialer
	pool remote.Pool
	// exactKeys is the maximum number of keys that Usage scans instead of sampling them.
	exactKeys int64
	mu        sync.Mutex
	topology  wire.Topology
	known     []string // addresses that can report the topology, the next one to ask first
}

// Open connects to the node or cluster at an endpoint.
func Open(ctx context.Context, e wire.Endpoint) (*Client, error) {
	c := newClient(e)
	if err := c.refresh(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func newClient(e wire.Endpoint) *Client {
	return &Client{Wait: time.Minute, seed: e.Addr, dial: remote.Prepared(e.Dial, prepare), exactKeys: defaultExactKeys, known: []string{e.Addr}}
}

// Close closes the connections. No operation may be running.
func (c *Client) Close() { c.pool.Close() }

// use calls fn with a connection to a node, on which db is selected unless it is negative.
func (c *Client) use(ctx context.Context, addr string, db int, fn func(*remote.Conn) error) error {
	cn, err := c.pool.Get(ctx, c.dial, addr)
	if err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	if db >= 0 {
		if _, err = cn.Select(db); err != nil {
			err = fmt.Errorf("database %d: %w", db, err)
		}
	}
	if err == nil {
		err = fn(cn)
	}
	c.pool.Put(cn, err == nil || wire.IsReply(err, ""))
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case wire.IsReply(err, "ERR unknown command") && strings.Contains(err.Error(), "CAIRN.KEYS"):
		return fmt.Errorf("%s: %w", addr, wire.ReplyError("the node has no CAIRN.KEYS command: upgrade it to this version of Cairn"))
	}
	return fmt.Errorf("%s: %w", addr, err)
}

func prepare(cn *wire.Conn) error {
	cn.Timeout = requestTimeout
	// An error reply only means that reads will count as accesses for eviction.
	_, err := cn.Do("CLIENT", "NO-TOUCH", "ON")
	return err
}

// call sends one request and returns an error reply as an error.
func (c *Client) call(ctx context.Context, to wire.Hop, db int, args ...string) (v wire.Value, err error) {
	err = c.use(ctx, to.Addr, db, func(cn *remote.Conn) (err error) {
		if v, err = cn.DoHop(to, args); err == nil {
			err = v.Err()
		}
		return err
	})
	return v, err
}

// refresh asks one node for the topology. It asks the known nodes in turn, because any of them may
// be down or out of date.
func (c *Client) refresh(ctx context.Context) error {
	c.mu.Lock()
	addr := c.known[0]
	c.known = append(c.known[1:], addr)
	c.mu.Unlock()
	err := c.use(ctx, addr, -1, func(cn *remote.Conn) error {
		t, err := cn.Topology(addr)
		if err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.topology = t
		for _, s := range t.Shards {
			c.rememberLocked(append([]string{s.Primary}, s.Replicas...))
		}
		return t.Covered()
	})
	if err != nil && addr == c.seed && c.isCluster() { // the pin cannot distinguish standalone servers
		addrs := slices.Collect(remote.Expand(ctx, []string{addr}))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.rememberLocked(addrs)
	}
	return err
}

// rememberLocked adds addresses to c.known. The caller must hold c.mu.
func (c *Client) rememberLocked(addrs []string) {
	for _, addr := range addrs {
		if !slices.Contains(c.known, addr) {
			c.known = append(c.known, addr)
		}
	}
}

func (c *Client) shards() []wire.Shard {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.topology.Shards
}

func (c *Client) isCluster() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.topology.Cluster
}

// primaryOf returns the address of a slot's primary in the last known topology, or "".
func (c *Client) primaryOf(slot uint16) string {
	for _, s := range c.shards() {
		if s.Has(int(slot)) {
			return s.Primary
		}
	}
	return ""
}

// route calls send, which must be idempotent, with the node that serves a slot, until it succeeds,
// fails permanently, or has failed for c.Wait. The results of both are like those of call.
func (c *Client) route(ctx context.Context, slot uint16, send func(wire.Hop) (wire.Value, error)) (wire.Value, error) {
	logf := c.Logf
	client := remote.Client{RetryFor: c.Wait, Reroute: func(failure error, waited time.Duration) string {
		if waited > quietRetry && logf != nil {
			logf("%v; retrying for up to %v", failure, c.Wait)
			logf = nil
		}
		_ = c.refresh(ctx) // if this fails, the next retry asks another node
		return c.primaryOf(slot)
	}}
	v, err := client.Do(ctx, c.primaryOf(slot), remote.Idempotent, func(to wire.Hop) (wire.Value, error) {
		if to.Addr == "" {
			return wire.Value{}, fmt.Errorf("slot %d is not assigned to a node", slot)
		}
		v, err := send(to)
		switch code := v.Code(); {
		case code == "MOVED":
			_ = c.refresh(ctx) // it only saves later redirections
			return v, nil
		case code == "ASK":
			return v, nil
		case code == "READONLY" && (!c.isCluster() || v.Text == resp.ErrStandby): // no other node can be found
			return v, remote.Permanent(err)
		}
		return v, err
	})
	return v, cmp.Or(err, v.Err())
}

// Do runs a command on the node that serves key. It repeats the command after a failure, so the
// command must be idempotent. An error reply is returned both as the value and as an error.
func (c *Client) Do(ctx context.Context, db int, key string, args ...string) (wire.Value, error) {
	return c.route(ctx, keys.Slot([]byte(key)), func(to wire.Hop) (wire.Value, error) { return c.call(ctx, to, db, args...) })
}

// Watch calls read, and reports whether key was modified meanwhile. It reports false if WATCH is
// unavailable: to a user without that permission, or after a failover or a slot migration.
func (c *Client) Watch(ctx context.Context, db int, key string, read func() error) (modified bool, err error) {
	addr := c.primaryOf(keys.Slot([]byte(key)))
	if addr == "" {
		return false, read()
	}
	cn, err := c.pool.Get(ctx, c.dial, addr)
	if err != nil {
		return false, read()
	}
	defer func() { _ = cn.Close() }() // a failure can leave it in a transaction
	if _, err = cn.Select(db); err == nil {
		_, err = cn.Must("WATCH", key)
	}
	if err != nil {
		return false, read()
	}
	if err := read(); err != nil {
		return false, err
	}
	v, err := cn.Pipeline([]string{"MULTI"}, []string{"EXEC"})
	return err == nil && v.Null, ctx.Err()
}

// Databases returns, in ascending order, the databases that have keys and that the user may access.
// restricted is set if the user may not access some others.
func (c *Client) Databases(ctx context.Context) (dbs []int, restricted bool, err error) {
	var denial error
	allowed := false
	for db := 0; ; db++ {
		n, err := c.keyspaceStats(ctx, db)
		switch {
		case err == nil:
			if allowed = true; n.keys > 0 {
				dbs = append(dbs, db)
			}
			continue
		case wire.IsReply(err, "NOPERM No permissions to access database"):
			denial = err
			continue
		case db > 0 && wire.IsReply(err, "NOPERM"): // the user may not run SELECT
			denial = err
		case !wire.IsReply(err, resp.ErrDBRange) && !wire.IsReply(err, "ERR SELECT is not allowed"):
			return nil, false, err
		}
		if !allowed {
			return nil, false, denial
		}
		return dbs, denial != nil, nil
	}
}

// slotSize is the exact size of a slot.
type slotSize struct{ keys, bytes int64 }

// keyspaceStats holds the counters of one database on all primaries.
type keyspaceStats struct {
	slots     []slotSize
	keys      int64
	histories map[string]bool
}

func (c *Client) keyspaceStats(ctx context.Context, db int) (n keyspaceStats, err error) {
	// Each attempt asks all primaries, so the slot is arbitrary.
	_, err = c.route(ctx, 0, func(wire.Hop) (v wire.Value, err error) {
		n = keyspaceStats{slots: make([]slotSize, keys.Slots), histories: map[string]bool{}}
		owned := int64(0)
		for _, s := range c.shards() {
			v, err = c.call(ctx, wire.Hop{Addr: s.Primary}, db, "CAIRN.KEYS", "SLOTS")
			if err != nil {
				return v, err
			}
			owned += v.Field("owned").Int()
			n.histories[v.Field("history").Text] = true
			for counts := v.Field("counts").Elems; len(counts) >= 3; counts = counts[3:] {
				size := &n.slots[uint64(counts[0].Int())%keys.Slots]
				size.keys += counts[1].Int()
				size.bytes += counts[2].Int()
				n.keys += counts[1].Int()
			}
		}
		if owned != keys.Slots {
			return v, fmt.Errorf("the primaries report %d slots instead of %d", owned, keys.Slots)
		}
		return v, nil
	})
	return n, err
}
