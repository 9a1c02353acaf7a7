package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
)

// A write that the proxy has sent to a node may run at any later time, even if its client has
// disconnected. A late write is thus a violation only with proof that it had not been sent. The
// impatient clients obtain that proof with this pipeline:
//
//	XADD witness * ...   the entry's ID records when it ran, by the clock that all processes share
//	a barrier            the proxy completes it after the witness, and before it sends more
//	APPEND key old;
//
// After a timeout, a client closes its connection, reconnects, and appends "new;". If the witness
// ran after the close, the old write was still in the proxy at the close, and must never run.
// Unlike SET, APPEND preserves the evidence in whichever order the writes run.
const (
	impatientClients = 4
	// impatientTimeout is far below proxyRetryFor, so that clients abandon waiting requests.
	impatientTimeout = 200 * time.Millisecond
	// closeDetectionTime is how long the proxy may take to detect a closed connection.
	closeDetectionTime = 500 * time.Millisecond

	oldWrite, newWrite = "old;", "new;"
)

// abandonedWrite is a pipeline whose client has timed out.
type abandonedWrite struct {
	witness, key string
	closed       time.Time
	superseded   bool // the new write was acknowledged
}

// check verifies the key's value. witnessed is zero if the witness has not run.
func (w abandonedWrite) check(value string, witnessed time.Time) error {
	switch late := witnessed.Sub(w.closed); {
	case strings.Contains(value, oldWrite) && late > closeDetectionTime:
		return fmt.Errorf("the old write was sent at least %v after its client had disconnected", late)
	case strings.Count(value, oldWrite) > 1 || strings.Count(value, newWrite) > 1:
		return errors.New("a write ran twice")
	case w.superseded && !strings.Contains(value, newWrite):
		return errors.New("the new write was acknowledged and is lost")
	}
	return nil
}

// abandonedWrites collects the writes until the cluster is healthy again.
type abandonedWrites struct {
	checked, dropped int // used only by the campaign's goroutine

	mu      sync.Mutex
	pending []abandonedWrite
}

func (a *abandonedWrites) add(w abandonedWrite) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pending = append(a.pending, w)
}

func (a *abandonedWrites) take() (writes []abandonedWrite) {
	a.mu.Lock()
	defer a.mu.Unlock()
	writes, a.pending = a.pending, nil
	return writes
}

// impatientClient is a client of the proxy that times out during most faults.
type impatientClient struct {
	*campaign
	rng  *rand.Rand
	conn *wire.Conn
}

func (c *campaign) runImpatientClient(ctx context.Context, id int) {
	cl := &impatientClient{campaign: c, rng: c.random(uint64(950 + id))}
	defer cl.disconnect()
	for n := 0; wake.Sleep(ctx, 4*c.interval) == nil; n++ {
		cl.write(ctx, fmt.Sprintf(":impatient:%d:%d", id, n))
	}
}

func (c *impatientClient) write(ctx context.Context, suffix string) {
	tagged := c.store.KeysInUse()
	w := abandonedWrite{witness: choose(c.rng, tagged) + suffix + ":witness", key: choose(c.rng, tagged) + suffix}
	barrier := choose(c.rng, [][]string{{"DBSIZE"}, {"WAIT", "0", "1"}, {"BLPOP", w.witness + ":empty", "0.01"}})
	_, err := c.exchange(ctx, []string{"XADD", w.witness, "*", "ran", "1"}, barrier, []string{"APPEND", w.key, oldWrite})
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		_, _ = c.exchange(ctx, []string{"DEL", w.witness, w.key}) // leftover keys are harmless
		return
	}
	w.closed = time.Now()
	replies, err := c.exchange(ctx, []string{"APPEND", w.key, newWrite})
	w.superseded = err == nil && !replies[0].IsError()
	c.proxy.abandoned.add(w)
}

// exchange connects if necessary, and sends a pipeline. It disconnects after an error.
func (c *impatientClient) exchange(ctx context.Context, commands ...[]string) (replies []wire.Value, err error) {
	if c.conn == nil {
		if c.conn, err = c.proxy.dial(ctx); err != nil {
			return nil, err
		}
		c.conn.Timeout = impatientTimeout
	}
	if replies, err = lincheck.Exchange(c.conn, commands, false); err != nil {
		c.disconnect()
	}
	return replies, err
}

func (c *impatientClient) disconnect() {
	if c.conn != nil {
		_ = c.conn.Close()
		c.conn = nil
	}
}

// checkAbandoned verifies and deletes the keys of the abandoned writes. It bypasses the proxy.
func (c *campaign) checkAbandoned(ctx context.Context) {
	cl := lincheck.NewClient(c.router, c.seed)
	defer cl.Close()
	a := &c.proxy.abandoned
	for _, w := range a.take() {
		value, ok := c.proxy.read(ctx, cl, "GET", w.key)
		if !ok {
			return
		}
		entries, ok := c.proxy.read(ctx, cl, "XRANGE", w.witness, "-", "+")
		if !ok {
			return
		}
		if err := w.check(value.Text, firstEntryTime(entries)); err != nil {
			c.proxy.failf("%s, abandoned at %.3f s, is %q: %v", w.key, w.closed.Sub(c.began).Seconds(), value.Text, err)
			return
		}
		a.checked++
		if !strings.Contains(value.Text, oldWrite) {
			a.dropped++
		}
		cl.Do(ctx, []string{"DEL", w.key})
		cl.Do(ctx, []string{"DEL", w.witness})
	}
}

// firstEntryTime returns the time in the first ID of an XRANGE reply, or zero if it is empty.
func firstEntryTime(entries wire.Value) time.Time {
	if len(entries.Elems) == 0 {
		return time.Time{}
	}
	text, _, _ := strings.Cut(entries.Elems[0].Elems[0].Text, "-")
	ms, _ := strconv.ParseInt(text, 10, 64)
	return time.UnixMilli(ms)
}
