package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
)

const (
	appenders         = 3
	appenderSlots     = 4
	maxPipeline       = 32
	pipelinesPerCheck = 100
	// An append writes its index in the key's history as a record of fixed size.
	recordFormat = "%05d;"
	recordSize   = 6
)

// appendOp is an APPEND that was sent once and never retried.
type appendOp struct {
	conn  int        // sequence number of the connection
	reply wire.Value // zero if the connection failed
}

func (o *appendOp) acknowledged() bool { return o.reply.Kind == ':' }

func (o *appendOp) rejected() bool {
	return o.reply.Temporary() || strings.Contains(o.reply.Text, "was not applied")
}

// checkAppends compares a key's value with its history. Order is required only within a connection,
// because a write from a failed connection may still be in flight.
func checkAppends(history []*appendOp, value string) error {
	ends := make(map[int]int64) // length of the value after each applied append
	last := make(map[int]int)   // by connection
	for record := range strings.FieldsFuncSeq(value, func(r rune) bool { return r == ';' }) {
		i, err := strconv.Atoi(record)
		switch {
		case err != nil || i < 0 || i >= len(history):
			return fmt.Errorf("%q was never appended", record)
		case ends[i] != 0:
			return fmt.Errorf("append %d ran twice", i)
		case history[i].rejected():
			return fmt.Errorf("append %d ran despite the reply %v", i, history[i].reply)
		case i < last[history[i].conn]:
			return fmt.Errorf("append %d ran after append %d", i, last[history[i].conn])
		}
		end := int64(len(ends)+1) * recordSize
		ends[i], last[history[i].conn] = end, i
	}
	for i, o := range history {
		switch {
		case !o.acknowledged():
		case ends[i] == 0:
			return fmt.Errorf("append %d was acknowledged and is lost", i)
		case ends[i] != o.reply.Int():
			return fmt.Errorf("append %d ends at %d, but its reply was %v", i, ends[i], o.reply)
		}
	}
	return nil
}

// appender sends pipelines through the proxy, to keys that no other client writes.
type appender struct {
	*campaign
	rng       *rand.Rand
	conn      *wire.Conn
	conns     int
	keys      []string
	histories map[string][]*appendOp
}

// runAppender appends until writing is done. It then checks its last writes, unless ctx is done.
func (c *campaign) runAppender(ctx, writing context.Context, id int) {
	a := &appender{campaign: c, rng: c.random(uint64(900 + id))}
	defer a.disconnect()
	for generation := 0; writing.Err() == nil; generation++ {
		a.chooseKeys(fmt.Sprintf(":appends:%d:%d:", id, generation))
		for i := 0; i < pipelinesPerCheck && wake.Sleep(writing, c.interval) == nil; i++ {
			a.sendPipeline(writing)
		}
		a.verify(ctx)
	}
}

// chooseKeys picks new keys in slots that the faults migrate. Each slot gets two, which may be on
// different nodes during a migration.
func (a *appender) chooseKeys(suffix string) {
	a.keys, a.histories = nil, make(map[string][]*appendOp)
	tagged := a.store.KeysInUse()
	for range appenderSlots {
		prefix := tagged[a.rng.IntN(len(tagged))] + suffix
		a.keys = append(a.keys, prefix+"a", prefix+"b")
	}
}

func (a *appender) disconnect() {
	if a.conn != nil {
		_ = a.conn.Close()
		a.conn = nil
	}
}

func (a *appender) sendPipeline(ctx context.Context) {
	if a.conn == nil {
		conn, err := a.proxy.dial(ctx)
		if err != nil {
			return
		}
		a.conn = conn
		a.conns++
	}
	ops := make([]*appendOp, 1+a.rng.IntN(maxPipeline))
	for i := range ops {
		key := a.keys[a.rng.IntN(len(a.keys))]
		a.conn.Send("APPEND", key, fmt.Sprintf(recordFormat, len(a.histories[key])))
		ops[i] = &appendOp{conn: a.conns}
		a.histories[key] = append(a.histories[key], ops[i])
	}
	_ = a.conn.Flush() // after a failure, Receive fails too
	for _, o := range ops {
		reply, err := a.conn.Receive()
		if err != nil {
			a.disconnect()
			return
		}
		o.reply = reply
	}
}

// verify checks and deletes the keys. It bypasses the proxy, and waits for any outage to end.
func (a *appender) verify(ctx context.Context) {
	cl := lincheck.NewClient(a.router, a.seed)
	defer cl.Close()
	for key, history := range a.histories {
		value, ok := a.proxy.read(ctx, cl, "GET", key)
		if !ok {
			return
		}
		if err := checkAppends(history, value.Text); err != nil {
			a.reportAppends(key, value.Text, err)
			return
		}
		for _, o := range history {
			switch {
			case o.acknowledged():
				a.proxy.acknowledged.Add(1)
			case o.rejected():
				a.proxy.rejected.Add(1)
			default:
				a.proxy.unknown.Add(1)
			}
		}
		cl.Do(ctx, []string{"DEL", key})
	}
}

// reportAppends saves a key's value and history, and records the violation.
func (a *appender) reportAppends(key, value string, cause error) {
	text := fmt.Appendln(nil, value)
	for i, o := range a.histories[key] {
		text = fmt.Appendf(text, "%d on connection %d: %q\n", i, o.conn, o.reply.Text)
	}
	path := filepath.Join(a.fleet.dir, "history-"+strings.ReplaceAll(key, ":", "-")+".txt")
	a.proxy.failf("%s: %v (see %s)", key, errors.Join(cause, os.WriteFile(path, text, 0o644)), path)
}
