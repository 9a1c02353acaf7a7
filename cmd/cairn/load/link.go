package load

import (
	"bytes"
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
)

// link is a replica of a Redis without a database of its own: it receives a copy of all keys and
// then the stream of commands, and goes on where a broken connection has ended, also at another
// node that has taken the primary's place.
type link struct {
	src    *Source
	say    func(format string, args ...any)
	copies chan *sourceCopy // each is whole and makes the one before it void

	id   string // replication ID
	at   int64  // offset behind what was received
	copy *sourceCopy

	applied atomic.Int64 // offset behind what the target has
	head    atomic.Int64 // the source's own
	online  atomic.Bool
	asked   atomic.Bool   // the source waits for an acknowledgement
	nudge   chan struct{} // to send one now

	mu      sync.Mutex
	conn    *sourceConn
	anew    bool     // the next connection asks for a new copy
	peers   []string // where the primary may be: the likeliest first
	replica bool     // the source was chosen as a replica
}

// sourceCopy is an RDB file, its mark if it has one, and the commands behind it.
type sourceCopy struct {
	*spool
	from int64 // offset of the commands
	mark []byte
	size int64 // of the file, 0 when not known
}

// linkTimeout is after how long a silent source counts as gone: it says something every 10 s.
const linkTimeout = 60 * time.Second

var (
	errAnew     = errors.New("the source sends a new copy")
	errNoStream = errors.New("the source does not let replicas follow it: copy its keys with --scan, without what changes meanwhile")
)

func newLink(src *Source, addr string, say func(string, ...any)) *link {
	return &link{src: src, say: say, copies: make(chan *sourceCopy), nudge: make(chan struct{}, 1), peers: []string{addr}}
}

// run receives until ctx ends, the source refuses for good, or there is no room.
func (l *link) run(ctx context.Context) error {
	defer close(l.copies)
	stop := context.AfterFunc(ctx, l.hangUp)
	defer stop()
	said := ""
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		began := time.Now()
		err := l.session(ctx)
		l.online.Store(false)
		if ctx.Err() != nil {
			if l.copy != nil {
				l.copy.end(context.Cause(ctx), false)
			}
			return nil
		}
		if errors.Is(err, errNoStream) || errors.Is(err, errSpool) {
			if l.copy != nil {
				l.copy.end(errAnew, true) // its reader goes on to the next copy, and finds none
			}
			return err
		}
		if time.Since(began) > linkTimeout/2 {
			pause, said = 100*time.Millisecond, ""
		}
		if text := err.Error(); text != said {
			said = text
			l.say("no link to the source: %v; trying again", err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// hangUp ends the present connection.
func (l *link) hangUp() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		_ = l.conn.Close()
	}
}

// restart has the source send all keys again.
func (l *link) restart() {
	l.mu.Lock()
	l.anew = true
	l.mu.Unlock()
	l.hangUp()
}

// session is one connection.
func (l *link) session(ctx context.Context) error {
	c, err := l.connect(ctx)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.conn = c
	if l.anew {
		l.id, l.anew = "", false
	}
	l.mu.Unlock()
	defer c.Close()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := l.subscribe(c); err != nil {
		return err
	}
	if l.id == "" || l.copy == nil {
		return errors.New("the source has sent no copy")
	}
	ctx, cancel := context.WithCancel(ctx)
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	others.Go(func() { l.acknowledge(ctx, c) })
	others.Go(func() { l.watch(ctx, c.RemoteAddr().String()) })
	l.online.Store(true)
	buf := make([]byte, 64<<10)
	for {
		if err := c.SetReadDeadline(time.Now().Add(linkTimeout)); err != nil {
			return err
		}
		n, err := c.r.Read(buf)
		if n > 0 {
			if _, err := l.copy.Write(buf[:n]); err != nil {
				return err
			}
			l.at += int64(n)
			l.head.Store(max(l.head.Load(), l.at))
		}
		if err != nil {
			return err
		}
	}
}

// connect finds the primary among the nodes that are known.
func (l *link) connect(ctx context.Context) (*sourceConn, error) {
	l.mu.Lock()
	addrs := slices.Clone(l.peers)
	l.mu.Unlock()
	var failed error
	for i := 0; i < len(addrs) && i < 16; i++ {
		c, err := l.src.dial(ctx, addrs[i])
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		info, err := c.info("replication")
		if err != nil && info == nil || l.replica || info["role"] != "slave" {
			return c, nil // INFO may be forbidden
		}
		if l.id == "" && l.copy == nil && i == 0 { // it was chosen, perhaps to spare the primary
			l.replica = true
			return c, nil
		}
		_ = c.Close()
		failed = errors.Join(failed, fmt.Errorf("%s is a replica", addrs[i]))
		if host := info["master_host"]; host != "" {
			if addr := net.JoinHostPort(host, info["master_port"]); !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
	}
	return nil, failed
}

// subscribe asks for what follows the last byte, or for a new copy, and receives that.
func (l *link) subscribe(c *sourceConn) error {
	for _, args := range [][]string{{"PING"}, {"REPLCONF", "listening-port", "0"}, {"REPLCONF", "capa", "eof", "capa", "psync2"}} {
		if _, err := c.do(args...); err != nil { // an old one refuses what it does not know
			return err
		}
	}
	id, next := "?", int64(-1)
	if l.id != "" {
		id, next = l.id, l.at+1
	}
	if err := c.send("PSYNC", id, strconv.FormatInt(next, 10)); err != nil {
		return err
	}
	line, err := c.line()
	if err != nil {
		return err
	}
	words := strings.Fields(line)
	switch {
	case len(words) > 0 && words[0] == "+CONTINUE":
		if len(words) > 1 {
			l.id = words[1]
		}
		return nil
	case len(words) >= 3 && words[0] == "+FULLRESYNC":
		at, err := strconv.ParseInt(words[2], 10, 64)
		if err != nil {
			return fmt.Errorf("the source answers %q", line)
		}
		return l.receive(c, words[1], at)
	case strings.HasPrefix(line, "-ERR") || strings.HasPrefix(line, "-NOPERM"):
		return fmt.Errorf("%w (%s)", errNoStream, line[1:])
	}
	return fmt.Errorf("the source answers %q", line)
}

// line reads one that is not empty: empty ones tell that the source is still there.
func (c *sourceConn) line() (string, error) {
	for {
		if err := c.SetReadDeadline(time.Now().Add(linkTimeout)); err != nil {
			return "", err
		}
		line, err := c.r.ReadString('\n')
		if line = strings.TrimSpace(line); line != "" || err != nil {
			return line, err
		}
	}
}

const markLen = 40

// receive takes a copy of all keys: an RDB file behind its length, or before a mark.
func (l *link) receive(c *sourceConn, id string, at int64) error {
	line, err := c.line()
	if err != nil {
		return err
	}
	next := &sourceCopy{spool: newSpool(), from: at}
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok && len(mark) == markLen {
		next.mark = []byte(mark)
	} else if next.size, err = strconv.ParseInt(strings.TrimPrefix(line, "$"), 10, 64); err != nil || line[0] != '$' {
		return fmt.Errorf("the source answers %q", line)
	}
	if l.copy != nil {
		l.copy.end(errAnew, true)
	}
	l.id, l.copy = "", next
	l.applied.Store(0)
	select {
	case l.copies <- next:
	case <-time.After(linkTimeout):
		return errors.New("the target is not ready for a new copy")
	}
	if err := l.file(c, next); err != nil {
		next.end(errAnew, true)
		return err
	}
	l.id, l.at = id, at
	l.head.Store(at)
	return nil
}

// file receives the file and its mark.
func (l *link) file(c *sourceConn, to *sourceCopy) error {
	buf := make([]byte, 64<<10)
	var tail []byte // the last bytes, a mark's length of them
	for left := to.size; to.mark != nil || left > 0; {
		if err := c.SetReadDeadline(time.Now().Add(linkTimeout)); err != nil {
			return err
		}
		want := buf
		if to.mark == nil {
			want = buf[:min(int64(len(buf)), left)]
		} else if have := c.r.Buffered(); have > 0 { // never past the mark: commands may follow it
			peek, _ := c.r.Peek(have)
			whole := append(slices.Clone(tail), peek...)
			if i := bytes.Index(whole, to.mark); i >= 0 {
				want = buf[:min(len(buf), i+markLen-len(tail))]
			}
		} else if _, err := c.r.Peek(1); err != nil {
			return err
		} else {
			continue
		}
		n, err := c.r.Read(want)
		left -= int64(n)
		if _, err := to.Write(want[:n]); err != nil {
			return err
		}
		if err != nil {
			return err
		}
		if to.mark != nil {
			tail = append(tail, want[:n]...)
			tail = slices.Clone(tail[max(0, len(tail)-markLen):])
			if bytes.Equal(tail, to.mark) {
				return nil
			}
		}
	}
	return nil
}

// acknowledge tells the source how far the target is, once a second and when it asks.
func (l *link) acknowledge(ctx context.Context, c *sourceConn) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		if err := c.send("REPLCONF", "ACK", strconv.FormatInt(l.applied.Load(), 10)); err != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-l.nudge:
		}
	}
}

// reached notes that the target has everything up to an offset.
func (l *link) reached(offset int64) {
	l.applied.Store(offset)
	if l.asked.Swap(false) {
		select {
		case l.nudge <- struct{}{}:
		default:
		}
	}
}

// watch asks the node once a second how far it is, and where the others are.
func (l *link) watch(ctx context.Context, addr string) {
	c, err := l.src.dial(ctx, addr)
	if err != nil {
		return
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	tick := time.NewTicker(time.Second / 2)
	defer tick.Stop()
	for ctx.Err() == nil {
		info, err := c.info("replication")
		if err != nil {
			return // it may be forbidden: what was received shows the way, too
		}
		if offset, err := strconv.ParseInt(info["master_repl_offset"], 10, 64); err == nil {
			l.head.Store(offset)
		}
		l.learn(addr, info)
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

// learn notes where the primary is, and which nodes may take its place.
func (l *link) learn(addr string, info map[string]string) {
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
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, old := range l.peers { // those that are gone now may come again
		if !slices.Contains(peers, old) && len(peers) < 16 {
			peers = append(peers, old)
		}
	}
	l.peers = peers
}

// lag is how many bytes of the source's stream the target does not have yet.
func (l *link) lag() int64 { return max(0, l.head.Load()-l.applied.Load()) }
