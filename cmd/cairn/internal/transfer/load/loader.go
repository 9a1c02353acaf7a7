// Package load imports data into a node or cluster: from files, and from a running server.
//
// A source yields Records. An applier translates them for the target (apply.go), and a Loader
// pipelines the result to the owners of the slots (lane.go). While a log of commands is replayed,
// only the log may delete keys, so the Loader holds the target in import mode (importmode.go).
// Migration copies a running server: by SCAN (scan.go), or live (follow.go, cutover.go). A live
// copy replicates Redis (follower.go), and mirrors Cairn through its change feed (mirror.go). Input
// (input.go) translates a file for the offline load of package bulk.
//
// Dataset (dataset.go) is the source for ordinary files, such as CSV.
//
// A key is replaced whole or not at all (replace.go). A rollback file replaces only keys that have
// not changed since (rollback.go).
//
// Success means that nothing was left out, and that the data is on disk (durable.go). The package
// prints nothing.
package load

import (
	"cmp"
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

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

const (
	maxSamples    = 5                // errors that are reported regardless of their command
	maxProblems   = 50               // errors that are reported in total
	maxReports    = 1000             // lines about search indexes, which are named individually
	replyTimeout  = 30 * time.Second // for a small command
	minThroughput = 1 << 20          // assumed minimum throughput, in bytes per second
	maxInFlight   = 64 << 20         // bytes of unanswered commands; a single one may be longer
	valueLanes    = 4                // lanes for values to a standalone node, split by slot
)

// Records calls yield for each command of a source. It stops at, and returns, the first error.
type Records func(yield func(args []string) error) error

// Loader pipelines commands to the owners of their slots. It preserves the order of commands within
// a slot, and of all commands if the target is a standalone node. Apart from the lanes, its state
// is used by one goroutine.
type Loader struct {
	// OnProblem, if set before the first command, is called for each of the Samples as it occurs.
	OnProblem func(text string)
	// Input, if set before Load, describes the file that the records come from.
	Input *LeftOut
	// Scope, if set before the first command, confines the load; see scope.go.
	Scope remote.Scope
	// Overwrite, if set before Load, lets a rollback file replace keys that have changed since.
	Overwrite bool

	caller context.Context // ends with an interrupt, but unlike ctx not with a failure
	ctx    context.Context
	cancel context.CancelCauseFunc
	target
	peers   []compare.Server        // the other sources of the scope's keys
	imports *importMode             // nil unless Import was called
	dialect atomic.Pointer[Dialect] // nil until a command depends on it
	indexes existingIndexes
	restore restorer

	owners   [keys.Slots]uint16 // indexes into topology.Shards
	lanes    []*lane            // one per primary, or valueLanes for a standalone node
	parallel bool               // values are being sent to a standalone node on several lanes
	callLane *lane              // for commands whose replies are needed; see call
	used     sync.Map           // the addresses to which commands have been sent
	budget   *semaphore.Weighted
	wg       sync.WaitGroup

	probeReplace   sync.Once
	replaces       bool                    // see ReplacesKeys
	unrenamed      map[string]*replacement // by key; see replace_rename.go
	unrenamedBytes int                     // the size of their last parts
	probeMulti     sync.Once
	transactions   bool // see allowsTransactions

	loaded, failed atomic.Int64
	mu             sync.Mutex
	samples        []string
}

// New connects to the endpoint and asks it for the owners of the slots.
func New(ctx context.Context, endpoint wire.Endpoint) (*Loader, error) {
	t, err := inspectTarget(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	l := &Loader{caller: ctx, target: t, budget: semaphore.NewWeighted(maxInFlight), lanes: make([]*lane, valueLanes)}
	l.unrenamed, l.restore.l = map[string]*replacement{}, l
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
	l.callLane = newLane(l, l.primary(0))
	return l, nil
}

// Dial connects to a node of the target.
func (l *Loader) Dial(addr string) (*wire.Conn, error) { return l.endpoint.Dial(l.ctx, addr) }

// primary returns the address of the node that owned a slot when the loader was created.
func (l *Loader) primary(slot int) string { return l.topology.Shards[l.owners[slot]].Primary }

// String describes the target for messages.
func (l *Loader) String() string {
	if l.topology.Cluster {
		return fmt.Sprintf("the cluster at %s (%s)", l.endpoint.Addr, human.Count(len(l.topology.Shards), "node", "nodes"))
	}
	return "the node at " + l.endpoint.Addr
}

// Load sends every command of a source, waits until they are durable and closes the loader. It
// calls show periodically with the number of commands loaded.
func (l *Loader) Load(source Records, show func(loaded int64)) (loaded, failed int64, err error) {
	stopProgress := l.startProgress(show)
	l.describeTarget()
	a := &applier{l: l}
	err = source(a.apply)
	a.end(err)
	err = cmp.Or(l.restore.flush(), err)
	if err == nil {
		err = a.checkAwaitedRules()
	}
	if err == nil {
		err = l.awaitAll()
	}
	if err == nil {
		unconfirmed := l.awaitDurable(l.ctx)
		err = cmp.Or(l.checkImport(l.ctx), unconfirmed) // a failover explains both
	}
	err = cmp.Or(l.Close(err), l.restore.err())
	stopProgress()
	return l.loaded.Load(), l.failed.Load(), err
}

// Close flushes buffered commands, waits for all replies and closes the connections. It does so
// even if the source failed with err, so that everything before the failure is loaded. An error of
// the target takes precedence over err.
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
	l.callLane.close()
	if l.imports != nil {
		err = errors.Join(err, l.imports.close())
	}
	return err
}

// send queues a command for the owner of slot, which is -1 for a command without keys.
func (l *Loader) send(db, slot int, args []string) error {
	return l.submit(sentCommand{args: args, db: db, slot: slot})
}

func (l *Loader) submit(c sentCommand) error {
	args := c.args
	if l.exceedsBulkLen(args) {
		l.tooLong(args)
		return nil
	}
	if l.imports != nil {
		l.imports.expiries.observe(args)
	}
	// A command must not overtake the replacement of a key that it may use.
	if len(l.unrenamed) > 0 && (len(args) < 2 || !replacesKeys(args[0], args) || !firstKeyOnly(args[0]) || l.unrenamed[args[1]] != nil) {
		if err := l.renameStaged(); err != nil {
			return err
		}
	}
	return l.enqueue(c)
}

func (l *Loader) exceedsBulkLen(args []string) bool {
	return slices.ContainsFunc(args, func(a string) bool { return len(a) > l.maxBulkLen })
}

// enqueue adds a command to its lane.
func (l *Loader) enqueue(c sentCommand) error {
	if l.restore.wants(c.args) {
		return l.restore.hold(c, 0)
	}
	i := 0
	if l.topology.Cluster && c.slot >= 0 {
		i = int(l.owners[c.slot])
	}
	if !l.topology.Cluster {
		var err error
		if i, err = l.valueLane(c.args); err != nil {
			return err
		}
	}
	n := l.lanes[i]
	if n == nil {
		n = newLane(l, l.topology.Shards[min(i, len(l.topology.Shards)-1)].Primary)
		l.lanes[i] = n
		n.start()
	}
	return n.add(c)
}

func (l *Loader) tooLong(args []string) {
	l.fail(args, fmt.Sprintf("longer than the node's proto-max-bulk-len of %d bytes", l.maxBulkLen))
}

// valueLane returns the lane for a command to a standalone node. Values of different keys may be
// loaded in any order. All other commands are ordered, and wait for the values before them.
func (l *Loader) valueLane(args []string) (int, error) {
	value := args[0] == loadValue
	if value != l.parallel {
		l.parallel = value
		if err := l.awaitReplies(); err != nil {
			return 0, err
		}
	}
	if !value {
		return 0, nil
	}
	return slotOf(args[1]) % valueLanes, nil // so that lanes do not contend for slot locks
}

// flush queues the partial batches of all lanes.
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

// afterReplies arranges for fn to be called once all commands sent so far are answered. It does not
// wait for the replies.
func (l *Loader) afterReplies(fn func()) error {
	if err := cmp.Or(l.renameStaged(), l.flush()); err != nil {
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

// awaitAll waits until all commands and complete values sent so far have taken effect or failed.
func (l *Loader) awaitAll() error { return cmp.Or(l.renameStaged(), l.awaitReplies()) }

// awaitReplies waits until all commands sent so far are answered.
func (l *Loader) awaitReplies() error {
	_ = l.flush() // fails only if l is canceled, and earlier batches may still be in flight then
	for _, n := range l.lanes {
		if n != nil {
			n.pending.Wait()
		}
	}
	return context.Cause(l.ctx)
}

// call waits for the replies to all earlier commands, then sends a command and returns its reply.
func (l *Loader) call(db, slot int, args ...string) (wire.Value, error) {
	if err := l.awaitAll(); err != nil {
		return wire.Value{}, err
	}
	if l.imports != nil {
		l.imports.expiries.observe(args)
	}
	l.callLane.addr = l.primary(slot)
	return l.callLane.sendWithRetry(&sentCommand{args: args, db: db, slot: slot})
}

// callFirst is like call, for a command without keys in database 0.
func (l *Loader) callFirst(args ...string) (wire.Value, error) { return l.call(0, 0, args...) }

// callAll is like call, but sends the command to every node that owns slots.
func (l *Loader) callAll(db int, args ...string) error {
	if err := l.awaitAll(); err != nil {
		return err
	}
	owners, err := l.currentOwners(l.ctx)
	if err != nil {
		return err
	}
	for _, addr := range owners {
		l.callLane.addr = addr
		v, err := l.callLane.sendWithRetry(&sentCommand{args: args, db: db, slot: -1})
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return fmt.Errorf("%s to %s: %w", args[0], addr, err)
		}
	}
	return nil
}

// Samples returns the first few errors, followed by the first error of each other command.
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
	l.addSample(text)
}

// report is like note, but does not group the line with others of its kind.
func (l *Loader) report(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.samples) < maxReports {
		l.addSample(text)
	}
}

// addSample records a line for Samples. l.mu must be held.
func (l *Loader) addSample(text string) {
	text = printable(text)
	if slices.Contains(l.samples, text) {
		return
	}
	l.samples = append(l.samples, text)
	if l.OnProblem != nil {
		l.OnProblem(text)
	}
}

// startProgress calls show periodically with the number of commands loaded, until stop is called.
func (l *Loader) startProgress(show func(loaded int64)) (stop func()) {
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
	if part, why := Rejection(args, v); why != "" {
		l.fail(part, why)
		return
	}
	l.loaded.Add(1)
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
	if args[0] == idmpCommand && (strings.Contains(why, "no entry with this ID") || strings.Contains(why, "No such message")) {
		// The entry has been trimmed, so its idempotency ID is no longer needed.
		return ""
	}
	if text, ok := describeIndexFailure(args, why); ok {
		return text
	}
	if args[0] == replaceCommand && len(args) > 1 {
		return printable(describeRejection(args[1], why))
	}
	text := fmt.Sprintf("%.*s: %s", maxWordLen, args[0], why)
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
