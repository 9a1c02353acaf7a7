package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

type step = workload.Step

// maxBurst is the maximum number of commands in a pipeline.
const maxBurst = 16

// maxSkew is the time within which both servers must execute a pipeline. After a longer stall of
// the machine, relative expiry times may differ by more than the rules tolerate.
const maxSkew = 2 * time.Second

// maxSkippedPercent is the share of commands that may exceed maxSkew in a run that passes.
const maxSkippedPercent = 2

// checkSkipped returns an error if too few of the executed commands were compared. It always allows
// one pipeline, so that a short run survives a stall.
func checkSkipped(skipped, executed int) error {
	if skipped > max(maxBurst, executed*maxSkippedPercent/100) {
		return fmt.Errorf("%d of %d commands were not compared, because their pipelines took more than %v", skipped, executed, maxSkew)
	}
	return nil
}

// closed is the placeholder reply for a server that closed the connection.
var closed = wire.Value{Kind: '?', Text: "(connection closed)"}

// silent is the placeholder reply for a server that timed out.
var silent = wire.Value{Kind: '?', Text: "(no reply)"}

// server is one side of the comparison.
type server struct {
	node    *testnode.Node   // the proxy if there is one, or the first node of a cluster
	cluster *cluster         // nil unless clients are cluster-aware
	shards  []*testnode.Node // the nodes behind a proxy
	setup   proxySetup
	conns   [workload.Connections]conn
	// restrictions is set on an oracle that is compared with a proxy.
	restrictions *restrictions
}

// conn is a connection to a standalone server or to all nodes of a cluster.
type conn interface {
	Send(args ...string) error
	Flush() error
	Receive() (wire.Value, error)
	Do(args ...string) (wire.Value, error)
	Must(args ...string) (wire.Value, error)
	SetTimeout(time.Duration)
	Close() error
}

// single is a connection to a standalone server.
type single struct{ *wire.Conn }

func (s single) SetTimeout(d time.Duration) { s.Timeout = d }

func (s *server) dial(i int) error {
	if s.conns[i] != nil {
		s.conns[i].Close()
		s.conns[i] = nil
	}
	if s.cluster != nil {
		c, err := s.cluster.dial()
		if err == nil {
			s.conns[i] = c
		}
		return err
	}
	c, err := s.node.Dial()
	if err == nil {
		c.Timeout = 30 * time.Second
		s.conns[i] = single{c}
		if s.restrictions != nil {
			s.conns[i] = &restrictedConn{conn: single{c}, restrictions: s.restrictions}
		}
	}
	return err
}

func (s *server) dialAll() error {
	for i := range s.conns {
		if err := s.dial(i); err != nil {
			return err
		}
	}
	return nil
}

// difference is a step that the servers answered differently.
type difference struct {
	index        int // step index; len(steps) for the final state check
	step         step
	redis, cairn string
}

func (d *difference) String() string {
	redis, cairn := excerpts(d.redis, d.cairn)
	return fmt.Sprintf("%v\n  redis: %s\n  cairn: %s", d.step, redis, cairn)
}

// kind returns a key that is equal for differences that probably have the same cause.
func (d *difference) kind() string {
	name := ""
	if len(d.step.Args) > 0 && d.step.Kind == workload.Command {
		name = strings.ToLower(d.step.Args[0])
	}
	return fmt.Sprintf("%d %s %.12s %.12s", d.step.Kind, name, d.redis, d.cairn)
}

// comparison runs steps on both servers.
type comparison struct {
	redis, cairn *server
	oracle       oracle.Oracle // the product that the redis side runs
	sessions     [workload.Connections]session
	commands     int  // executed so far
	skipped      int  // executed, but not compared because they exceeded maxSkew
	small        bool // use low packing limits
	// restarted is set if the servers have restarted in this case, or if values migrate between the
	// nodes of a cluster.
	restarted bool
	// nacked is set if XNACK has released an entry in this case.
	nacked bool
	// fewInts is set if set-max-intset-entries has been low in this case, and storedSet if a union
	// or difference of sets has been stored since then.
	fewInts, storedSet bool
	// diverged is set when an intended difference or a stall has left the servers with different
	// data. Both are then emptied, resets is incremented, and the case continues.
	diverged    bool
	resets      int
	replyStats  replyStats             // nil unless requested
	recent      []differences.Exchange // the commands whose notifications are compared next
	subscribers *subscribers           // nil unless notifications are compared
	auditor     *auditor               // nil unless cases end with an audit
	// own compares Cairn with a second Cairn that never crashes, for the types that the oracle
	// lacks. It is nil unless there are boundary cases.
	own           *comparison
	cairnIsOracle bool // set in own
}

// prepare empties both servers and opens new connections.
func (c *comparison) prepare() error {
	c.restarted, c.diverged, c.nacked = c.cairn.cluster != nil, false, false
	c.fewInts, c.storedSet = c.small, false
	clear(c.sessions[:])
	if c.restarted {
		c.cairn.cluster.hold()
		defer c.cairn.cluster.release()
	}
	for _, s := range []*server{c.redis, c.cairn} {
		if err := s.dialAll(); err != nil {
			return err
		}
		for _, args := range [][]string{{"FLUSHALL"}, {"SCRIPT", "FLUSH"}} {
			if _, err := s.conns[0].Must(args...); err != nil {
				return err
			}
		}
		// hz determines how often Redis checks for timeouts.
		settings := slices.Concat([]string{"CONFIG", "SET", "hz", "100"}, workload.StartSizes)
		for _, args := range [][]string{{"FUNCTION", "FLUSH"}, {"CONFIG", "RESETSTAT"}, settings, c.packing()} {
			if err := s.administer(args...); err != nil {
				return err
			}
		}
		// Not every server has these directives.
		for pair := range slices.Chunk(c.setPacking(), 2) {
			_ = s.administer("CONFIG", "SET", pair[0], pair[1])
		}
	}
	return c.subscribe()
}

// packing returns the command that sets a case's initial packing limits.
func (c *comparison) packing() []string {
	if c.small {
		return []string{"CONFIG", "SET", "hash-max-listpack-entries", "3", "hash-max-listpack-value", "8",
			"zset-max-listpack-entries", "3", "zset-max-listpack-value", "2", "set-max-intset-entries", "3", "list-max-listpack-size", "3"}
	}
	return defaultPacking
}

func (c *comparison) setPacking() []string {
	if c.small {
		return []string{"set-max-listpack-entries", "4", "set-max-listpack-value", "8", "packed-max-bytes", "64"}
	}
	return []string{"set-max-listpack-entries", "128", "set-max-listpack-value", "64", "packed-max-bytes", "2048"}
}

// defaultPacking restores the limits that cases change.
var defaultPacking = []string{"CONFIG", "SET", "hash-max-listpack-entries", "512", "hash-max-listpack-value", "64",
	"zset-max-listpack-entries", "128", "zset-max-listpack-value", "64", "set-max-intset-entries", "512", "list-max-listpack-size", "-2"}

// runCase prepares, runs the steps and compares the state at the end.
func (c *comparison) runCase(steps []step) (*difference, error) {
	if err := c.prepare(); err != nil {
		return nil, err
	}
	if d, err := c.run(steps, 0); d != nil || err != nil {
		return d, err
	}
	return c.endCase(len(steps))
}

// endCase compares the data that a case has left. index is that of the returned difference.
func (c *comparison) endCase(index int) (*difference, error) {
	d, err := c.compareState(index)
	if d != nil || err != nil || c.auditor == nil {
		return d, err
	}
	return c.auditor.audit(index)
}

// run executes the steps. base is the index of the first step in reports.
func (c *comparison) run(steps []step, base int) (*difference, error) {
	for i := 0; i < len(steps); {
		n := burstLength(steps[i:])
		c.recent = c.recent[:0]
		d, err := c.runOne(steps[i : i+n])
		switch {
		case d != nil || err != nil:
		case c.diverged:
			c.resets++
			err = c.prepare()
		default:
			d, err = c.sameEvents(steps[i : i+n])
		}
		if err != nil {
			return nil, fmt.Errorf("%v: %w", steps[i], err)
		}
		if d != nil {
			d.index += base + i
			return d, nil
		}
		i += n
		c.commands += n
	}
	return nil, nil
}

// pipelined reports whether a step may share a pipeline. PFSELFTEST takes over a second in Redis,
// so its whole pipeline could exceed maxSkew.
func pipelined(s step) bool {
	return s.Kind == workload.Command && !differences.Is(s.Args, "pfselftest")
}

// burstLength returns the number of leading steps that can be pipelined.
func burstLength(steps []step) int {
	n := 1
	for n < len(steps) && n < maxBurst && pipelined(steps[n]) && pipelined(steps[0]) && steps[n].Conn == steps[0].Conn {
		n++
	}
	return n
}

func (c *comparison) runOne(steps []step) (*difference, error) {
	s := steps[0]
	switch s.Kind {
	case workload.Raw:
		return c.runRaw(s)
	case workload.Silent:
		return c.runSilent(s)
	case workload.Cross:
		return c.runCross(s)
	case workload.Scan:
		return c.runScan(s)
	case workload.Block:
		return c.runBlock(s)
	case workload.Restart:
		return nil, c.restart(s.Args[0] == "KILL")
	}
	return c.runBurst(steps)
}

// runBurst sends commands on one connection to both servers and compares the replies.
func (c *comparison) runBurst(steps []step) (*difference, error) {
	conn, start := steps[0].Conn, time.Now()
	redis, err := c.redis.exchange(conn, steps)
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	cairn, err := c.cairn.exchange(conn, steps)
	if err != nil {
		return nil, fmt.Errorf("cairn: %w", err)
	}
	if time.Since(start) > maxSkew && !slices.ContainsFunc(cairn, silent.Equal) {
		c.diverged = true
		c.skipped += len(steps)
		return nil, nil
	}
	for i, s := range steps {
		if !c.sameAnswer(conn, s.Args, redis[i], cairn[i]) {
			return &difference{i, s, redis[i].String(), cairn[i].String()}, nil
		}
		if c.diverged {
			return nil, nil
		}
	}
	if last := len(steps) - 1; redis[last].Equal(closed) || differences.Is(steps[last].Args, "quit") {
		return nil, errors.Join(c.redis.dial(conn), c.cairn.dial(conn))
	}
	return nil, nil
}

// exchange returns one reply per step. If the server closes the connection, the remaining steps get
// the placeholder reply closed.
func (s *server) exchange(conn int, steps []step) ([]wire.Value, error) {
	c := s.conns[conn]
	// The server may close the connection during the write. The reads below detect that.
	for _, st := range steps {
		_ = c.Send(st.Args...)
	}
	_ = c.Flush()
	replies := make([]wire.Value, len(steps))
	for i := range steps {
		v, err := c.Receive()
		switch {
		case isTimeout(err):
			v = silent
			c.SetTimeout(time.Millisecond) // the remaining replies will not arrive either
		case isClosed(err):
			v = closed
		case err != nil:
			return nil, fmt.Errorf("%v: %w", steps[i], err)
		}
		replies[i] = v
	}
	return replies, nil
}

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.As(err, &timeout) && timeout.Timeout()
}

func isClosed(err error) bool {
	var op *net.OpError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &op)
}

// runRaw sends bytes on new connections and compares everything received. It half-closes a
// connection unless the bytes end with QUIT, because a half-close cancels a throttled login.
func (c *comparison) runRaw(s step) (*difference, error) {
	redis, err := rawExchange(c.redis.node, s.Args[0])
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	cairn, err := rawExchange(c.cairn.node, s.Args[0])
	if err != nil {
		return nil, fmt.Errorf("cairn: %w", err)
	}
	if redis != cairn && !c.intended([]string{differences.RawRequest, s.Args[0]}, wire.Value{Text: redis}, wire.Value{Text: cairn}) {
		return &difference{0, s, strconv.Quote(redis), strconv.Quote(cairn)}, nil
	}
	return nil, nil
}

func rawExchange(n *testnode.Node, request string) (string, error) {
	c, err := n.Dial()
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.SendRaw(request); err != nil {
		return "", err
	}
	if err := c.Flush(); err != nil {
		return "", err
	}
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && !strings.HasSuffix(request, "\nQUIT\r\n") {
		// An error means that the server closed first. Its output can still be read.
		_ = half.CloseWrite()
	}
	if err := c.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return "", err
	}
	reply, err := io.ReadAll(c.Conn)
	if isClosed(err) && !isTimeout(err) {
		err = nil
	}
	return string(reply), err
}

// runSilent sends a burst that should produce one reply, followed by an ECHO that exposes any extra
// replies.
func (c *comparison) runSilent(s step) (*difference, error) {
	var burst []step
	for line := range strings.SplitSeq(s.Args[0], ";") {
		burst = append(burst, step{Args: strings.Split(line, " ")})
	}
	var got [2]string
	for i, side := range []*server{c.redis, c.cairn} {
		conn := side.conns[s.Conn]
		for _, b := range burst {
			if err := conn.Send(b.Args...); err != nil {
				return nil, err
			}
		}
		replies, err := side.exchange(s.Conn, []step{{Args: []string{"ECHO", "end"}}})
		for err == nil && replies[0].Text != "end" && !replies[0].Equal(closed) {
			got[i] += replies[0].String() + " "
			replies[0], err = conn.Receive()
		}
		if err != nil {
			return nil, err
		}
	}
	if got[0] != got[1] {
		return &difference{0, s, got[0], got[1]}, nil
	}
	return nil, nil
}

// runCross copies a value from each server to the other. RESTORE must accept the other server's
// DUMP payload.
func (c *comparison) runCross(s step) (*difference, error) {
	dump := step{Conn: s.Conn, Args: []string{"DUMP", s.Args[0]}}
	redis, err := c.redis.exchange(s.Conn, []step{dump})
	if err != nil {
		return nil, err
	}
	cairn, err := c.cairn.exchange(s.Conn, []step{dump})
	if err != nil {
		return nil, err
	}
	if redis[0].Null != cairn[0].Null || redis[0].Kind != cairn[0].Kind {
		return &difference{0, s, redis[0].String(), cairn[0].String()}, nil
	}
	if redis[0].Null || redis[0].Kind != '$' || rdb.CairnOnly([]byte(cairn[0].Text)) { // see the difference "DUMP"
		return nil, nil
	}
	a, err := c.redis.exchange(s.Conn, c.restoreSteps(s, cairn[0].Text))
	if err != nil {
		return nil, err
	}
	b, err := c.cairn.exchange(s.Conn, c.restoreSteps(s, redis[0].Text))
	if err != nil {
		return nil, err
	}
	for i := range a {
		args := c.restoreSteps(s, "")[i].Args
		if c.nacked && args[0] == "XINFO" { // the intended difference "XNACK in RDB files"
			a[i], b[i] = without([]string{"consumers"}, a[i]), without([]string{"consumers"}, b[i])
		}
		if !c.diverged && !c.agree(args, a[i], b[i]) && !a[i].Sorted().Equal(b[i].Sorted()) {
			return &difference{0, s, a[i].String(), b[i].String()}, nil
		}
	}
	return nil, nil
}

// restoreSteps returns steps that restore a payload and read it as each type. Values other than
// strings are then deleted, because each server chooses its own encoding for restored values.
func (c *comparison) restoreSteps(s step, payload string) (steps []step) {
	k := s.Args[1]
	add := func(args ...string) { steps = append(steps, step{Conn: s.Conn, Args: args}) }
	add("RESTORE", k, "0", payload, "REPLACE")
	add("TYPE", k)
	add("GET", k)
	if workload.Untagged(k) != workload.CrossKey {
		return steps
	}
	add("LRANGE", k, "0", "-1")
	add("SMEMBERS", k)
	add("ZRANGE", k, "0", "-1", "WITHSCORES")
	add("HGETALL", k)
	add("XRANGE", k, "-", "+")
	add("XLEN", k)
	add("XINFO", "GROUPS", k)
	steps = append(steps, c.arraySteps(s.Conn, k)...)
	add("DEL", k)
	return steps
}

// runScan iterates over all keys on both sides and compares them as sets.
func (c *comparison) runScan(s step) (*difference, error) {
	redis, err := c.redis.scan(s)
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	cairn, err := c.cairn.scan(s)
	if err != nil {
		return nil, fmt.Errorf("cairn: %w", err)
	}
	if !slices.Equal(redis, cairn) {
		return &difference{0, s, fmt.Sprintf("%q", redis), fmt.Sprintf("%q", cairn)}, nil
	}
	return nil, nil
}

// scan returns the sorted, distinct keys of a complete iteration, or else the error reply.
func (s *server) scan(st step) ([]string, error) {
	var keys []string
	cursor := "0"
	for range 100_000 {
		replies, err := s.exchange(st.Conn, []step{{Args: append([]string{"SCAN", cursor}, st.Args...)}})
		if err != nil {
			return nil, err
		}
		v := replies[0]
		if v.IsError() {
			return []string{v.String()}, nil
		}
		if len(v.Elems) != 2 {
			return nil, fmt.Errorf("SCAN replied %s", v)
		}
		keys = append(keys, v.Elems[1].Strings()...)
		if cursor = v.Elems[0].Text; cursor == "0" {
			slices.Sort(keys)
			return slices.Compact(keys), nil
		}
	}
	return nil, errors.New("SCAN did not terminate")
}

// restart restarts both servers with their data, or just a proxy or one node of a cluster. Redis is
// never killed, because it holds acknowledged writes in memory for up to two seconds while a sync
// is in progress.
func (c *comparison) restart(kill bool) error {
	clear(c.sessions[:])
	if c.cairn.proxied() {
		if err := errors.Join(c.cairn.node.Restart(kill), c.redis.dialAll(), c.cairn.dialAll()); err != nil {
			return err
		}
		// The proxy has lost its scripts, like a restarted Redis, but the other servers have not.
		_, err1 := c.redis.conns[0].Must("SCRIPT", "FLUSH")
		_, err2 := c.cairn.conns[0].Must("SCRIPT", "FLUSH")
		return errors.Join(err1, err2, c.subscribe())
	}
	c.restarted = true
	if c.cairn.cluster != nil {
		return errors.Join(c.cairn.cluster.restart(kill), c.redis.dialAll(), c.cairn.dialAll())
	}
	for _, s := range []*server{c.redis, c.cairn} {
		if err := s.rewriteAOF(); err != nil {
			return err
		}
		if err := s.node.Restart(kill && s == c.cairn); err != nil {
			return err
		}
		if err := s.dialAll(); err != nil {
			return err
		}
	}
	return c.subscribe()
}

// rewriteAOF makes an oracle restart from a snapshot. Replaying commands would lose state that
// Cairn keeps: consumers without entries, the delivery counts and times of history reads, and
// updates of vectors. Cairn is left alone, so that it has to recover from its log.
func (s *server) rewriteAOF() error {
	info, err := s.node.Info("server")
	if _, isCairn := info["cairn_version"]; err != nil || isCairn {
		return err
	}
	// Use a new connection, because the case's connections may be inside a transaction.
	if err := s.dial(0); err != nil {
		return err
	}
	if _, err := s.conns[0].Must("BGREWRITEAOF"); err != nil {
		return err
	}
	return poll.Retry(context.Background(), retryTimeout, func() error {
		info, err := s.node.Info("persistence")
		if err == nil && (info["aof_rewrite_in_progress"] != "0" || info["aof_rewrite_scheduled"] != "0" || info["aof_last_bgrewrite_status"] != "ok") {
			err = fmt.Errorf("the AOF rewrite has not succeeded: %v", info)
		}
		return err
	})
}
