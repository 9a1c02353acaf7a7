// Package load brings many commands into a node or a cluster: those of files, and the keys of a
// Redis with what changes there. The package prints nothing.
package load

import (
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

	"golang.org/x/sync/semaphore"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

const (
	maxSamples   = 5
	replyTimeout = 30 * time.Second // for a small command
	slowestNode  = 1 << 20          // bytes a second
	mostInFlight = 64 << 20         // bytes of unanswered commands; a single one may be longer
	valueLanes   = 4                // that values go by to a single node, each for some slots
)

// Records calls yield for each command of a source, until it returns an error, which it returns.
type Records func(yield func(args []string) error) error

// Loader pipelines commands to the owners of their slots. Those of one slot stay in order, and so
// do all of them where the target is a single node. All but the lanes is used by one goroutine.
type Loader struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	password string
	addr     string
	cluster  bool
	longest  int // bytes of an argument that a node takes
	// databases is how many the target has.
	databases int

	nodes  []string // that own slots
	owners [keys.Slots]uint16
	lanes  []*lane // one a node, and more for the values of a single one
	spread bool    // values are on their way to a single node by several lanes
	asks   *lane   // for commands whose replies are wanted: see ask
	room   *semaphore.Weighted
	wg     sync.WaitGroup

	loaded, failed atomic.Int64
	mu             sync.Mutex
	samples        []string // of error replies, maxSamples at most
}

// New asks the node at addr for the owners of the slots.
func New(ctx context.Context, addr, password string) (*Loader, error) {
	l := &Loader{addr: addr, password: password, nodes: []string{addr}, room: semaphore.NewWeighted(mostInFlight)}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	conn, err := l.Dial(addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if l.longest, err = number(conn, "proto-max-bulk-len", MaxArgument); err != nil {
		return nil, err
	}
	if v, err := conn.Do("PING"); err == nil && strings.HasPrefix(v.Text, "NOAUTH") {
		return nil, fmt.Errorf("%s wants a password: give --password, or set CAIRN_PASSWORD", addr)
	}
	if err := l.learn(conn); err != nil {
		return nil, err
	}
	directive := "databases"
	if l.cluster {
		directive = "cluster-databases"
	}
	if l.databases, err = number(conn, directive, 1); err != nil {
		return nil, err
	}
	l.lanes = make([]*lane, len(l.nodes))
	if !l.cluster {
		l.lanes = make([]*lane, valueLanes)
	}
	l.asks = newLane(l, addr)
	return l, nil
}

// number asks a node for the value of a directive; otherwise is that of one that doesn't tell.
func number(conn *wire.Conn, directive string, otherwise int) (int, error) {
	v, err := conn.Do("CONFIG", "GET", directive)
	if err != nil {
		return 0, err
	}
	if len(v.Elems) == 2 && v.Elems[1].Int() > 0 {
		return int(v.Elems[1].Int()), nil
	}
	return otherwise, nil
}

// Dial connects to a node of the target.
func (l *Loader) Dial(addr string) (*wire.Conn, error) {
	conn, err := wire.Dial(addr)
	if err != nil {
		return nil, err
	}
	if err := conn.Login(l.password); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// learn fills the slot table from CLUSTER SLOTS; a node that is no cluster owns all.
func (l *Loader) learn(conn *wire.Conn) error {
	v, err := conn.Do("CLUSTER", "SLOTS")
	if err != nil {
		return err
	}
	if v.IsError() {
		if strings.Contains(v.Text, "cluster support disabled") {
			return nil
		}
		return v.Err()
	}
	l.cluster = true
	for _, entry := range v.Elems {
		if len(entry.Elems) < 3 || len(entry.Elems[2].Elems) < 2 {
			return errors.New("CLUSTER SLOTS: unexpected reply")
		}
		first, last, node := entry.Elems[0].Int(), entry.Elems[1].Int(), entry.Elems[2].Elems
		addr := net.JoinHostPort(node[0].Text, strconv.FormatInt(node[1].Int(), 10))
		i := slices.Index(l.nodes, addr)
		if i < 0 {
			i = len(l.nodes)
			l.nodes = append(l.nodes, addr)
		}
		for slot := max(first, 0); slot <= min(last, keys.Slots-1); slot++ {
			l.owners[slot] = uint16(i)
		}
	}
	return nil
}

// String names the target for people.
func (l *Loader) String() string {
	if l.cluster {
		n := 0
		for _, lane := range l.lanes {
			if lane != nil {
				n++
			}
		}
		if n == 1 {
			return "one node of the cluster at " + l.addr
		}
		return fmt.Sprintf("the cluster at %s (%d nodes)", l.addr, n)
	}
	return "the node at " + l.addr
}

// Load sends every command of a source, waits for all replies and closes the loader. show is told
// now and then how many are loaded.
func (l *Loader) Load(source Records, show func(loaded int64)) (loaded, failed int64, err error) {
	stopShowing := l.show(show)
	a := &applier{l: l}
	err = source(a.apply)
	a.end()
	err = l.Close(err)
	stopShowing()
	return l.loaded.Load(), l.failed.Load(), err
}

// Close sends what is gathered, waits for all replies and closes the connections. It does so also
// when err has ended the source, because what was read before that is to be loaded. Of two errors
// the target's is returned.
func (l *Loader) Close(err error) error {
	if failed := l.awaitAll(); failed != nil {
		err = failed
	}
	l.cancel(nil)
	for _, n := range l.lanes {
		if n != nil {
			close(n.queue)
		}
	}
	l.wg.Wait()
	l.asks.close()
	return err
}

// send queues a command for the owner of its slot. slot is that of its keys, -1 if it has none.
func (l *Loader) send(db, slot int, args []string) error {
	if slices.ContainsFunc(args, func(a string) bool { return len(a) > l.longest }) {
		l.tooLong(args)
		return nil
	}
	i := 0
	if l.cluster && slot >= 0 {
		i = int(l.owners[slot])
	}
	if !l.cluster {
		var err error
		if i, err = l.valueLane(args); err != nil {
			return err
		}
	}
	n := l.lanes[i]
	if n == nil {
		n = newLane(l, l.nodes[min(i, len(l.nodes)-1)])
		l.lanes[i] = n
		n.start()
	}
	return n.add(sentCommand{args: args, db: db, slot: slot})
}

func (l *Loader) tooLong(args []string) {
	l.fail(args, fmt.Sprintf("longer than the node's proto-max-bulk-len of %d bytes", l.longest))
}

// valueLane is the lane of a single node that a command goes by. Values of different keys need no
// order among themselves, but all others do, and wait for them.
func (l *Loader) valueLane(args []string) (int, error) {
	value := args[0] == loadValue
	if value != l.spread {
		l.spread = value
		if err := l.awaitAll(); err != nil {
			return 0, err
		}
	}
	if !value {
		return 0, nil
	}
	return slotOf(args[1]) % valueLanes, nil // so no two of them wait for a slot's lock
}

// flush hands over what is gathered, so that it does not wait for more.
func (l *Loader) flush() error {
	for _, n := range l.lanes {
		if n != nil {
			if err := n.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// after has fn called when all that was sent is answered, and waits for nothing.
func (l *Loader) after(fn func()) error {
	if err := l.flush(); err != nil {
		return err
	}
	var left atomic.Int32
	left.Store(1)
	answered := func() {
		if left.Add(-1) == 0 {
			fn()
		}
	}
	for _, n := range l.lanes {
		if n != nil {
			left.Add(1)
			if err := n.enqueue(&batch{answered: answered}); err != nil {
				return err
			}
		}
	}
	answered()
	return nil
}

// awaitAll waits until all that was sent is answered.
func (l *Loader) awaitAll() error {
	if err := l.flush(); err != nil {
		return err
	}
	for _, n := range l.lanes {
		if n != nil {
			n.pending.Wait()
		}
	}
	return context.Cause(l.ctx)
}

// ask sends a command once all before it are answered, and returns its reply.
func (l *Loader) ask(db, slot int, args ...string) (wire.Value, error) {
	if err := l.awaitAll(); err != nil {
		return wire.Value{}, err
	}
	if slot >= 0 {
		l.asks.addr = l.nodes[l.owners[slot]]
	}
	return l.asks.redo(&sentCommand{args: args, db: db, slot: slot})
}

// askAll is ask for each node that owns slots.
func (l *Loader) askAll(db int, args ...string) error {
	if err := l.awaitAll(); err != nil {
		return err
	}
	for _, addr := range l.Owning() {
		l.asks.addr = addr
		v, err := l.asks.redo(&sentCommand{args: args, db: db, slot: -1})
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return fmt.Errorf("%s to %s: %w", args[0], addr, err)
		}
	}
	return nil
}

// Owning are the nodes that own slots.
func (l *Loader) Owning() []string {
	if !l.cluster {
		return l.nodes[:1]
	}
	var owning []string
	for i, addr := range l.nodes {
		if slices.Contains(l.owners[:], uint16(i)) {
			owning = append(owning, addr)
		}
	}
	return owning
}

// Samples are the first few errors.
func (l *Loader) Samples() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.samples)
}

// note keeps the first few errors.
func (l *Loader) note(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.samples) < maxSamples {
		l.samples = append(l.samples, text)
	}
}

// show tells how many are loaded until the returned function is called.
func (l *Loader) show(show func(loaded int64)) (stop func()) {
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				show(l.loaded.Load())
			case <-quit:
				show(l.loaded.Load())
				return
			}
		}
	}()
	return func() {
		close(quit)
		<-done
	}
}

func (l *Loader) count(args []string, v wire.Value) {
	if !v.IsError() {
		l.loaded.Add(1)
		return
	}
	l.fail(args, v.Text)
}

// fail counts a command that was not executed, and names its key.
func (l *Loader) fail(args []string, why string) {
	if args[0] == markCommand { // the entry itself is there, or has gone already
		l.note("left out: marks by which producers know their entries: " + why)
		return
	}
	l.failed.Add(1)
	text := args[0] + ": " + why
	if idx := keysOf(args); len(idx) > 0 {
		text += " (" + quoted(args[idx[0]]) + ")"
	}
	l.note(text)
}
