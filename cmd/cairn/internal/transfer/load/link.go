package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// link is a replica without a database. It receives a snapshot and then the command stream, and
// resumes after a broken connection, also from a replica that has been promoted.
type link struct {
	source  wire.Endpoint
	log     func(format string, args ...any)
	broken  int     // consecutive incomplete snapshots
	copies  int     // the number of snapshots so far
	dialect Dialect // of the node that was last connected

	head         atomic.Int64 // the source's offset, as last seen
	online       atomic.Bool
	ackRequested atomic.Bool   // the source waits for an acknowledgement
	ackNow       chan struct{} // triggers an acknowledgement

	mu       sync.Mutex
	conn     *wire.Conn
	addr     string      // address of the latest connection
	received position    // without an ID until a snapshot has arrived completely
	copy     *sourceCopy // the latest copy
	peers    []string    // candidate addresses of the primary, likeliest first
	replica  bool        // the user named a replica as the source
}

// maxPeers bounds the number of addresses that a link tries to find the primary.
const maxPeers = 16

// sourceCopy is an RDB file, its end mark if it has one, and the commands after it.
type sourceCopy struct {
	*spool
	id   string // the replication ID of the file
	from int64  // replication offset at which the commands start
	// number counts the copies of a link.
	number int
	mark   []byte
	size   int64 // size of the file, or 0 if it has an end mark

	// applied is the offset up to which the target has executed the commands, or -1 until it has
	// all keys of the file.
	applied atomic.Int64
}

var errSnapshots = fmt.Errorf("the transfer of the snapshot has failed %d times in a row (the source's log may have the cause)", maxAttempts)

// errNewCopy ends a sourceCopy that a full sync replaces.
var errNewCopy = errors.New("the source is sending a new snapshot")

func newLink(source wire.Endpoint, addr string, log func(string, ...any)) *link {
	return &link{source: source, log: log, ackNow: make(chan struct{}, 1), addr: addr, peers: []string{addr}}
}

// linkState is a consistent view of a link.
type linkState struct {
	addr     string
	received position
	copy     *sourceCopy
	applied  int64 // as in sourceCopy
}

func (l *link) state() linkState {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := linkState{addr: l.addr, received: l.received, copy: l.copy, applied: -1}
	if l.copy != nil && l.received.id != "" {
		s.applied = l.copy.applied.Load()
	}
	return s
}

// lag returns how many bytes of the source's stream the target has not executed yet.
func (l *link) lag() int64 {
	s := l.state()
	return max(0, max(l.head.Load(), s.received.offset)-s.applied)
}

// run starts with a full sync, and sends each new copy to copies. It returns when ctx ends or an
// error is fatal.
func (l *link) run(ctx context.Context, copies chan<- *sourceCopy) error {
	defer close(copies)
	defer l.replaceCopy(nil)
	reported := ""
	for backoff := 100 * time.Millisecond; ; backoff = min(2*backoff, 2*time.Second) {
		start := time.Now()
		err := l.session(ctx, copies)
		if l.online.Swap(false) && time.Since(start) > time.Second {
			backoff, reported = 100*time.Millisecond, ""
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case isFatal(err):
			return err
		case err.Error() != reported:
			reported = err.Error()
			l.log("no link to the source: %v; retrying", err)
		}
		if wake.Sleep(ctx, backoff) != nil {
			return nil
		}
	}
}

// replaceCopy discards the current copy.
func (l *link) replaceCopy(next *sourceCopy) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.copy != nil {
		l.copy.end(errNewCopy)
	}
	l.copy, l.received = next, position{}
}

// redirect moves the link to the node that the source cluster reports as the primary.
func (l *link) redirect(addr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replica = false
	l.peers = slices.Insert(slices.DeleteFunc(l.peers, func(peer string) bool { return peer == addr }), 0, addr)
	if l.conn != nil && l.addr != addr {
		_ = l.conn.Close()
	}
}

// session runs one connection.
func (l *link) session(ctx context.Context, copies chan<- *sourceCopy) error {
	c, addr, err := l.connect(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	c.CloseOnDone(ctx)
	l.mu.Lock()
	moved := l.addr != addr
	l.conn, l.addr = c, addr
	l.mu.Unlock()
	if moved {
		l.log("the source has failed over; following %s", addr)
	}
	if err := l.subscribe(ctx, c, copies); err != nil {
		return err
	}
	to := l.state().copy
	others.Go(func() { l.acknowledge(ctx, c, to) })
	others.Go(func() { l.watch(ctx, addr) })
	l.online.Store(true)
	buf := make([]byte, 64<<10)
	for {
		if err := c.SetReadDeadline(time.Now().Add(linkTimeout)); err != nil {
			return err
		}
		n, err := c.Reader().Read(buf)
		if _, err := to.Write(buf[:n]); err != nil {
			return err
		}
		l.mu.Lock()
		l.received.offset += int64(n)
		l.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

// connect finds the primary among the known nodes.
func (l *link) connect(ctx context.Context) (*wire.Conn, string, error) {
	l.mu.Lock()
	addrs, first, replica := slices.Clone(l.peers), l.conn == nil, l.replica
	l.mu.Unlock()
	var failed error
	for i := 0; i < len(addrs) && i < maxPeers; i++ {
		c, err := l.source.Dial(ctx, addrs[i])
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		stop := c.CloseOnDone(ctx)
		info, _ := c.Info("replication") // it may be denied
		stop()
		if replica || info["role"] != "slave" {
			return c, addrs[i], nil
		}
		if first && i == 0 { // the user chose it, perhaps to offload the primary
			l.mu.Lock()
			l.replica = true
			l.mu.Unlock()
			return c, addrs[i], nil
		}
		_ = c.Close()
		failed = errors.Join(failed, fmt.Errorf("%s is a replica", addrs[i]))
		if addr := net.JoinHostPort(info["master_host"], info["master_port"]); !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return nil, "", failed
}

// handshake lists the commands that precede PSYNC. Without REPLCONF version, Valkey writes an RDB
// file for Redis 7.2, and fails at the first hash with field expiry.
var handshake = [][]string{
	{"PING"},
	{"REPLCONF", "listening-port", "0"},
	{"REPLCONF", "capa", "eof", "capa", "psync2"},
	{"REPLCONF", "version", "10.0.0"},
}

func sendHandshake(c *wire.Conn) error {
	for _, args := range handshake {
		if _, err := c.Do(args...); err != nil { // error replies do not matter
			return err
		}
	}
	return nil
}

// subscribe resumes the stream after the last byte received, or receives a new snapshot.
func (l *link) subscribe(ctx context.Context, c *wire.Conn, copies chan<- *sourceCopy) error {
	if err := sendHandshake(c); err != nil {
		return err
	}
	from, received := position{"?", -1}, l.state().received
	// The stream is replayed in the dialect of its snapshot, so an upgrade needs a new one.
	info, _ := c.Info("server") // it may be denied
	dialect := cmp.Or(Dialect(info["redis_version"]), l.dialect)
	if l.dialect != "" && dialect.deletesEmptyDocuments() != l.dialect.deletesEmptyDocuments() {
		received = position{}
	}
	if received.id != "" {
		from = position{received.id, received.offset + 1}
	}
	reply, err := psync(c, from)
	if err != nil {
		return err
	}
	if id, ok := strings.CutPrefix(reply, "+CONTINUE"); ok && received.id != "" {
		received.id = cmp.Or(strings.TrimSpace(id), received.id)
	} else if received, err = parseFullResync(reply); err != nil {
		return err
	} else if err := l.receiveCopy(ctx, c, received, copies); err != nil {
		if l.broken++; l.broken >= maxAttempts {
			err = fmt.Errorf("%w: %w", errSnapshots, err)
		}
		return err
	}
	l.broken, l.dialect = 0, dialect
	l.head.Store(received.offset)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.received = received
	return nil
}

func (l *link) receiveCopy(ctx context.Context, c *wire.Conn, at position, copies chan<- *sourceCopy) error {
	l.copies++
	next := &sourceCopy{spool: newSpool(), id: at.id, from: at.offset, number: l.copies}
	next.applied.Store(-1)
	l.replaceCopy(next)
	if err := readFileHeader(c, next); err != nil {
		return err
	}
	select {
	case copies <- next:
	case <-ctx.Done():
		return ctx.Err()
	}
	err := receiveFile(c, next)
	if err != nil {
		l.replaceCopy(nil)
	}
	return err
}

// acknowledge reports the target's offset to the source, once a second and on request. It starts
// faster: after a diskless sync, the source sends no commands until it gets an acknowledgement, and
// it ignores one that arrives before its snapshot process has exited.
func (l *link) acknowledge(ctx context.Context, c *wire.Conn, of *sourceCopy) {
	for interval := 20 * time.Millisecond; ; interval = min(2*interval, time.Second) {
		if send(c, "REPLCONF", "ACK", strconv.FormatInt(max(of.applied.Load(), 0), 10)) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
		case <-l.ackNow:
		}
	}
}

// reached records that the target has executed a copy up to an offset.
func (l *link) reached(c *sourceCopy, offset int64) {
	c.applied.Store(offset)
	if l.ackRequested.Swap(false) {
		wake.Notify(l.ackNow)
	}
}

// watch polls the node for its offset and its peers. If INFO is denied, the lag covers only what
// has been received.
func (l *link) watch(ctx context.Context, addr string) {
	const interval = 500 * time.Millisecond
	for {
		err := withConn(ctx, l.source, addr, func(c *wire.Conn) error {
			for {
				info, err := c.Info("replication")
				if err != nil {
					return err
				}
				if offset, err := strconv.ParseInt(info["master_repl_offset"], 10, 64); err == nil {
					l.head.Store(offset)
				}
				l.updatePeers(addr, info)
				if wake.Sleep(ctx, interval) != nil {
					return nil
				}
			}
		})
		if wire.IsReply(err, "NOPERM") || wire.IsReply(err, "ERR") || wake.Sleep(ctx, interval) != nil {
			return
		}
	}
}

// updatePeers records the address of the primary, and of the replicas that may be promoted.
func (l *link) updatePeers(addr string, info map[string]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	peers := []string{addr}
	if info["role"] == "slave" && !l.replica {
		peers = []string{net.JoinHostPort(info["master_host"], info["master_port"]), addr}
	}
	for i := 0; ; i++ {
		line, ok := info["slave"+strconv.Itoa(i)]
		if !ok {
			break
		}
		fields := map[string]string{}
		for pair := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(pair, "=")
			fields[name] = value
		}
		if fields["port"] != "0" {
			peers = append(peers, net.JoinHostPort(fields["ip"], fields["port"]))
		}
	}
	for _, old := range l.peers { // peers that are absent now may return
		if !slices.Contains(peers, old) && len(peers) < maxPeers {
			peers = append(peers, old)
		}
	}
	l.peers = peers
}
