package load

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// A migration publishes the prefixes of its scope as the name of a connection to each primary of
// the target. It does so before it looks for other names, so at least one of two loads sees the
// other. A user who may not list the clients relies on the check that the scope is empty.

const (
	// claimPrefix is followed by a random ID, a colon, and the prefixes in hexadecimal, separated
	// by commas.
	claimPrefix = "cairn-load:"
	// claimInterval is how often a name is set again. A connection that has been idle for
	// abandonedSeconds belongs to a host that has failed.
	claimInterval    = time.Second
	abandonedSeconds = 15
	// claimGrace is how long a node may take to notice that an earlier load has ended.
	claimGrace = time.Second
)

type claim struct {
	target   *target
	name     string
	prefixes []string
	conns    map[string]*wire.Conn
}

// claimScope fails if another migration is writing to a part of the scope. Otherwise it keeps
// others from doing so until release is called.
func claimScope(ctx context.Context, t *target, scope remote.Scope) (release func(), err error) {
	side := scope.Target()
	c := &claim{target: t, prefixes: side.Prefixes(), conns: map[string]*wire.Conn{}}
	encoded := make([]string, len(c.prefixes))
	for i, prefix := range c.prefixes {
		encoded[i] = hex.EncodeToString([]byte(prefix))
	}
	c.name = claimPrefix + rand.Text() + ":" + strings.Join(encoded, ",")
	ctx, cancel := context.WithCancel(ctx)
	c.publish(ctx, t.Primaries())
	err = c.checkOthers()
	for deadline := time.Now().Add(claimGrace); err != nil && time.Now().Before(deadline) && wake.Sleep(ctx, claimGrace/20) == nil; {
		err = c.checkOthers()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for owners := t.Primaries(); wake.Sleep(ctx, claimInterval) == nil; {
			if c.publish(ctx, owners) {
				continue
			}
			if now, err := t.currentOwners(ctx); err == nil {
				owners = now
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}, nil
}

// publish names a connection to each node, and reports whether all of them have replied. The
// connections end with ctx.
func (c *claim) publish(ctx context.Context, addrs []string) (complete bool) {
	complete = true
	for _, addr := range addrs {
		var err error
		conn := c.conns[addr]
		if conn == nil {
			if conn, err = c.target.endpoint.Dial(ctx, addr); err != nil {
				complete = false
				continue
			}
			conn.CloseOnDone(ctx)
			c.conns[addr] = conn
		}
		if _, err = conn.Do("CLIENT", "SETNAME", c.name); err != nil {
			_ = conn.Close()
			delete(c.conns, addr)
			complete = false
		}
	}
	return complete
}

// checkOthers returns an error if another client has claimed a prefix that overlaps the scope.
func (c *claim) checkOthers() error {
	for _, conn := range c.conns {
		list, _ := conn.Do("CLIENT", "LIST") // the copy reports a node that has failed
		for line := range strings.Lines(list.Text) {
			client := map[string]string{}
			for field := range strings.FieldsSeq(line) {
				name, value, _ := strings.Cut(field, "=")
				client[name] = value
			}
			idle, _ := strconv.Atoi(client["idle"])
			if shared, ok := c.overlap(client["name"]); ok && idle < abandonedSeconds {
				return fmt.Errorf("another load, from %s, is writing to the keys %s of the target: give each load a scope of its own, "+
					"or pass all sources of one keyspace to one load", client["addr"], quoted(shared+"*"))
			}
		}
	}
	return nil
}

// overlap returns a prefix that the scope shares with that of another connection.
func (c *claim) overlap(name string) (shared string, ok bool) {
	rest, isClaim := strings.CutPrefix(name, claimPrefix)
	if !isClaim || name == c.name {
		return "", false
	}
	_, list, _ := strings.Cut(rest, ":")
	for encoded := range strings.SplitSeq(list, ",") {
		decoded, _ := hex.DecodeString(encoded) // a damaged prefix is shorter, and so claims more
		for _, own := range c.prefixes {
			if other := string(decoded); strings.HasPrefix(own, other) || strings.HasPrefix(other, own) {
				return max(own, other), true
			}
		}
	}
	return "", false
}
