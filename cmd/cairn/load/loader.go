// Package load imports data into a node or cluster: from files, and from a running Redis or Valkey.
//
// A source yields Records. An applier translates them for the target (apply.go), and a Loader
// pipelines the result to the owners of the slots (lane.go). While a log of commands is replayed,
// only the log may delete keys, so the Loader holds the target in import mode (importmode.go).
// Migration copies a running server, by replication (follow.go, cutover.go) or by SCAN (scan.go).
// Input (input.go) translates a file for the offline load of package bulk.
//
// Success means that nothing was left out. The package prints nothing.
package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"golang.org/x/sync/semaphore"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

const (
	maxSamples   = 5                // errors that are reported whatever their command is
	maxProblems  = 50               // errors that are reported in total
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
	// OnProblem, if set before the first command, is called for each of the Samples as it occurs.
	OnProblem func(text string)

	ctx    context.Context
	cancel context.CancelCauseFunc
	target
	imports *importMode // nil unless Import was called

	owners [keys.Slots]uint16 // indexes of topology.Shards
	lanes  []*lane            // one a node, and more for the values of a single one
	spread bool               // values are on their way to a single node by several lanes
	asks   *lane              // for commands whose replies are wanted: see ask
	room   *semaphore.Weighted
	wg     sync.WaitGroup

	loaded, failed atomic.Int64
	mu             sync.Mutex
	samples        []string
}

// New connects to the node at addr and asks it for the owners of the slots.
func New(ctx context.Context, addr, password string) (*Loader, error) {
	return newLoader(ctx, wire.NodeEndpoint(addr, password))
}

func newLoader(ctx context.Context, endpoint wire.Endpoint) (*Loader, error) {
	t, err := inspectTarget(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	l := &Loader{target: t, room: semaphore.NewWeighted(mostInFlight), lanes: make([]*lane, valueLanes)}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	if l.topology.Cluster {
		l.lanes = make([]*lane, len(l.topology.Shards))
	}
	for i, shard := range l.topology.Shards {
		for _, r := range shard.Ranges {
			for slot := r[0]; slot <= r[1]; slot++ {
				l.owners[slot] = uint16(i)
			}
		}
	}
	l.asks = newLane(l, l.primary(0))
	return l, nil
}

// Dial connects to a node of the target.
func (l *Loader) Dial(addr string) (*wire.Conn, error) { return l.endpoint.Dial(l.ctx, addr) }

// primary returns the address of the node that owned a slot when the loader was created.
func (l *Loader) primary(slot int) string { return l.topology.Shards[l.owners[slot]].Primary }

// String names the target for people.
func (l *Loader) String() string {
	if l.topology.Cluster {
		n := 0
		for _, lane := range l.lanes {
			if lane != nil {
				n++
			}
		}
		if n == 1 {
			return "one node of the cluster at " + l.endpoint.Addr
		}
		return fmt.Sprintf("the cluster at %s (%d nodes)", l.endpoint.Addr, n)
	}
	return "the node at " + l.endpoint.Addr
}

// Load sends every command of a source, waits for all replies and closes the loader. show is told
// now and then how many are loaded.
func (l *Loader) Load(source Records, show func(loaded int64)) (loaded, failed int64, err error) {
	stopShowing := l.show(show)
	a := &applier{l: l}
	err = source(a.apply)
	a.end(err)
	if err == nil {
		err = l.awaitAll()
	}
	if err == nil {
		err = l.checkImport(l.ctx)
	}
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
	if l.imports != nil {
		err = errors.Join(err, l.imports.close())
	}
	return err
}

// send queues a command for the owner of its slot. slot is that of its keys, -1 if it has none.
func (l *Loader) send(db, slot int, args []string) error {
	if slices.ContainsFunc(args, func(a string) bool { return len(a) > l.longest }) {
		l.tooLong(args)
		return nil
	}
	if l.imports != nil {
		l.imports.expiries.observe(args)
	}
	i := 0
	if l.topology.Cluster && slot >= 0 {
		i = int(l.owners[slot])
	}
	if !l.topology.Cluster {
		var err error
		if i, err = l.valueLane(args); err != nil {
			return err
		}
	}
	n := l.lanes[i]
	if n == nil {
		n = newLane(l, l.topology.Shards[min(i, len(l.topology.Shards)-1)].Primary)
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
	if l.imports != nil {
		l.imports.expiries.observe(args)
	}
	l.asks.addr = l.primary(slot)
	return l.asks.redo(&sentCommand{args: args, db: db, slot: slot})
}

// askAll is ask for each node that owns slots.
func (l *Loader) askAll(db int, args ...string) error {
	if err := l.awaitAll(); err != nil {
		return err
	}
	owners, err := l.currentOwners(l.ctx)
	if err != nil {
		return err
	}
	for _, addr := range owners {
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

// Samples returns the first few errors, and then the first of each other command.
func (l *Loader) Samples() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.samples)
}

// note reports a problem. The text up to the first colon identifies its kind.
func (l *Loader) note(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kind, _, _ := strings.Cut(text, ":")
	known := slices.ContainsFunc(l.samples, func(s string) bool { return strings.HasPrefix(s, kind+":") })
	if len(l.samples) >= maxProblems || len(l.samples) >= maxSamples && known {
		return
	}
	text = printable(text)
	if slices.Contains(l.samples, text) {
		return
	}
	l.samples = append(l.samples, text)
	if l.OnProblem != nil {
		l.OnProblem(text)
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

// fail counts a command that was not executed.
func (l *Loader) fail(args []string, why string) {
	if text := DescribeFailure(args, why); text != "" {
		l.failed.Add(1)
		l.note(text)
	}
}

// DescribeFailure returns a line that names a failed command, its error and its key. It returns ""
// if the failure loses no data.
func DescribeFailure(args []string, why string) string {
	if args[0] == markCommand && (strings.Contains(why, "no entry with this ID") || strings.Contains(why, "No such message")) {
		return "" // the entry has been trimmed, so its record has no use
	}
	text := fmt.Sprintf("%.*s: %s", longestWord, args[0], why)
	if idx := keysOf(args); len(idx) > 0 {
		text += " (" + quoted(args[idx[0]]) + ")"
	}
	return printable(text)
}

// printable replaces control characters, which error replies copy from the arguments.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}
