package lincheck

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/cairndb/cairn/server/wire"
)

// This file models the collection types. As for all objects, written values are unique. The take
// action removes one value.

// noGroup means that the consumer group does not exist, and indeterminateGroup that its state is
// unknown.
const (
	noGroup            = -1
	indeterminateGroup = -2
)

// collectionCommands returns the command that implements op on a collection.
func (o *Object) collectionCommands(op operation) []string {
	k := o.key("")
	switch o.kind {
	case queue:
		return op.choose([]string{"LRANGE", k, "0", "-1"}, []string{"LPUSH", k, op.value}, nil, []string{"RPOP", k})
	case hash:
		f := "f" + strconv.Itoa(len(op.value)%3)
		return op.choose([]string{"HMGET", k, "f0", "f1", "f2", "n"}, []string{"HSET", k, f, op.value}, []string{"HINCRBY", k, "n", "1"}, nil)
	case unorderedSet:
		return op.choose([]string{"SMEMBERS", k}, []string{"SADD", k, op.value}, nil, []string{"SPOP", k})
	case sortedSet:
		return op.choose([]string{"ZRANGE", k, "0", "-1"}, []string{"ZADD", k, op.score(), op.value}, nil, []string{"ZPOPMIN", k})
	case geo:
		return op.choose([]string{"ZRANGE", k, "0", "-1"}, []string{"GEOADD", k, op.score(), "45", op.value}, nil, []string{"ZPOPMIN", k})
	case hll:
		return op.choose([]string{"PFCOUNT", k}, []string{"PFADD", k, op.value}, nil, nil)
	case stream:
		return op.choose([]string{"XRANGE", k, "-", "+"}, []string{"XADD", k, "*", "v", op.value}, []string{"XGROUP", "CREATE", k, "g", "0", "MKSTREAM"},
			[]string{"XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", k, ">"}, []string{"XACK", k, "g", op.id},
			[]string{"XREADGROUP", "GROUP", "g", "c", "STREAMS", k, "0"})
	default:
		panic("no commands for kind " + o.kind.String())
	}
}

func (op operation) choose(commands ...[]string) []string { return commands[op.action] }

// score derives a score from the member's numeric prefix, scaled to be a valid longitude.
func (op operation) score() string {
	number, _, _ := strings.Cut(op.value, "-")
	n, _ := strconv.Atoi(number)
	return strconv.FormatFloat(float64(n)/10000, 'f', -1, 64)
}

// observeCollection converts the reply to a collection operation to its output.
func (o *Object) observeCollection(op operation, v wire.Value) string {
	switch {
	case v.IsError():
		kind, _, _ := strings.Cut(v.Text, " ")
		return kind
	case o.kind == stream && (op.reads() || op.action == take):
		var values []string
		for _, e := range entries(v) {
			values = append(values, e.value)
		}
		return strings.Join(values, ",")
	case op.action == take && len(v.Elems) > 0: // ZPOPMIN, with the score
		return v.Elems[0].Text
	case op.action == read && o.kind != hll:
		items := v.Strings()
		if o.kind == unorderedSet || o.kind == geo {
			slices.Sort(items)
		}
		return strings.Join(items, ",")
	}
	return v.Text
}

// entry is a stream entry.
type entry struct{ id, value string }

// entries parses a reply to XRANGE or XREADGROUP.
func entries(v wire.Value) (all []entry) {
	if len(v.Elems) == 1 && len(v.Elems[0].Elems) == 2 && v.Elems[0].Elems[0].Kind == '$' && strings.HasPrefix(v.Elems[0].Elems[0].Text, "{") {
		v = v.Elems[0].Elems[1]
	}
	for _, e := range v.Elems {
		if len(e.Elems) == 2 && len(e.Elems[1].Elems) == 2 {
			all = append(all, entry{e.Elems[0].Text, e.Elems[1].Elems[1].Text})
		}
	}
	return all
}

func items(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, ",")
}

// applyCollection is the sequential specification of writes to a collection.
func applyCollection(k kind, s state, op operation, out observed) (bool, state) {
	if s.indeterminate {
		return true, s
	}
	switch k {
	case hash:
		return applyFields(s, op, out)
	case hll:
		n, _ := strconv.Atoi(s.text)
		s.text = strconv.Itoa(n + 1)
		return true, s
	case stream:
		return applyStream(s, op, out)
	}
	all := items(s.text)
	if op.action == write {
		all = slices.Concat([]string{op.value}, all)
		if k != queue {
			slices.Sort(all)
		}
		want := "1"
		if k == queue {
			want = strconv.Itoa(len(all))
		}
		s.text = strings.Join(all, ",")
		return !out.known || out.text == want, s
	}
	return applyTake(k, s, all, out)
}

// applyTake removes the last element of a queue, the first member of a sorted set, or any member of
// a bag.
func applyTake(k kind, s state, all []string, out observed) (bool, state) {
	if len(all) == 0 {
		return !out.known || out.text == "", s
	}
	at := 0
	switch {
	case k == queue:
		at = len(all) - 1
	case k != sortedSet && out.known:
		at = slices.Index(all, out.text)
	case k != sortedSet: // takeAny enumerates the possible states
		return false, s
	}
	if at < 0 || out.known && all[at] != out.text {
		return false, s
	}
	s.text = strings.Join(slices.Delete(all, at, at+1), ",")
	return true, s
}

// takeAny returns the possible states after an SPOP with an unknown outcome.
func takeAny(s state) (after []state) {
	all := items(s.text)
	for i := range all {
		after = append(after, state{text: strings.Join(slices.Delete(slices.Clone(all), i, i+1), ",")})
	}
	if len(all) == 0 {
		after = append(after, s)
	}
	return after
}

// nondeterministicModel returns the model for kinds with random pops.
func nondeterministicModel(k kind, from state, apply specification) porcupine.Model {
	m := porcupine.NondeterministicModel{
		Init: func() []any { return []any{from} },
		Step: func(s, in, out any) (next []any) {
			before, op, o := s.(state), in.(operation), out.(observed)
			if op.action == take && !o.known && !before.indeterminate {
				for _, after := range takeAny(before) {
					next = append(next, after)
				}
				return next
			}
			if ok, after := apply(k, before, op, o); ok {
				next = append(next, after)
			}
			return next
		},
		DescribeOperation: func(in, out any) string { return describe(in.(operation), out.(observed)) },
	}
	return m.ToModel()
}

func applyFields(s state, op operation, out observed) (bool, state) {
	f := strings.SplitN(s.text, ",", 4)
	if op.action == partial {
		f[3] = increment(f[3])
		s.text = strings.Join(f, ",")
		return !out.known || out.text == f[3], s
	}
	at := len(op.value) % 3
	want := "0"
	if f[at] == "" {
		want = "1"
	}
	f[at] = op.value
	s.text = strings.Join(f, ",")
	return !out.known || out.text == want, s
}

// applyStream is the sequential specification of a stream. The consumer group delivers each entry
// once, in order, and the entry is pending until it is acknowledged.
func applyStream(s state, op operation, out observed) (bool, state) {
	all := items(s.text)
	switch {
	case op.action == write:
		s.text = strings.Join(append(all, op.value), ",")
		return true, s
	case s.group == indeterminateGroup:
		return true, s
	case op.action == partial: // XGROUP CREATE
		created := s.group == noGroup
		if created {
			s.group = 0
		}
		return !out.known || (out.text == "OK") == created, s
	case op.action == xack:
		left := items(s.pending)
		at := slices.Index(left, op.value)
		if at < 0 {
			return !out.known || out.text == "0", s
		}
		s.pending = strings.Join(slices.Delete(left, at, at+1), ",")
		return !out.known || out.text == "1", s
	case s.group == noGroup:
		return !out.known || out.text == "NOGROUP", s
	case op.action == readPending:
		return out.text == s.pending, s
	case s.group >= len(all):
		return !out.known || out.text == "", s
	}
	s.pending = strings.Join(append(items(s.pending), all[s.group]), ",")
	s.group++
	return !out.known || out.text == all[s.group-1], s
}

// readMatches reports whether a read's reply matches the state. For a HyperLogLog, the reply is an
// estimate.
func readMatches(k kind, s state, out observed) bool {
	if k != hll {
		return s.text == out.text
	}
	n, _ := strconv.Atoi(s.text)
	got, err := strconv.Atoi(out.text)
	return err == nil && max(got-n, n-got) <= 2+n/20
}

// possibleCollection reports whether the given writes can explain the contents that were read.
func (o *Object) possibleCollection(text string, written map[string]bool, increments int) bool {
	switch o.kind {
	case hll:
		n, err := strconv.Atoi(text)
		return err == nil && n <= increments+2+increments/20
	case hash:
		f := strings.SplitN(text, ",", 4)
		n, _ := strconv.Atoi(f[3])
		return written[f[0]] && written[f[1]] && written[f[2]] && n <= increments
	}
	seen := make(map[string]bool)
	for _, item := range items(text) {
		if !written[item] || seen[item] {
			return false
		}
		seen[item] = true
	}
	return true
}

// collectionOperation returns a random operation on a collection.
func (w *worker) collectionOperation(o *Object) operation {
	op := operation{action: write, value: fmt.Sprintf("%06d-%d;", w.count, w.id)}
	n := w.rng.IntN(4)
	switch {
	case o.kind == hash:
		op.value += strings.Repeat("x", w.rng.IntN(3))
		if n == 0 {
			op = operation{action: partial}
		}
	case o.kind == hll:
	case o.kind == stream && w.rng.IntN(15) == 0:
		op = operation{action: partial}
	case o.kind == stream && n == 0:
		op = o.acknowledgement(w.rng)
	case n < 2:
		op = operation{action: take}
	}
	return op
}

// acknowledgement returns either an XACK of a delivered entry, which may already be acknowledged,
// or a read of the pending entries.
func (o *Object) acknowledgement(rng *rand.Rand) operation {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.delivered) == 0 || rng.IntN(3) == 0 {
		return operation{action: readPending}
	}
	e := pick(rng, o.delivered)
	return operation{action: xack, value: e.value, id: e.id}
}
