package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// A subscription is one request, whose response is a stream of batches in JSON Lines. It ends with
// that request or with the session. The console reads from the nodes at their rate, and drops the
// oldest messages if the page is slower.

const (
	maxSubscriptions = 32 // of all sessions
	maxChannels      = 16 // per subscription
	maxBatch         = 500
	batchInterval    = 200 * time.Millisecond
	// heartbeat is the idle time after which the connections to the node and the page are probed.
	heartbeat        = 5 * time.Second
	pageWriteTimeout = 30 * time.Second
)

var subscribeCommands = map[string]string{"channel": "SUBSCRIBE", "pattern": "PSUBSCRIBE", "shard": "SSUBSCRIBE"}

// batch holds the messages since the previous batch, oldest first.
type batch struct {
	Messages []message `json:"messages,omitempty"`
	Dropped  int       `json:"dropped,omitempty"`
	Error    string    `json:"error,omitempty"` // why the subscription has ended
}

// inbox collects the next batch.
type inbox struct {
	mu   sync.Mutex
	next batch
}

func (in *inbox) add(m message) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.next.Messages) == maxBatch {
		in.next.Messages = in.next.Messages[1:]
		in.next.Dropped++
	}
	in.next.Messages = append(in.next.Messages, m)
}

func (in *inbox) fail(err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.next.Error = cmp.Or(in.next.Error, err.Error())
}

func (in *inbox) take() (b batch) {
	in.mu.Lock()
	defer in.mu.Unlock()
	b, in.next = in.next, batch{}
	return b
}

// subscribe subscribes to channels, patterns or shard channels, and streams their messages.
func (c *Console) subscribe(s *session, r *http.Request) (any, error) {
	var req struct {
		Kind  string // see subscribeCommands
		Names string // separated and quoted like the arguments of a command
	}
	if err := read(r, &req); err != nil {
		return nil, err
	}
	requests, err := subscribeRequests(req.Kind, req.Names)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(r.Context(), func() { c.subscriptions.Add(-1) })
	if c.subscriptions.Add(1) > maxSubscriptions {
		return nil, httpError{http.StatusTooManyRequests, fmt.Sprintf("the console already has %d subscriptions, its limit", maxSubscriptions)}
	}
	conns := make([]*remote.Conn, len(requests))
	for i, request := range requests {
		if conns[i], err = c.openSubscriber(r.Context(), s, request); err != nil {
			return nil, err
		}
	}
	return streamedReply(func(w http.ResponseWriter) {
		var in inbox
		var readers sync.WaitGroup
		for _, conn := range conns {
			readers.Go(func() { in.fail(receiveMessages(conn.Conn, in.add)) })
		}
		c.sendBatches(r.Context(), s, w, &in)
		for _, conn := range conns {
			_ = conn.Close()
		}
		readers.Wait()
	}), nil
}

// subscribeRequests returns one command for each connection that a subscription needs.
func subscribeRequests(kind, text string) (requests [][]string, err error) {
	command := subscribeCommands[kind]
	words, ok := resp.SplitArgs([]byte(text))
	switch {
	case command == "":
		return nil, httpError{http.StatusBadRequest, "the kind must be channel, pattern or shard"}
	case !ok:
		return nil, httpError{http.StatusBadRequest, "unbalanced quotes"}
	case len(words) == 0 || len(words) > maxChannels:
		return nil, httpError{http.StatusBadRequest, fmt.Sprintf("enter 1 to %d names, separated by spaces", maxChannels)}
	}
	all := []string{command}
	for _, word := range words {
		if name := string(word); !slices.Contains(all[1:], name) {
			all, requests = append(all, name), append(requests, []string{command, name})
		}
	}
	if kind == "shard" { // the channels may be in different slots
		return requests, nil
	}
	return [][]string{all}, nil
}

// openSubscriber returns a subscribed connection, which is closed when ctx is done.
func (c *Console) openSubscriber(ctx context.Context, s *session, request []string) (conn *remote.Conn, err error) {
	addr := c.defaultNode(s)
	if request[0] == "SSUBSCRIBE" {
		addr = c.nodeOf(s, request[1])
	}
	dial := remote.Prepared(c.Access.Dial, func(conn *wire.Conn) error { return c.prepare(conn, s.account) })
	v, err := movedRouter.Do(ctx, addr, remote.Idempotent, func(to wire.Hop) (v wire.Value, err error) {
		if conn, err = remote.Open(ctx, dial, to.Addr); err != nil {
			return v, err
		}
		if v, err = conn.Do(request...); err != nil || v.IsError() {
			_ = conn.Close()
		}
		return v, err
	})
	if v.Code() == "NOPERM" { // the page does not retry after this status
		return nil, httpError{http.StatusForbidden, v.Text}
	}
	return conn, cmp.Or(err, v.Err())
}

// sendBatches writes to the page until the request, the session or the subscription ends.
func (c *Console) sendBatches(ctx context.Context, s *session, w http.ResponseWriter, in *inbox) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("X-Accel-Buffering", "no") // for a reverse proxy
	control, encoder := http.NewResponseController(w), json.NewEncoder(w)
	var sent time.Time
	for ctx.Err() == nil {
		var b batch
		if err := c.sessions.during(s, func() { b = in.take() }); err != nil {
			b.Error = "the session has ended"
		}
		if len(b.Messages) > 0 || b.Error != "" || time.Since(sent) > heartbeat {
			sent = time.Now()
			_ = control.SetWriteDeadline(sent.Add(pageWriteTimeout))
			if encoder.Encode(b) != nil || control.Flush() != nil || b.Error != "" {
				return
			}
		}
		wake.Sleep(ctx, batchInterval)
	}
}

// publish publishes a message, and returns the number of subscribers on the node that received it.
func (c *Console) publish(s *session, r *http.Request) (any, error) {
	var req struct {
		Channel string // see typedName
		Text    string
		Shard   bool
	}
	if err := read(r, &req); err != nil {
		return nil, err
	}
	channel, err := typedName(req.Channel)
	if err != nil {
		return nil, err
	}
	var v wire.Value
	if req.Shard {
		err = c.withKey(r.Context(), s, 0, []string{"SPUBLISH", channel, req.Text}, channel, func(_ *wire.Conn, count wire.Value) error {
			v = count
			return nil
		})
	} else {
		err = c.withConn(r.Context(), s.account, c.defaultNode(s), func(conn *wire.Conn) (err error) {
			v, err = do(conn, "PUBLISH", channel, req.Text)
			return err
		})
	}
	return map[string]int64{"receivers": v.Int()}, err
}
