package lincheck

import (
	"context"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Router caches the owner of each slot for all clients.
type Router struct {
	cluster Cluster

	mu          sync.Mutex
	owners      [slotmap.Slots]string
	refreshed   time.Time
	errorCounts map[string]int // error replies other than redirects, counted by their first words
}

// NewRouter returns a router that knows no owners yet.
func NewRouter(c Cluster) *Router { return &Router{cluster: c, errorCounts: make(map[string]int)} }

// Owner returns the address of a slot's last known owner, or "".
func (r *Router) Owner(slot uint16) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.owners[slot]
}

// moved records the owner named by a MOVED reply.
func (r *Router) moved(slot uint16, address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.owners[slot] = address
}

// refreshInterval is the minimum time between slot map requests across all clients.
const refreshInterval = 50 * time.Millisecond

// Refresh fetches the slot map from a random node. A partitioned node returns a stale map, in which
// case a misdirected client refreshes again.
func (r *Router) Refresh() {
	r.mu.Lock()
	if time.Since(r.refreshed) < refreshInterval {
		r.mu.Unlock()
		return
	}
	r.refreshed = time.Now()
	r.mu.Unlock()
	known := r.cluster.Addrs()
	v, err := r.cluster.QueryWithin(known[rand.IntN(len(known))], 300*time.Millisecond, "CLUSTER", "NODES")
	if err != nil {
		return
	}
	table := ParseNodes(v.Text)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range table {
		for slot := range o.EachSlot {
			r.owners[slot] = o.Address
		}
	}
}

// countError counts an error reply.
func (r *Router) countError(text string) {
	words := strings.Fields(text)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errorCounts[strings.Join(words[:min(7, len(words))], " ")]++
}

// ErrorCounts returns the number of error replies other than redirects, by their first words.
func (r *Router) ErrorCounts() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.errorCounts)
}

// outcome classifies the result of an operation.
type outcome int

// The outcomes of an operation.
const (
	Acknowledged outcome = iota
	rejected             // not applied: every reply was a redirect or similar
	unknown              // may have been applied, or may be applied later
)

// Client holds one connection per node. It is not safe for concurrent use.
type Client struct {
	router *Router
	rng    *rand.Rand
	conns  map[string]*wire.Conn
	// Timeout limits the wait for a reply.
	Timeout time.Duration
	// misroutePercent is the percentage of commands that are first sent to a random node instead of
	// the slot's owner.
	misroutePercent int
}

// NewClient returns a client that sends each command to the owner of its slot.
func NewClient(r *Router, seed uint64) *Client {
	return &Client{router: r, rng: rand.New(rand.NewPCG(seed, 7)), conns: make(map[string]*wire.Conn), Timeout: 2 * time.Second}
}

// Close closes all connections.
func (c *Client) Close() {
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	clear(c.conns)
}

func (c *Client) conn(address string) (*wire.Conn, error) {
	if conn := c.conns[address]; conn != nil {
		return conn, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	conn, err := c.router.cluster.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	conn.Timeout = c.Timeout
	c.conns[address] = conn
	return conn, nil
}

func (c *Client) drop(address string) {
	if conn := c.conns[address]; conn != nil {
		_ = conn.Close()
		delete(c.conns, address)
	}
}

// result describes the last attempt of an operation. Earlier attempts were rejected and had no
// effect.
type result struct {
	Outcome outcome
	Replies []wire.Value // one per command, if acknowledged
	By      string       // the node that acknowledged
	call    time.Time
	end     time.Time
}

// Do runs one command, or several commands for one slot in MULTI and EXEC. It follows redirects
// until ctx is done.
func (c *Client) Do(ctx context.Context, commands ...[]string) result {
	slot := keys.Slot([]byte(commands[0][1]))
	if len(commands) > 1 {
		commands = append(append([][]string{{"MULTI"}}, commands...), []string{"EXEC"})
	}
	asking := ""
	for attempt := 0; ; attempt++ {
		address := c.router.Owner(slot)
		switch {
		case asking != "":
			address = asking
		case address == "" || attempt == 0 && c.rng.IntN(100) < c.misroutePercent || attempt%8 == 7:
			address = pick(c.rng, c.router.cluster.Addrs())
		}
		r := c.attempt(address, slot, commands, &asking)
		if r.Outcome != rejected || ctx.Err() != nil {
			return r
		}
		if attempt > 0 && asking == "" {
			_ = wake.Sleep(ctx, time.Duration(min(attempt, 10))*time.Millisecond)
		}
	}
}

// Continue sends a command on the connection on which a node has just acknowledged an operation. It
// returns an error reply as an error, and must not be called again after an error.
func (c *Client) Continue(address string, args ...string) (wire.Value, error) {
	v, err := c.conns[address].Must(args...)
	if err != nil {
		c.drop(address)
	}
	return v, err
}

// attempt sends the commands to one node.
func (c *Client) attempt(address string, slot uint16, commands [][]string, asking *string) result {
	ask := *asking != ""
	*asking = ""
	r := result{Outcome: rejected, By: address, call: time.Now()}
	conn, err := c.conn(address)
	if err != nil {
		c.router.Refresh()
		return r
	}
	r.Outcome = unknown
	r.Replies, err = Exchange(conn, commands, ask)
	r.end = time.Now()
	if err != nil {
		c.drop(address)
		c.router.Refresh()
		return r
	}
	for _, v := range r.Replies {
		if v.IsError() && isResult(v.Text) {
			continue
		}
		if v.IsError() { // in a transaction, the first error is the cause
			if last := r.Replies[len(r.Replies)-1]; last.IsError() {
				r.Outcome = c.classifyError(v.Text, slot, asking)
			} else {
				c.router.countError("EXEC succeeded despite: " + v.Text)
			}
			return r
		}
	}
	if len(commands) > 1 {
		r.Replies = r.Replies[len(r.Replies)-1].Elems
		for _, v := range r.Replies {
			if v.IsError() && !isResult(v.Text) {
				c.router.countError(v.Text)
				return r
			}
		}
	}
	r.Outcome = Acknowledged
	return r
}

// isResult reports whether an error reply is the result of a command that was executed.
func isResult(text string) bool {
	return strings.HasPrefix(text, "BUSYGROUP ") || strings.HasPrefix(text, "NOGROUP ") || reportsExistence(text)
}

// Exchange pipelines the commands and reads their replies.
func Exchange(conn *wire.Conn, commands [][]string, ask bool) ([]wire.Value, error) {
	if ask {
		commands = append([][]string{{"ASKING"}}, commands...)
	}
	for _, args := range commands {
		if err := conn.Send(args...); err != nil {
			return nil, err
		}
	}
	if err := conn.Flush(); err != nil {
		return nil, err
	}
	replies := make([]wire.Value, len(commands))
	for i := range replies {
		var err error
		if replies[i], err = conn.Receive(); err != nil {
			return nil, err
		}
	}
	if ask {
		replies = replies[1:]
	}
	return replies, nil
}

// classifyError returns the outcome that an error reply implies.
func (c *Client) classifyError(text string, slot uint16, asking *string) outcome {
	kind, rest, _ := strings.Cut(text, " ")
	switch kind {
	case "MOVED":
		if _, address, ok := strings.Cut(rest, " "); ok {
			c.router.moved(slot, address)
		}
		return rejected
	case "ASK":
		_, *asking, _ = strings.Cut(rest, " ")
		return rejected
	case "TRYAGAIN", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "READONLY":
		c.router.Refresh()
		return rejected
	}
	c.router.countError(text)
	if strings.Contains(text, "was not applied") {
		return rejected
	}
	return unknown
}
