package lincheck

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/bubble"
)

// step is an operation in a synthetic history.
type step struct {
	call, end int64 // end is 0 for an unknown outcome
	op        operation
	out       string
	by        string
}

func history(k kind, steps ...step) *Object {
	o := &Object{kind: k, name: "synthetic"}
	for i, s := range steps {
		p := porcupine.Operation{ClientId: i, Input: s.op, Call: s.call, Output: observed{s.end > 0, s.out}, Return: s.end, Metadata: s.by}
		if s.end == 0 {
			p.Return = math.MaxInt64
		}
		o.history = append(o.history, p)
	}
	return o
}

func get() operation { return operation{action: read} }

func put(value string) operation { return operation{action: write, value: value} }

func partOf(value string) operation { return operation{action: partial, value: value} }

func remove() operation { return operation{action: take} }

func ack(value string) operation { return operation{action: xack, value: value} }

func pendingEntries() operation { return operation{action: readPending} }

func one(steps ...step) []step { return steps }

func at(call, end int64, op operation, out string) step { return step{call, end, op, out, "a"} }

// TestEveryTypeIsCovered checks that every data type has an object kind, and that every kind has
// commands.
func TestEveryTypeIsCovered(t *testing.T) {
	t.Parallel()
	used := map[string]bool{types.TypeName(keys.TypeString): true} // the kinds that are not collections
	for k := range kinds {
		used[k.String()] = true
		(&Object{kind: k}).commands(get())
	}
	for _, of := range keys.Types {
		if !used[types.TypeName(of)] {
			t.Errorf("no object is a %s", types.TypeName(of))
		}
	}
}

// TestChecker runs the checker on valid and invalid histories.
func TestChecker(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name  string
		kind  kind
		steps []step
		right bool
	}{
		{"a lost write", register, one(at(1, 2, put("x"), "OK"), at(3, 4, put("y"), "OK"), at(5, 6, get(), "x")), false},
		{"a stale read", register, one(at(1, 2, put("x"), "OK"), at(3, 4, get(), "")), false},
		{"a read concurrent with a write", register, one(at(1, 9, put("x"), "OK"), at(3, 4, get(), ""), at(5, 6, get(), "x")), true},
		{"an unknown write that comes late", register, one(at(1, 0, put("x"), ""), at(2, 3, get(), ""), at(4, 5, get(), "x")), true},
		{"an unknown write that disappears", register, one(at(1, 0, put("x"), ""), at(2, 3, get(), "x"), at(4, 5, get(), "")), false},
		{"counted twice", counter, one(at(1, 2, put(""), "1"), at(3, 4, get(), "2")), false},
		{"counted, unknown", counter, one(at(1, 2, put(""), "1"), at(1, 0, put(""), ""), at(3, 4, get(), "2")), true},
		{"a lost count", counter, one(at(1, 2, put(""), "1"), at(3, 4, put(""), "1")), false},
		{"appended twice", list, one(at(1, 2, put("a;"), "2"), at(3, 4, get(), "a;a;")), false},
		{"appended", list, one(at(1, 2, put("a;"), "2"), at(1, 3, put("b;"), "4"), at(4, 5, get(), "a;b;")), true},
		{"half a transaction", group, one(at(1, 2, put("x"), "1"), at(1, 0, put("y"), ""), at(3, 4, get(), "y,x,1")), false},
		{"a whole transaction and a part", group, one(at(1, 2, put("x"), "1"), at(3, 4, partOf("y"), "OK"), at(5, 6, get(), "y,x,1")), true},
		{"taken twice", queue, one(at(1, 2, put("a"), "1"), at(3, 4, remove(), "a"), at(5, 6, remove(), "a")), false},
		{"taken in the wrong order", queue, one(at(1, 2, put("a"), "1"), at(3, 4, put("b"), "2"), at(5, 6, remove(), "b")), false},
		{"taken, unknown", queue, one(at(1, 2, put("a"), "1"), at(3, 0, remove(), ""), at(4, 5, get(), "a"), at(6, 7, get(), "")), true},
		{"a lost field", hash, one(at(1, 2, put("a"), "1"), at(3, 4, partOf(""), "1"), at(5, 6, get(), ",,,1")), false},
		{"fields", hash, one(at(1, 2, put("a"), "1"), at(3, 4, partOf(""), "1"), at(5, 6, get(), ",a,,1")), true},
		{"any is taken", unorderedSet, one(at(1, 2, put("a"), "1"), at(3, 4, put("b"), "1"), at(5, 6, remove(), "a"), at(7, 8, get(), "b")), true},
		{"any is taken, unknown", unorderedSet, one(at(1, 2, put("a"), "1"), at(3, 4, put("b"), "1"), at(5, 0, remove(), ""), at(7, 8, get(), "b")), true},
		{"a member comes back", unorderedSet, one(at(1, 2, put("a"), "1"), at(3, 4, remove(), "a"), at(5, 6, get(), "a")), false},
		{"the first is taken", sortedSet, one(at(1, 2, put("2"), "1"), at(3, 4, put("1"), "1"), at(5, 6, remove(), "2")), false},
		{"an estimate", hll, one(at(1, 2, put("a"), "1"), at(3, 4, get(), "1")), true},
		{"no estimate", hll, one(at(1, 2, put("a"), "1"), at(3, 4, get(), "9")), false},
		{"delivered once", stream, one(at(1, 2, put("a"), "1-1"), at(3, 4, partOf(""), "OK"), at(5, 6, remove(), "a"), at(7, 8, remove(), "")), true},
		{"delivered twice", stream, one(at(1, 2, put("a"), "1-1"), at(3, 4, partOf(""), "OK"), at(5, 6, remove(), "a"), at(7, 8, remove(), "a")), false},
		{"acknowledged", stream, one(at(1, 2, put("a"), "1-1"), at(3, 4, partOf(""), "OK"), at(5, 6, remove(), "a"), at(7, 8, ack("a"), "1"), at(9, 10, ack("a"), "0"), at(11, 12, pendingEntries(), "")), true},
		{"pending again after XACK", stream, one(at(1, 2, put("a"), "1-1"), at(3, 4, partOf(""), "OK"), at(5, 6, remove(), "a"), at(7, 8, ack("a"), "1"), at(9, 10, pendingEntries(), "a")), false},
		{"pending entry lost", stream, one(at(1, 2, put("a"), "1-1"), at(3, 4, partOf(""), "OK"), at(5, 6, remove(), "a"), at(7, 8, pendingEntries(), "")), false},
		{"delivered, unknown", stream, one(at(1, 2, put("a"), "1-1"), at(3, 4, partOf(""), "OK"), at(5, 0, remove(), ""), at(7, 8, pendingEntries(), "a")), true},
		{"a lost group", stream, one(at(1, 2, put("a"), "1-1"), at(3, 4, partOf(""), "OK"), at(5, 6, remove(), "NOGROUP")), false},
	} {
		if got := history(test.kind, test.steps...).Check(); (got == porcupine.Ok) != test.right {
			t.Errorf("%s: %v", test.name, got)
		}
	}
}

// TestWeakChecker is like TestChecker for the guarantees without replica acknowledgements.
func TestWeakChecker(t *testing.T) {
	t.Parallel()
	begin := time.Unix(0, 0)
	tenures := []tenure{{"a", 1, begin, begin.Add(100)}, {"b", 2, begin.Add(200), time.Time{}}}
	on := func(node string, s step) step { s.by = node; return s }
	for _, test := range []struct {
		name  string
		kind  kind
		steps []step
		wrong string
	}{
		{"lost by a failover", register, one(at(1, 2, put("x"), "OK"), at(3, 4, put("y"), "OK"), on("b", at(205, 206, get(), "x"))), ""},
		{"lost without one", register, one(at(1, 2, put("x"), "OK"), at(3, 4, put("y"), "OK"), at(5, 6, get(), "x")), "not linearizable"},
		{"never written", register, one(at(1, 2, put("x"), "OK"), at(5, 6, get(), "z")), "never written"},
		{"counted too much", counter, one(at(1, 2, put(""), "1"), on("b", at(205, 206, get(), "2"))), "never written"},
		{"a count goes back", counter, one(at(1, 2, put(""), "1"), at(3, 4, put(""), "2"), on("b", at(205, 206, put(""), "2")), on("b", at(207, 208, get(), "2"))), ""},
		{"two primaries", register, one(on("b", at(205, 206, put("x"), "OK")), on("a", at(207, 208, put("y"), "OK"))), "during the tenure of b"},
		{"a write that spans the end of a tenure", list, one(at(90, 110, put("x;"), "2"), at(92, 94, get(), "x;")), ""},
		{"appended twice", list, one(at(1, 2, put("x;"), "2"), on("b", at(205, 206, get(), "x;x;"))), "never written"},
	} {
		got := history(test.kind, test.steps...).checkWeakly(tenures, begin)
		if got == "" != (test.wrong == "") || !strings.Contains(got, test.wrong) {
			t.Errorf("%s: %q", test.name, got)
		}
	}
}

// TestManyUnknownWrites checks that the checker reaches a verdict on ordered collections without
// trying every order of the writes that were never applied.
func TestManyUnknownWrites(t *testing.T) {
	t.Parallel()
	for _, k := range []kind{queue, stream} {
		for final, want := range map[string]porcupine.CheckResult{"a;": porcupine.Ok, "": porcupine.Illegal} {
			steps := append(unknownWrites(12), at(20, 21, put("a;"), "1"), at(22, 23, get(), final))
			if got := history(k, steps...).Check(); got != want {
				t.Errorf("%v that ends as %q: got %v, want %v", k, final, got, want)
			}
		}
	}
	// A write that no read shows may still have been applied, and then removed.
	steps := append(unknownWrites(1), at(2, 3, put("a;"), "2"), at(4, 0, remove(), ""), at(5, 6, get(), "a;"))
	if got := history(queue, steps...).Check(); got != porcupine.Ok {
		t.Errorf("got %v, want %v", got, porcupine.Ok)
	}
}

// TestAppendShownOnlyByLength checks that an append with an unknown outcome is not omitted if the
// reply to a later append depends on it.
func TestAppendShownOnlyByLength(t *testing.T) {
	t.Parallel()
	for length, want := range map[string]porcupine.CheckResult{"2": porcupine.Ok, "4": porcupine.Ok, "5": porcupine.Illegal} {
		if got := history(list, at(0, 0, put("a;"), ""), at(1, 2, put("b;"), length)).Check(); got != want {
			t.Errorf("length %s: got %v, want %v", length, got, want)
		}
	}
}

// TestCheckEndsInVirtualTime checks that a search that is too long ends although its timeout never
// expires.
func TestCheckEndsInVirtualTime(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		steps := unknownWrites(14)
		var values []string
		for _, s := range slices.Backward(steps) {
			values = append(values, s.op.value)
		}
		o := history(stream, append(steps, at(20, 21, get(), strings.Join(values, ",")))...)
		if got := check(stream, initial(stream), o.prunedHistory(), 1000); got != porcupine.Unknown {
			t.Errorf("got %v, want %v", got, porcupine.Unknown)
		}
	})
}

func unknownWrites(n int) (steps []step) {
	for i := range n {
		steps = append(steps, at(int64(i), 0, put(fmt.Sprintf("%02d;", i)), ""))
	}
	return steps
}
