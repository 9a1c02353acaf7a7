package durability

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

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

// Ledger is a Check that writes keys of all core types. It records when each write was
// acknowledged, and whether WAITAOF has confirmed it on all members of its shard. After a round, it
// reads every key from every member, and judges the lost writes. Every shard needs a replica.
type Ledger struct {
	cluster lincheck.Cluster
	router  *lincheck.Router
	evicts  bool // keys with a TTL could be evicted, so there are none

	mu      sync.Mutex
	rng     *rand.Rand
	entries []*entry // those that no client is using
	acks    []*ack   // of the current round, in order
	serial  int

	acknowledged, confirmed, lost, saved int // writes
	verified                             int // copies of keys
}

// ledgerTags returns the hash tags of a ledger's keys.
func ledgerTags() (tags []string) {
	for i := range ledgerSlots {
		tags = append(tags, fmt.Sprintf("{ledger%d}", i))
	}
	return tags
}

// NewLedger writes the initial keys to a healthy cluster.
func NewLedger(ctx context.Context, c lincheck.Cluster, seed uint64) (*Ledger, error) {
	s, err := readSettings(c)
	if err != nil {
		return nil, err
	}
	l := &Ledger{cluster: c, router: lincheck.NewRouter(c), evicts: s.evicts, rng: rand.New(rand.NewPCG(seed, 1))}
	cl := lincheck.NewClient(l.router, 0)
	defer cl.Close()
	for _, tag := range ledgerTags() {
		if err := poll.Retry(ctx, verifyTimeout, func() error {
			batch := make([]*entry, initialKeys)
			for i := range batch {
				batch[i] = l.newEntry(tag)
				batch[i].written = l.nextVersion(batch[i])
			}
			l.entries = append(l.entries, batch...)
			return l.write(ctx, cl, true, batch...)
		}); err != nil {
			return nil, fmt.Errorf("writing the initial keys: %w", err)
		}
	}
	return l, nil
}

// String summarizes the writes and checks so far.
func (l *Ledger) String() string {
	return fmt.Sprintf("%d writes acknowledged, %d confirmed, %d lost, %d found in rollback files, %d copies verified",
		l.acknowledged, l.confirmed, l.lost, l.saved, l.verified)
}

func (l *Ledger) newEntry(tag string) *entry {
	l.serial++
	absent := version{shape: pick(l.rng, shapes)}
	return &entry{key: fmt.Sprint(tag, l.serial), confirmed: absent, written: absent}
}

func (l *Ledger) nextVersion(e *entry) version {
	l.serial++
	v := version{serial: l.serial, shape: e.written.shape}
	switch n := l.rng.IntN(12); {
	case n < 3 && e.written.exists():
		v.serial = 0
	case n < 7 || l.evicts:
	case n < 11 || !e.written.exists():
		v.expireAt = farFuture + 2*maxDrift*int64(v.serial%1000)
	default:
		v.expireAt = time.Now().Add(upTo(l.rng, 2*failoverTime)).UnixMilli()
	}
	return v
}

// Begin starts to create, read, overwrite and delete keys.
func (l *Ledger) Begin(ctx context.Context, _ bool) (stop func() error) {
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

// step reads a random key, and then writes it. It writes a new key instead if the state of that one
// is undecided.
func (l *Ledger) step(ctx context.Context, cl *lincheck.Client) error {
	read, written, next, wait := l.acquire()
	defer l.release(read, written)
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r := cl.Do(limited, read.written.readCommands(read.key)...)
	if r.Outcome != lincheck.Acknowledged {
		return nil
	}
	o := read.written.shape.observe(r.Replies)
	if err := read.check(r.By, o); err != nil {
		return fmt.Errorf("%w, in a read at %s", err, clock(time.Now()))
	}
	if read.ack != nil && !read.written.matches(o) {
		read.ack.missed = true
	}
	written.written = next
	_ = l.write(ctx, cl, wait, written) // the entry records the outcome
	return nil
}

// acquire takes the entries for a step out of the ledger. Only half of the writes wait for their
// confirmation, because WAITAOF hastens syncs and slows the client down.
func (l *Ledger) acquire() (read, written *entry, next version, wait bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.rng.IntN(len(l.entries))
	read, written = l.entries[i], l.entries[i]
	l.entries = slices.Delete(l.entries, i, i+1)
	if read.confirmed != read.written || l.rng.IntN(4) == 0 {
		written = l.newEntry(pick(l.rng, ledgerTags()))
	}
	return read, written, l.nextVersion(written), l.rng.IntN(2) == 0
}

func (l *Ledger) release(read, written *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.entries = append(l.entries, read); written != read && written.written.exists() {
		l.entries = append(l.entries, written)
	}
}

// write writes entries of one slot. It returns nil if the write is acknowledged and, if wait is
// set, confirmed.
func (l *Ledger) write(ctx context.Context, cl *lincheck.Client, wait bool, batch ...*entry) error {
	var commands [][]string
	for _, e := range batch {
		commands = append(commands, e.written.writeCommands(e.key)...)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	addrs := l.cluster.Addrs() // a node's port can change during the request
	sent := time.Now()
	r := cl.Do(ctx, commands...)
	if r.Outcome != lincheck.Acknowledged {
		return errors.New("the write was not acknowledged")
	}
	l.recordAcks(max(slices.Index(addrs, r.By), slices.Index(l.cluster.Addrs(), r.By)), sent, batch)
	if !wait {
		return nil
	}
	if err := confirm(func(args ...string) (wire.Value, error) { return cl.Continue(r.By, args...) }); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmed += len(batch)
	for _, e := range batch {
		e.ack.fate = survived
		e.confirmed, e.ack = e.written, nil
	}
	return nil
}

func (l *Ledger) recordAcks(machine int, sent time.Time, batch []*entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acknowledged += len(batch)
	for _, e := range batch {
		e.ack = &ack{key: e.key, version: e.written, sent: sent, at: time.Now(), by: machine}
		l.acks = append(l.acks, e.ack)
	}
}

// Verify reads every key from every member of its shard, and checks that the round has lost no more
// than it may. It retries after a failed request, but never after a wrong value.
func (l *Ledger) Verify(ctx context.Context, round *Report) (wrong error) {
	if err := poll.Retry(ctx, verifyTimeout, func() error {
		err := l.verifyShards(ctx, round.Members[0])
		if errors.Is(err, ErrLost) {
			wrong, err = err, nil
		}
		return err
	}); err != nil {
		return fmt.Errorf("%w or unreadable: %w", ErrLost, err)
	}
	if wrong != nil {
		return wrong
	}
	acks := l.acks
	l.acks = nil
	return errors.Join(checkLossless(acks, round), checkBounded(acks, round), l.checkSaved(ctx, acks, round))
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
		if err := confirm(senderTo(l.cluster, n.Address)); err != nil {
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
			commands = append(commands, e.written.readCommands(e.key)...)
		}
		sent := time.Now()
		replies, err := lincheck.Exchange(conn, commands, false)
		if err != nil {
			return err
		}
		for i, e := range batch {
			if err := e.verify(addr, replies[1+2*i:][:2], sent); err != nil {
				return err
			}
		}
	}
	l.verified += len(entries)
	return nil
}

// verify checks the replies of a member that has synced all writes. The first such member decides
// the fate of an acknowledged write, and the others must agree.
func (e *entry) verify(addr string, replies []wire.Value, sent time.Time) error {
	switch err := cmp.Or(replies[0].Err(), replies[1].Err()); {
	case err != nil && strings.Contains(err.Error(), "corrupt"):
		return fmt.Errorf("%w: %s on %s: %w", ErrLost, e.key, addr, err)
	case err != nil:
		return fmt.Errorf("%s on %s: %w", e.key, addr, err)
	}
	o := e.written.shape.observe(replies)
	if o.expireAt > 0 && o.expireAt < sent.Add(-time.Second).UnixMilli() {
		return fmt.Errorf("%w: %s on %s has outlived its TTL: %v", ErrLost, e.key, addr, o)
	}
	if err := e.check(addr, o); err != nil || e.ack == nil {
		return err
	}
	switch {
	case !e.written.matches(o):
		e.ack.fate, e.written = lost, e.confirmed
	case !e.confirmed.matches(o):
		e.ack.fate = survived
	}
	e.confirmed, e.ack = e.written, nil
	return nil
}
