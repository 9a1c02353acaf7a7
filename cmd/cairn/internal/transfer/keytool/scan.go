package keytool

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/throttle"
	"github.com/cairndb/cairn/server/wire"
)

// DefaultRate and DefaultDeleteRate are values for a Selection that use a fraction of one core on
// each node.
const (
	DefaultRate       = 1_000_000
	DefaultDeleteRate = 50_000
)

// stepKeys is the number of keys in a step, which takes a few milliseconds.
const stepKeys = 4096

// Selection specifies which keys an operation covers, and how fast it runs.
type Selection struct {
	DB int
	// Match is a glob pattern. If it is empty, all keys match.
	Match string
	// Rate limits the keys that each node examines per second, matching or not. 0 is unlimited.
	Rate int64
	// DeleteRate limits the keys that Delete deletes per second on each node. 0 is unlimited.
	DeleteRate int64
	// Progress, if set, is called after each step, by one goroutine at a time.
	Progress func(examined, total int64)
}

// Key describes a key.
type Key struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	ExpireAt int64  `json:"expire_at_ms"` // unix milliseconds, or 0
	Bytes    int64  `json:"bytes"`        // as stored, before compression
	// Payload is the DUMP payload, if it was requested and the value is not stored in sub-keys.
	Payload string `json:"-"`
}

func parseKeys(list wire.Value) []Key {
	found := make([]Key, 0, len(list.Elems))
	for _, v := range list.Elems {
		if e := v.Elems; len(e) >= 5 {
			found = append(found, Key{e[0].Text, e[1].Text, e[2].Int(), e[3].Int(), e[4].Text})
		}
	}
	return found
}

// span is a range of SCAN cursors. to is exclusive.
type span struct{ from, to uint64 }

func slotSpan(slot uint16) span { return span{keys.Cursor(slot, 0), keys.Cursor(slot+1, 0)} }

func slotOf(cursor uint64) uint16 {
	slot, _ := keys.ParseCursor(cursor)
	return slot
}

// reply is one node's reply to a step.
type reply struct {
	wire.Value
	node string
}

// nodeLimit limits a rate separately for each node.
type nodeLimit struct {
	rate int64 // per second; 0 is unlimited

	mu    sync.Mutex
	nodes map[string]*throttle.Throttle
}

// batch reduces n to the amount of work that the rate allows in about a tenth of a second.
func (l *nodeLimit) batch(n int64) int64 {
	if l.rate > 0 {
		return min(n, l.rate/10+1)
	}
	return n
}

// wait pauses for as long as n units of work on a node require.
func (l *nodeLimit) wait(ctx context.Context, node string, n int) error {
	l.mu.Lock()
	if l.nodes == nil {
		l.nodes = map[string]*throttle.Throttle{}
	}
	t := l.nodes[node]
	if t == nil {
		t = throttle.New(func() int64 { return l.rate })
		l.nodes[node] = t
	}
	l.mu.Unlock()
	return t.Wait(ctx, n)
}

// walker runs the steps of one operation.
type walker struct {
	client *Client
	Selection
	subcommand      string
	options         []string
	limit           nodeLimit
	mu              sync.Mutex
	examined, total int64
	// covered and cursors are the cursors that walk has covered, and that it will cover.
	covered, cursors uint64
}

func (c *Client) newWalker(s Selection, subcommand string, options ...string) *walker {
	if s.Match != "" {
		options = append(options, "MATCH", s.Match)
	}
	return &walker{client: c, Selection: s, subcommand: subcommand, options: options, limit: nodeLimit{rate: s.Rate}}
}

// step examines about count keys at the start of a span, and returns the span that it covered.
//
// If the slot is being migrated key by key, there are two replies for that span. Keys move only
// from the source to the target, so reading them in this order misses none.
func (w *walker) step(ctx context.Context, s span, count int64, options ...string) (replies []reply, covered span, err error) {
	count = w.limit.batch(min(count, stepKeys))
	request := func(more ...string) []string {
		return slices.Concat([]string{"CAIRN.KEYS", w.subcommand, strconv.FormatUint(s.from, 10), strconv.FormatUint(s.to, 10),
			"COUNT", strconv.FormatInt(count, 10)}, w.options, options, more)
	}
	_, err = w.client.route(ctx, slotOf(s.from), func(source wire.Hop) (wire.Value, error) {
		for {
			v, err := w.client.call(ctx, source, w.DB, request()...)
			if err != nil {
				return v, err
			}
			if err := s.shorten(v); err != nil {
				return v, err
			}
			replies = []reply{{v, source.Addr}}
			target := v.Field("migrating-to").Text
			if target == "" {
				return v, nil
			}
			target = wire.NodeAddr(target, source.Addr)
			imported, err := w.client.call(ctx, wire.Hop{Addr: target}, w.DB, request("IMPORTING")...)
			if to, ok := imported.Redirect(target); ok && to.Addr == source.Addr {
				return v, nil // the target is not importing, so it serves none of the keys
			}
			if err != nil {
				return v, err
			}
			sourceEnd := s.to
			if err := s.shorten(imported); err != nil {
				return v, err
			}
			if s.to == sourceEnd { // otherwise, repeat both for the shorter span
				replies = append(replies, reply{imported, target})
				return v, nil
			}
		}
	})
	if err != nil {
		return nil, s, err
	}
	return replies, s, w.account(ctx, s, replies)
}

// shorten ends the span where a step ended.
func (s *span) shorten(step wire.Value) error {
	next := uint64(step.Field("next").Int())
	if next <= s.from || next > s.to {
		return wire.ReplyError(fmt.Sprintf("CAIRN.KEYS returned the invalid cursor %d", next))
	}
	s.to = next
	return nil
}

// account reports progress, and pauses as long as the rate requires.
func (w *walker) account(ctx context.Context, covered span, replies []reply) error {
	w.mu.Lock()
	w.covered += covered.to - covered.from
	w.mu.Unlock()
	for _, r := range replies {
		n := r.Field("examined").Int()
		w.mu.Lock()
		if w.examined += n; w.Progress != nil {
			w.Progress(w.passed(), w.total)
		}
		w.mu.Unlock()
		if err := w.limit.wait(ctx, r.node, int(n)); err != nil {
			return err
		}
	}
	return nil
}

// passed estimates the keys that have been examined, or skipped for lacking the pattern's prefix.
// mu must be held.
func (w *walker) passed() int64 {
	n := w.examined
	if (w.Match != "" || slices.Contains(w.options, "SKIP")) && w.cursors > 0 {
		n = max(n, int64(float64(w.total)*float64(w.covered)/float64(w.cursors)))
	}
	return min(n, w.total)
}

// slotSet is a set of slots.
type slotSet [keys.Slots]bool

// slotsOf returns the slots that can hold keys that match all the patterns.
func slotsOf(patterns ...string) *slotSet {
	set := new(slotSet)
	for _, pattern := range patterns {
		if slot, ok := OnlySlot(pattern); ok {
			set[slot] = true
			return set
		}
	}
	for slot := range set {
		set[slot] = true
	}
	return set
}

// within returns the total size of a set of slots.
func (n *keyspaceStats) within(set *slotSet) (sum slotSize) {
	for slot, size := range n.slots {
		if set[slot] {
			sum.keys += size.keys
			sum.bytes += size.bytes
		}
	}
	return sum
}

// walk calls fn for steps that cover the slots exactly once. The shards run concurrently.
func (w *walker) walk(ctx context.Context, slots *slotSet, fn func(context.Context, span, []reply) error) error {
	// The topology only divides the work. Each step is routed when it runs.
	shards := w.client.shards()
	spans := make([][]span, len(shards)+1)
	for slot := range uint16(keys.Slots) {
		if !slots[slot] {
			continue
		}
		w.cursors += keys.CursorEnd / keys.Slots
		shardSpans := &spans[1+slices.IndexFunc(shards, func(s wire.Shard) bool { return s.Has(int(slot)) })]
		if s, n := slotSpan(slot), len(*shardSpans); n > 0 && (*shardSpans)[n-1].to == s.from {
			(*shardSpans)[n-1].to = s.to
		} else {
			*shardSpans = append(*shardSpans, s)
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, shardSpans := range spans {
		group.Go(func() error {
			for _, s := range shardSpans {
				for s.from < s.to {
					replies, covered, err := w.step(ctx, s, stepKeys)
					if err == nil {
						err = fn(ctx, covered, replies)
					}
					if err != nil {
						return err
					}
					s.from = covered.to
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// Batch is the keys that one step found on one node.
type Batch struct {
	Node string
	Keys []Key
}

// batches returns the keys of a step of CAIRN.KEYS SCAN, and the number of matching keys that the
// user may not access. A key that was migrated during the step is returned only for the source.
func batches(replies []reply) (found []Batch, denied int64) {
	seen := map[string]bool{}
	for i, r := range replies {
		denied += r.Field("denied").Int()
		b := Batch{r.node, slices.DeleteFunc(parseKeys(r.Field("keys")), func(k Key) bool { return seen[k.Name] })}
		if len(b.Keys) > 0 {
			found = append(found, b)
		}
		if i < len(replies)-1 {
			for _, k := range b.Keys {
				seen[k.Name] = true
			}
		}
	}
	return found, denied
}

// ScanOptions configures Scan.
type ScanOptions struct {
	Selection
	// Payloads requests Key.Payload, which needs the permission to run DUMP.
	Payloads bool
}

// Scan calls fn, from one goroutine at a time, with the matching keys. A key that exists throughout
// the scan is passed exactly once, and any other key at most once. Scan returns the number of
// matching keys that it skipped because the user may not read them.
func (c *Client) Scan(ctx context.Context, o ScanOptions, fn func(Batch) error) (denied int64, err error) {
	n, err := c.keyspaceStats(ctx, o.DB)
	if err != nil {
		return 0, err
	}
	w, slots := c.newWalker(o.Selection, "SCAN"), slotsOf(o.Match)
	if w.total = n.within(slots).keys; o.Payloads {
		w.options = append(w.options, "PAYLOADS")
	}
	var mu wake.Mutex // fn may send requests
	var failure error // fn is not called again after it has failed
	err = w.walk(ctx, slots, func(_ context.Context, _ span, replies []reply) error {
		found, skipped := batches(replies)
		mu.Lock()
		defer mu.Unlock()
		denied += skipped
		for _, b := range found {
			if failure == nil {
				failure = fn(b)
			}
		}
		return failure
	})
	return denied, err
}
