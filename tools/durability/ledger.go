package durability

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// ErrLost reports a violation of the invariant.
var ErrLost = errors.New("a confirmed write is lost")

const (
	// ledgerSlots is small, so that most migrations move keys that clients are using.
	ledgerSlots = 24
	// initialKeys, per slot, takes more than one MIGRATE to move.
	initialKeys    = 12
	ledgerClients  = 2
	clientInterval = 150 * time.Millisecond
	// requestTimeout limits a client's attempts to reach a key's owner, and its WAITAOF.
	requestTimeout = 300 * time.Millisecond
	// verifyTimeout limits the time for which a healthy cluster may fail requests.
	verifyTimeout = 30 * time.Second
)

// Ledger writes keys, and records which of the writes WAITAOF has confirmed. Its methods must not
// be called while its clients run, except for Tags.
type Ledger struct {
	cluster lincheck.Cluster
	router  *lincheck.Router
	tags    []string

	mu                     sync.Mutex
	rng                    *rand.Rand
	entries                []*entry // those that no client is using
	created                int
	confirmed, unconfirmed int // writes
	verified               int // copies of keys
}

// entry is a key and the versions that it may have. A write that was not confirmed can take effect
// or be undone at any time, so it is the last write of its key.
type entry struct {
	key                string
	shape              shape
	confirmed, written int // versions
}

// absent is the version of a key that does not exist.
const absent = 0

// shape is a string, or a hash if it has fields. size is the length of each value.
type shape struct {
	fields []string
	size   int
}

// shapes covers the ways to store a value: in an SSTable, in a blob file, and as sub-keys.
var shapes = []shape{{size: 100}, {size: 600}, {[]string{"a", "b", "c"}, 100}}

// value returns the incompressible content of a version.
func (e *entry) value(version int) string {
	if version == absent {
		return ""
	}
	value := make([]byte, e.shape.size*max(1, len(e.shape.fields)))
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, e.key, "@", version))).Read(value) // never fails
	copy(value, fmt.Sprintf("version %-4d", version))
	return string(value)
}

func (e *entry) writeCommand() []string {
	value := e.value(e.written)
	switch {
	case e.written == absent:
		return []string{"DEL", e.key}
	case e.shape.fields == nil:
		return []string{"SET", e.key, value}
	}
	command := []string{"HSET", e.key}
	for i, field := range e.shape.fields {
		command = append(command, field, value[i*e.shape.size:][:e.shape.size])
	}
	return command
}

func (e *entry) readCommand() []string {
	if e.shape.fields == nil {
		return []string{"GET", e.key}
	}
	return append([]string{"HMGET", e.key}, e.shape.fields...)
}

// check checks a node's successful reply to readCommand.
func (e *entry) check(addr string, reply wire.Value) error {
	got := reply.Text
	if e.shape.fields != nil {
		got = strings.Join(reply.Strings(), "")
	}
	if got == e.value(e.confirmed) || got == e.value(e.written) {
		return nil
	}
	return fmt.Errorf("%w: %s (slot %d) on %s: got %.12q, want %.12q", ErrLost, e.key, slotOf(e.key), addr, got, e.value(e.confirmed))
}

func slotOf(key string) uint16 { return keys.Slot([]byte(key)) }

// NewLedger returns an empty ledger.
func NewLedger(c lincheck.Cluster, seed uint64) *Ledger {
	l := &Ledger{cluster: c, router: lincheck.NewRouter(c), rng: rand.New(rand.NewPCG(seed, 1))}
	for i := range ledgerSlots {
		l.tags = append(l.tags, fmt.Sprintf("{ledger%d}", i))
	}
	return l
}

// Tags returns the hash tags of the ledger's keys.
func (l *Ledger) Tags() []string { return l.tags }

// String summarizes the writes and checks so far.
func (l *Ledger) String() string {
	return fmt.Sprintf("%d writes confirmed, %d not confirmed, %d copies verified", l.confirmed, l.unconfirmed, l.verified)
}

func (l *Ledger) newEntry(tag string) *entry {
	l.created++
	return &entry{key: fmt.Sprint(tag, l.created), shape: pick(l.rng, shapes)}
}

// Load writes the initial keys to a healthy cluster.
func (l *Ledger) Load(ctx context.Context) error {
	cl := lincheck.NewClient(l.router, 0)
	defer cl.Close()
	for _, tag := range l.tags {
		if err := poll.Retry(ctx, verifyTimeout, func() error {
			batch := make([]*entry, initialKeys)
			for i := range batch {
				batch[i] = l.newEntry(tag)
				batch[i].written++
			}
			l.entries = append(l.entries, batch...)
			return l.write(ctx, cl, batch...)
		}); err != nil {
			return fmt.Errorf("writing the initial keys: %w", err)
		}
	}
	return nil
}

// StartClients starts to create, read, overwrite and delete keys. stop returns an error if a read
// has violated the invariant.
func (l *Ledger) StartClients(ctx context.Context) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	errs := make([]error, ledgerClients)
	for i := range errs {
		wg.Go(func() {
			cl := lincheck.NewClient(l.router, uint64(i))
			defer cl.Close()
			for errs[i] == nil && wake.Sleep(ctx, clientInterval) == nil {
				errs[i] = l.step(ctx, cl)
			}
		})
	}
	return func() error {
		cancel()
		wg.Wait()
		return errors.Join(errs...)
	}
}

// step reads a random key, and then writes it if its state is known.
func (l *Ledger) step(ctx context.Context, cl *lincheck.Client) error {
	e, next := l.acquire()
	defer l.release(e)
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r := cl.Do(limited, e.readCommand())
	if r.Outcome != lincheck.Acknowledged {
		return nil
	}
	if err := e.check(r.By, r.Replies[0]); err != nil {
		return fmt.Errorf("%w, in a read at %s", err, time.Now().UTC().Format("15:04:05.000"))
	}
	if e.confirmed == e.written {
		e.written = next
		_ = l.write(ctx, cl, e) // the entry records the outcome
	}
	return nil
}

// acquire takes a random or new entry out of the ledger, and chooses its next version.
func (l *Ledger) acquire() (e *entry, next int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rng.IntN(4) == 0 {
		return l.newEntry(pick(l.rng, l.tags)), 1
	}
	i := l.rng.IntN(len(l.entries))
	e = l.entries[i]
	l.entries = slices.Delete(l.entries, i, i+1)
	if e.written != absent && l.rng.IntN(4) == 0 {
		return e, absent
	}
	return e, e.written + 1
}

func (l *Ledger) release(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, e)
}

// write writes entries of one slot, and returns nil if the write is confirmed.
func (l *Ledger) write(ctx context.Context, cl *lincheck.Client, batch ...*entry) error {
	var commands [][]string
	for _, e := range batch {
		commands = append(commands, e.writeCommand())
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := errors.New("the write was not acknowledged")
	if r := cl.Do(ctx, commands...); r.Outcome == lincheck.Acknowledged {
		err = confirm(func(args ...string) (wire.Value, error) { return cl.Continue(r.By, args...) })
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.unconfirmed += len(batch)
		return err
	}
	l.confirmed += len(batch)
	for _, e := range batch {
		e.confirmed = e.written
	}
	return nil
}

// sender sends a command to one node, and returns an error reply as an error.
type sender func(args ...string) (wire.Value, error)

func (l *Ledger) senderTo(addr string) sender {
	return func(args ...string) (wire.Value, error) { return l.cluster.Query(addr, args...) }
}

// confirm returns nil if all members of a primary's shard have synced its writes so far. WAITAOF
// only counts replicas, so the connected replicas must be the members before and after it.
func confirm(send sender) error {
	before, err := connectedMembers(send)
	if err != nil {
		return err
	}
	v, err := send("WAITAOF", "1", strconv.Itoa(len(before)), fmt.Sprint(requestTimeout.Milliseconds()))
	if err != nil {
		return err
	}
	after, err := connectedMembers(send)
	if err != nil {
		return err
	}
	if v.Elems[0].Int() != 1 || int(v.Elems[1].Int()) != len(before) || !slices.Equal(before, after) {
		return fmt.Errorf("WAITAOF returned %v for the replicas %v", v, after)
	}
	return nil
}

// connectedMembers returns a primary's replicas, or an error unless it has some and all of them are
// connected.
func connectedMembers(send sender) ([]string, error) {
	nodes, err := send("CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	info, err := send("INFO", "replication")
	if err != nil {
		return nil, err
	}
	var connected []string
	for _, value := range wire.Fields(info.Text) {
		var ip, port string
		if _, err := fmt.Sscanf(strings.ReplaceAll(value, ",", " "), "ip=%s port=%s", &ip, &port); err == nil {
			connected = append(connected, net.JoinHostPort(ip, port))
		}
	}
	slices.Sort(connected)
	table := lincheck.ParseNodes(nodes.Text)
	replicas := replicasOf(table, lincheck.Myself(table).ID)
	if len(replicas) == 0 || !slices.Equal(replicas, connected) {
		return nil, fmt.Errorf("the replicas are %v, but %v are connected", replicas, connected)
	}
	return replicas, nil
}

// Verify reads every key from every member of its shard, in the healthy cluster of the node at
// seed. It retries after a failed request, but never after a wrong value.
func (l *Ledger) Verify(ctx context.Context, seed string) (lost error) {
	if err := poll.Retry(ctx, verifyTimeout, func() error {
		err := l.verifyShards(ctx, seed)
		if errors.Is(err, ErrLost) {
			lost, err = err, nil
		}
		return err
	}); err != nil {
		return fmt.Errorf("%w or unreadable: %w", ErrLost, err)
	}
	return lost
}

func (l *Ledger) verifyShards(ctx context.Context, seed string) error {
	table, err := l.cluster.Table(seed)
	if err != nil {
		return err
	}
	bySlot := make(map[uint16][]*entry)
	for _, e := range l.entries {
		bySlot[slotOf(e.key)] = append(bySlot[slotOf(e.key)], e)
	}
	for _, n := range table {
		var owned []*entry
		for slot := range n.EachSlot {
			owned = append(owned, bySlot[slot]...)
			delete(bySlot, slot)
		}
		if len(owned) == 0 {
			continue
		}
		// A member that has just joined may still be catching up.
		if err := confirm(l.senderTo(n.Address)); err != nil {
			return fmt.Errorf("%s: %w", n.Address, err)
		}
		for _, addr := range append([]string{n.Address}, replicasOf(table, n.ID)...) {
			if err := l.verifyNode(ctx, addr, owned); err != nil {
				return err
			}
		}
	}
	if len(bySlot) > 0 {
		return fmt.Errorf("%d slots have no owner", len(bySlot))
	}
	return nil
}

func (l *Ledger) verifyNode(ctx context.Context, addr string, entries []*entry) error {
	conn, err := l.cluster.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	for batch := range slices.Chunk(entries, 200) {
		commands := [][]string{{"READONLY"}}
		for _, e := range batch {
			commands = append(commands, e.readCommand())
		}
		replies, err := lincheck.Exchange(conn, commands, false)
		if err != nil {
			return err
		}
		for i, reply := range replies[1:] {
			if reply.IsError() && strings.Contains(reply.Text, "corrupt") {
				return fmt.Errorf("%w: %s on %s: %w", ErrLost, batch[i].key, addr, reply.Err())
			}
			if reply.IsError() {
				return fmt.Errorf("%s on %s: %w", batch[i].key, addr, reply.Err())
			}
			if err := batch[i].check(addr, reply); err != nil {
				return err
			}
		}
	}
	l.verified += len(entries)
	return nil
}
