package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
)

// writer continuously writes batches of unique keys to one slot and records which writes were
// acknowledged. If a node fails, it tries the other members of the slot's shard in turn.
type writer struct {
	tag      string
	members  []string
	batch    int
	interval time.Duration // pause between batches

	mu          sync.Mutex
	acked       []int // sequence numbers of acknowledged writes
	batches     []ackedBatch
	errorCounts map[string]int
}

// ackedBatch is a batch with at least one acknowledged write.
type ackedBatch struct {
	at time.Time
	by string
}

// replyTimeout is how long a writer waits for a reply before it tries another member.
const replyTimeout = 200 * time.Millisecond

func newWriter(tag string, members []string, batch int, interval time.Duration) *writer {
	return &writer{tag: tag, members: members, batch: batch, interval: interval, errorCounts: make(map[string]int)}
}

func (w *writer) key(i int) string { return fmt.Sprintf("{%s}%d", w.tag, i) }

func (w *writer) run(ctx context.Context) {
	at := w.members[0]
	conns := make(map[string]*wire.Conn)
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	for next := 0; ctx.Err() == nil; next += w.batch {
		unsent := make([]int, w.batch)
		for i := range unsent {
			unsent[i] = next + i
		}
		for ctx.Err() == nil && len(unsent) > 0 {
			unsent, at = w.send(conns, at, unsent)
		}
		_ = wake.Sleep(ctx, w.interval)
	}
}

// send sends a batch to one node. It returns the writes to retry and the node to send them to.
func (w *writer) send(conns map[string]*wire.Conn, at string, unsent []int) (left []int, next string) {
	var err error
	conn := conns[at]
	if conn == nil {
		ctx, cancel := context.WithTimeout(context.Background(), replyTimeout)
		defer cancel()
		if conn, err = wire.DialContext(ctx, at); err != nil {
			time.Sleep(time.Millisecond)
			return unsent, w.other(at)
		}
		conn.Timeout = replyTimeout
		conns[at] = conn
	}
	commands := make([][]string, len(unsent))
	for i, n := range unsent {
		commands[i] = []string{"SET", w.key(n), w.key(n)}
	}
	replies, err := lincheck.Exchange(conn, commands, false)
	if err != nil { // resend all, although some may have been acknowledged
		_ = conn.Close()
		delete(conns, at)
		return unsent, w.other(at)
	}
	return w.handleReplies(at, unsent, replies)
}

func (w *writer) handleReplies(at string, unsent []int, replies []wire.Value) (left []int, next string) {
	next = at
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, v := range replies {
		kind, rest, _ := strings.Cut(v.Text, " ")
		switch {
		case !v.IsError():
			w.acked = append(w.acked, unsent[i])
			continue
		case kind == "MOVED":
			if _, address, _ := strings.Cut(rest, " "); next == at {
				next = address
			}
		default:
			w.errorCounts[kind]++
			next = w.other(at)
		}
		left = append(left, unsent[i])
	}
	if len(left) < len(unsent) {
		w.batches = append(w.batches, ackedBatch{time.Now(), at})
	}
	return left, next
}

func (w *writer) other(than string) string {
	return w.members[(slices.Index(w.members, than)+1)%len(w.members)]
}

// since returns the time from moment to the first write acknowledged by any node except the node
// given in the parameter not. It returns 0 if there is no such write yet.
func (w *writer) since(moment time.Time, not string) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.batches {
		if b.at.After(moment) && b.by != not {
			return b.at.Sub(moment)
		}
	}
	return 0
}

// longest returns the longest interval between two acknowledged batches that ended after moment.
func (w *writer) longest(moment time.Time) (worst time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := 1; i < len(w.batches); i++ {
		if w.batches[i].at.After(moment) {
			worst = max(worst, w.batches[i].at.Sub(w.batches[i-1].at))
		}
	}
	return worst
}

// lost counts the acknowledged writes that are missing. The writer must have stopped and the
// cluster must be healthy.
func (w *writer) lost(address string) (int, error) {
	lost := 0
	for some := range slices.Chunk(w.acked, 1000) {
		command := []string{"MGET"}
		for _, n := range some {
			command = append(command, w.key(n))
		}
		v, err := lincheck.Cluster{Dial: wire.DialContext}.QueryWithin(address, 10*time.Second, command...)
		if err != nil {
			return lost, err
		}
		for _, e := range v.Elems {
			if e.Null {
				lost++
			}
		}
	}
	return lost, nil
}
