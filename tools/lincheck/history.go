package lincheck

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/cairndb/cairn/server/wire"
)

// kind determines an object's data type and operations.
type kind int

const (
	register     kind = iota // SET of unique values, GET
	counter                  // INCR, GET
	list                     // APPEND of unique tokens, GET
	group                    // three keys of one slot: transactions write all or one, or read all
	queue                    // a list: LPUSH, RPOP, LRANGE
	hash                     // a hash: HSET of three fields, HINCRBY of another one, HMGET
	unorderedSet             // a set: SADD, SPOP, SMEMBERS
	sortedSet                // a sorted set: ZADD, ZPOPMIN, ZRANGE
	geo                      // GEOADD; otherwise modelled like unorderedSet
	hll                      // PFADD, PFCOUNT
	stream                   // a stream with a consumer group: XADD, XRANGE, XGROUP CREATE, XREADGROUP, XACK
	// The remaining kinds are modelled as counters; see counterType.
	document
	series
	array
	bloom
	cuckoo
	countMin
	topK
	tDigest
	vectorSet
	suggestions
	kinds
)

func (k kind) String() string { return kindNames[k] }

// kindNames holds the name of each kind. Collections are named after their data type.
var kindNames = [kinds]string{
	"register", "counter", "appends", "transactions", "list", "hash", "set", "zset", "geo", "hll", "stream",
	"json", "series", "array", "bloom", "cuckoo", "cms", "topk", "tdigest", "vectorset", "suggest",
}

// collection reports whether the kind is modelled in types.go.
func (k kind) collection() bool { return k >= queue && k <= stream }

// counts reports whether the kind is modelled as a counter.
func (k kind) counts() bool { return k == counter || k >= document }

// action is the type of an operation.
type action int

const (
	read        action = iota
	write              // SET, INCR, APPEND, or the transaction SET a v, SET b v, INCR n
	partial            // group: SET a v only; hash: HINCRBY; stream: XGROUP CREATE
	take               // collection: RPOP, SPOP, ZPOPMIN, XREADGROUP
	xack               // stream: XACK
	readPending        // stream: read the pending entries
)

// operation is the input of an operation. value is the value written or, for XACK, the value of the
// entry with the given id.
type operation struct {
	action action
	value  string
	id     string
}

// reads reports whether the operation changes nothing.
func (op operation) reads() bool { return op.action == read || op.action == readPending }

// observed is the output of an operation: the object's state, or the part of it that a write's
// reply reveals.
type observed struct {
	known bool
	text  string // for a read, the object's complete state
}

// Object is a key, or a group of keys, and its history.
type Object struct {
	kind kind
	name string // hash tag of the object's keys

	epoch time.Time // times in the history are relative to it

	users int // operations in flight; guarded by Workload.mu

	mu        sync.Mutex
	history   []porcupine.Operation
	unknowns  int
	delivered []entry // stream entries delivered to the consumer group
	created   time.Time
}

// key returns the object's key. A group has three keys, distinguished by field.
func (o *Object) key(field string) string { return "{" + o.name + "}" + field }

// Name returns the object's unique name.
func (o *Object) Name() string { return o.name }

// Slot returns the slot of the object's keys.
func (o *Object) Slot() uint16 { return slotOf(o.name) }

// commands returns the commands that implement op.
func (o *Object) commands(op operation) [][]string {
	k := o.key("")
	if t, ok := counterTypes[o.kind]; ok {
		return t.commands(k, op)
	}
	switch {
	case o.kind.collection():
		return [][]string{o.collectionCommands(op)}
	case o.kind == group && op.action == read:
		return [][]string{{"MGET", o.key("a"), o.key("b"), o.key("n")}}
	case o.kind == group && op.action == partial:
		return [][]string{{"SET", o.key("a"), op.value}}
	case o.kind == group:
		return [][]string{{"SET", o.key("a"), op.value}, {"SET", o.key("b"), op.value}, {"INCR", o.key("n")}}
	case op.action == read:
		return [][]string{{"GET", k}}
	case o.kind == register:
		return [][]string{{"SET", k, op.value}}
	case o.kind == counter:
		return [][]string{{"INCR", k}}
	default:
		return [][]string{{"APPEND", k, op.value}}
	}
}

// observe converts replies to an operation's output.
func (o *Object) observe(op operation, replies []wire.Value) observed {
	v := replies[len(replies)-1]
	if t, ok := counterTypes[o.kind]; ok {
		return observed{true, t.observe(v)}
	}
	if o.kind.collection() {
		return observed{true, o.observeCollection(op, v)}
	}
	if o.kind == group && op.action == read {
		return observed{true, strings.Join(v.Strings(), ",")}
	}
	return observed{true, v.Text}
}

// record adds an operation by the given worker to the history. A write with an unknown outcome
// stays open until the end of the history. A read with an unknown outcome is dropped.
func (o *Object) record(worker int, op operation, r result) {
	if r.Outcome == rejected || r.Outcome == unknown && op.reads() {
		return
	}
	p := porcupine.Operation{ClientId: worker, Input: op, Call: int64(r.call.Sub(o.epoch)), Output: observed{}, Return: math.MaxInt64, Metadata: r.By}
	o.mu.Lock()
	defer o.mu.Unlock()
	if r.Outcome == Acknowledged {
		p.Output, p.Return = o.observe(op, r.Replies), int64(r.end.Sub(o.epoch))
		if o.kind == stream && op.action == take {
			o.delivered = append(o.delivered, entries(r.Replies[0])...)
		}
	} else {
		o.unknowns++
	}
	o.history = append(o.history, p)
}

// full reports whether the object should be retired. The cost of checking a history grows with the
// number of unknown outcomes.
func (o *Object) full() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	limit := maxUnknown
	if o.kind == unorderedSet || o.kind == geo {
		limit = maxUnknownTakes
	}
	return len(o.history) >= maxHistory || o.unknowns >= limit
}

const (
	maxHistory = 500
	maxUnknown = 8
	// maxUnknownTakes is the limit for kinds with random pops, where each unknown pop may have
	// removed any member.
	maxUnknownTakes = 3
)

// state is the model state of an object. text is the value of a register, counter or appended
// string, or the joined fields of a group. indeterminate is set if nothing is known about the
// state.
type state struct {
	text          string
	indeterminate bool
	group         int    // stream: number of entries delivered, noGroup or indeterminateGroup
	pending       string // stream: entries delivered but not acknowledged
}

// initial returns the state of an object that has never been written.
func initial(k kind) state {
	switch k {
	case group:
		return state{text: ",,"}
	case hash:
		return state{text: ",,,"}
	case stream:
		return state{group: noGroup}
	}
	return state{}
}

// apply is the sequential specification. It reports whether the operation's output is valid in
// state s, and returns the next state.
func apply(k kind, s state, op operation, out observed) (bool, state) {
	if op.action == read {
		if s.indeterminate {
			return true, state{text: out.text, group: indeterminateGroup}
		}
		return readMatches(k, s, out), s
	}
	if k.collection() {
		return applyCollection(k, s, op, out)
	}
	switch {
	case k == register:
		return true, state{text: op.value}
	case k.counts():
		return applyCounter(s, out)
	case k == list:
		if s.indeterminate { // the reply is only the length
			return true, s
		}
		s.text += op.value
		return !out.known || out.text == strconv.Itoa(len(s.text)), s
	default:
		return applyGroup(s, op, out)
	}
}

func applyCounter(s state, out observed) (bool, state) {
	if s.indeterminate {
		return true, state{text: out.text, indeterminate: !out.known}
	}
	s.text = increment(s.text)
	return !out.known || out.text == s.text, s
}

func applyGroup(s state, op operation, out observed) (bool, state) {
	if s.indeterminate {
		return true, s
	}
	f := strings.SplitN(s.text, ",", 3)
	f[0] = op.value
	if op.action == write {
		f[1], f[2] = op.value, increment(f[2])
		if out.known && out.text != f[2] {
			return false, s
		}
	}
	return true, state{text: strings.Join(f, ",")}
}

func increment(s string) string {
	n, _ := strconv.Atoi(s) // "" is 0
	return strconv.Itoa(n + 1)
}

func describe(op operation, out observed) string {
	text := []string{"read", "write", "partial", "take", "ack", "pending"}[op.action]
	if op.value != "" {
		text += " " + op.value
	}
	if !out.known {
		return text + " -> ?"
	}
	return fmt.Sprintf("%s -> %q", text, out.text)
}

// String formats the history in order of call time.
func (o *Object) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	sorted := slices.Clone(o.history)
	slices.SortFunc(sorted, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s, slot %d: %d operations, %d with unknown outcome\n", o.kind, o.key(""), o.Slot(), len(sorted), o.unknowns)
	for _, p := range sorted {
		end := "          ?"
		if p.Return != math.MaxInt64 {
			end = seconds(p.Return)
		}
		fmt.Fprintf(&b, "%s %s worker %d at %s: %s\n", seconds(p.Call), end, p.ClientId, p.Metadata, describe(p.Input.(operation), p.Output.(observed)))
	}
	return b.String()
}

func seconds(ns int64) string { return fmt.Sprintf("%11.6f", time.Duration(ns).Seconds()) }

// ReadAll reads the complete state of an object that is no longer written, and adds the reads to
// its history. It retries until ctx is done.
func (o *Object) ReadAll(ctx context.Context, c *Client) (text string, err error) {
	for _, op := range o.reads() {
		r := c.Do(ctx, o.commands(op)...)
		for r.Outcome != Acknowledged {
			if err := ctx.Err(); err != nil {
				return "", err
			}
			r = c.Do(ctx, o.commands(op)...)
		}
		o.record(-1, op, r)
		text += o.observe(op, r.Replies).text + "\n"
	}
	return text, nil
}

// reads returns the operations that together read an object's complete state.
func (o *Object) reads() []operation {
	if o.kind == stream {
		return []operation{{action: read}, {action: readPending}}
	}
	return []operation{{action: read}}
}

// Keys returns all keys of the object.
func (o *Object) Keys() []string {
	if o.kind == group {
		return []string{o.key("a"), o.key("b"), o.key("n")}
	}
	return []string{o.key("")}
}
