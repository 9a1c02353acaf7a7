package devcluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/wire"
)

// form assigns slots and epochs to a new cluster and introduces its nodes, using ordinary CLUSTER
// commands, then waits until every node reports cluster_state:ok. It skips steps that an
// interrupted run has completed.
func (c *Cluster) form(ctx context.Context) error {
	for i, p := range c.nodes {
		if err := p.join(i, c.nodes[:c.conf.Primaries]); err != nil {
			return fmt.Errorf("node %d: %w", p.port, err)
		}
	}
	for _, p := range c.nodes {
		if err := c.until(ctx, p, "reported cluster_state:ok", func() error { return p.clusterOK(len(c.nodes)) }); err != nil {
			return err
		}
	}
	for i, p := range c.nodes[c.conf.Primaries:] {
		if err := c.until(ctx, p, "synced with its primary", func() error { return p.replicate(c.nodes[i%c.conf.Primaries]) }); err != nil {
			return err
		}
	}
	c.state.Formed = true
	return c.state.save(c.conf.Dir)
}

// replicate makes the node a replica of primary, and returns an error until it is in sync.
func (p *process) replicate(primary *process) error {
	var text, id string
	if err := p.do(&text, "INFO", "replication"); err != nil {
		return err
	}
	info := wire.Fields(text)
	switch {
	case info["master_link_status"] == "up":
		return nil
	case info["role"] == "master":
		if err := primary.do(&id, "CLUSTER", "MYID"); err != nil {
			return err
		}
		if err := p.do(nil, "CLUSTER", "REPLICATE", id); err != nil {
			return err
		}
	}
	return errors.New("the replication link is down")
}

// join assigns node i its slots and epoch if it is a primary, and introduces it to the first node.
func (p *process) join(i int, all []*process) error {
	info, err := p.clusterInfo()
	if err != nil {
		return err
	}
	first, last := i*keys.Slots/len(all), (i+1)*keys.Slots/len(all)-1
	var owner string
	if err := p.do(&owner, "CLUSTER", "NODES"); err != nil {
		return err
	}
	if i < len(all) && !ownsSlots(owner) {
		if err := p.do(nil, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last)); err != nil {
			return err
		}
	}
	if i < len(all) && info["cluster_current_epoch"] == "0" && info["cluster_known_nodes"] == "1" {
		if err := p.do(nil, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1)); err != nil {
			return err
		}
	}
	if i == 0 {
		return nil
	}
	return p.do(nil, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(all[0].port))
}

// ownsSlots reports whether the "myself" line of CLUSTER NODES lists slots, which follow the eight
// fixed fields.
func ownsSlots(nodes string) bool {
	for line := range strings.Lines(nodes) {
		fields := strings.Fields(line)
		if len(fields) > 8 && strings.Contains(fields[2], "myself") {
			return true
		}
	}
	return false
}

func (p *process) clusterOK(nodes int) error {
	info, err := p.clusterInfo()
	if err != nil {
		return err
	}
	if info["cluster_state"] != "ok" || info["cluster_known_nodes"] != strconv.Itoa(nodes) {
		return fmt.Errorf("cluster_state:%s with %s known nodes", info["cluster_state"], info["cluster_known_nodes"])
	}
	return nil
}

func (p *process) clusterInfo() (map[string]string, error) {
	var text string
	if err := p.do(&text, "CLUSTER", "INFO"); err != nil {
		return nil, err
	}
	return wire.Fields(text), nil
}

// do sends one command, and returns an error reply as an error.
func (p *process) do(text *string, args ...string) error {
	conn, err := wire.Dial(loopback(p.port))
	if err != nil {
		return err
	}
	defer conn.Close()
	if password := p.password(); password != "" {
		if _, err := conn.Do("AUTH", password); err != nil {
			return err
		}
	}
	v, err := conn.Must(args...)
	if err == nil && text != nil {
		*text = v.Text
	}
	return err
}

// password returns the node's password, which may have been set since it started.
func (p *process) password() string {
	conf, _, err := config.Load(p.confPath, nil)
	if err != nil {
		return "" // the node itself reports an invalid file
	}
	return conf.RequirePass()
}

// until retries fn until it succeeds, a node exits or ctx is done.
func (c *Cluster) until(ctx context.Context, p *process, goal string, fn func() error) error {
	for {
		err := fn()
		if err == nil {
			return nil
		}
		if ended := c.pause(ctx); ctx.Err() != nil {
			return fmt.Errorf("node %d never %s: %w\n%s", p.port, goal, err, p.logTail())
		} else if ended != nil {
			return ended
		}
	}
}

// pause waits between two polls. It returns an error if a node exits or ctx is done.
func (c *Cluster) pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case dead := <-c.exited:
		return errors.New(dead.exitReport())
	case <-time.After(100 * time.Millisecond):
		return nil
	}
}
