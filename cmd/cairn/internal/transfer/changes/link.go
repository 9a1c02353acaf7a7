package changes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// requestTimeout exceeds the time for which a node waits for its replicas.
	requestTimeout = 20 * time.Second
	// topologyTimeout limits a query, which does not delay those of other nodes.
	topologyTimeout = 5 * time.Second
)

// link is a connection to a primary, with at most one request in progress.
type link struct {
	addr   string
	listed *slotmap.Set // the node's selected slots, according to the topology
	ctx    context.Context
	cancel context.CancelFunc // closes the connection
	conn   *remote.Conn       // belongs to the request in progress

	// shard and hello are set by the first reply, which has the position "$".
	shard *shard
	hello *reply
	// busy is set from sentAt until the result has been handled, and waiting until it has arrived.
	busy    bool
	waiting atomic.Bool
	sentAt  time.Time
	step    *scanStep // of the last request, if it is a scan
}

// result is the outcome of a request, or of a query for the topology if link is nil.
type result struct {
	link     *link
	reply    *reply
	topology wire.Topology
	err      error
}

// call sends requests, after connecting if necessary. They must fit into the socket's buffer.
func (l *link) call(dial remote.Dialer, requests ...[]string) (replies []*reply, err error) {
	if l.conn == nil {
		if l.conn, err = remote.Open(l.ctx, dial, l.addr); err != nil {
			return nil, err
		}
		l.conn.Timeout = requestTimeout
	}
	for _, args := range requests {
		_ = l.conn.Send(args...) // Flush returns the first error
	}
	if err := l.conn.Flush(); err != nil {
		return nil, err
	}
	replies = make([]*reply, len(requests))
	for i := range replies {
		v, err := l.conn.Receive()
		if err == nil && v.IsError() {
			err = fmt.Errorf("%s: %w", requests[i][0], v.Err())
		}
		if err == nil {
			replies[i], err = parseReply(v)
		}
		if err != nil {
			return nil, err
		}
	}
	return replies, nil
}

// request returns the arguments of a request. selection comes from Selection.args.
func request(at *wire.FeedPosition, selection []string, options ...string) []string {
	position := "$"
	if at != nil {
		position = at.String()
	}
	return slices.Concat([]string{"CAIRN.CHANGES", position}, selection, options)
}

// send starts a request. Its result arrives on f.results.
func (f *follower) send(l *link, args []string) {
	l.busy, l.sentAt = true, time.Now()
	l.waiting.Store(true)
	f.requests.Go(func() {
		replies, err := l.call(f.endpoint.Dial, args)
		r := result{link: l, err: err}
		if l.waiting.Store(false); err == nil {
			r.reply = replies[0]
		}
		select {
		case f.results <- r:
		case <-l.ctx.Done():
		}
	})
}

// connect starts a link to a node that seems to be the primary of some slots.
func (f *follower) connect(ctx context.Context, addr string, listed *slotmap.Set) {
	l := &link{addr: addr, listed: listed}
	l.ctx, l.cancel = context.WithCancel(ctx)
	f.links[addr] = l
	f.send(l, request(nil, f.args, "COUNT", "0"))
}

// disconnect closes a link. The result of its last request is ignored.
func (f *follower) disconnect(l *link) {
	if l.cancel(); l.shard != nil && l.shard.link == l {
		l.shard.link = nil
	}
	if f.links[l.addr] == l {
		delete(f.links, l.addr)
	}
}

func (f *follower) isOpen(l *link) bool { return f.links[l.addr] == l }

// topology asks a node for the primaries.
func (f *follower) topology(ctx context.Context, addr string) (t wire.Topology, err error) {
	err = remote.With(ctx, f.endpoint.Dial, addr, func(conn *wire.Conn) (err error) {
		t, err = conn.Topology(addr)
		return err
	})
	return t, err
}

// discover asks the next known node for the primaries. Any of them may be down or out of date.
func (f *follower) discover(ctx context.Context) {
	addr := f.known[0]
	f.known = append(f.known[1:], addr)
	f.discoveredAt = time.Now()
	f.requests.Go(func() {
		limited, cancel := context.WithTimeout(ctx, topologyTimeout)
		defer cancel()
		t, err := f.topology(limited, addr)
		if err != nil {
			err = fmt.Errorf("%s: %w", addr, err)
		}
		select {
		case f.results <- result{topology: t, err: err}:
		case <-ctx.Done():
		}
	})
}

// connectAll connects to the primaries of the selected slots.
func (f *follower) connectAll(ctx context.Context, t *wire.Topology) {
	f.cluster = t.Cluster
	for _, s := range t.Shards {
		for _, addr := range append([]string{s.Primary}, s.Replicas...) {
			if !slices.Contains(f.known, addr) {
				f.known = append(f.known, addr)
			}
		}
		if wanted := f.wantedOf(&s); wanted.Len() > 0 && f.links[s.Primary] == nil {
			f.connect(ctx, s.Primary, wanted)
		}
	}
}

// wantedOf returns the selected slots of a shard.
func (f *follower) wantedOf(s *wire.Shard) *slotmap.Set {
	var slots slotmap.Set
	for _, r := range s.Ranges {
		slots.AddRange(slotmap.Range{First: uint16(r[0]), Last: uint16(r[1])})
	}
	return slotmap.Intersect(&slots, f.wanted)
}

// isPermanent reports whether no failover or restart will end an error.
func (f *follower) isPermanent(err error) bool {
	switch remote.Classify(err) {
	case remote.Final:
		return !wire.IsReply(err, "ERR max number of clients") && !wire.IsReply(err, "OOM")
	case remote.ReadOnly:
		return !f.cluster && !f.started
	}
	return false
}

// explain adds the remedy to a permanent error.
func explain(err error) error {
	switch {
	case wire.IsReply(err, "NOPERM"):
		return fmt.Errorf("%w; select the keys that the user may read with --match, --namespace or --db", err)
	case wire.IsReply(err, "ERR unknown command"), wire.IsReply(err, "ERR") && strings.Contains(err.Error(), "proxy"):
		return errors.Join(err, errors.New("the address must be that of a node of this Cairn release, and not of a proxy"))
	}
	return err
}
