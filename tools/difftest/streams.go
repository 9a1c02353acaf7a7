package main

import (
	"slices"
	"strconv"

	"github.com/cairndb/cairn/server/wire"
)

// timeTolerance is how far apart the servers' clocks may be between their executions, in
// milliseconds.
const timeTolerance = 5000

func closeTimes(redis, cairn wire.Value) bool {
	a, err1 := strconv.ParseInt(redis.Text, 10, 64)
	b, err2 := strconv.ParseInt(cairn.Text, 10, 64)
	return err1 == nil && err2 == nil && redis.Kind == cairn.Kind && a-b <= timeTolerance && b-a <= timeTolerance
}

// sameRows compares rows of a list, in each of which the field at is a time.
func sameRows(at int, redis, cairn wire.Value) bool {
	return redis.Kind == cairn.Kind && redis.Null == cairn.Null && slices.EqualFunc(redis.Elems, cairn.Elems, func(a, b wire.Value) bool {
		return a.Kind == b.Kind && len(a.Elems) > at && len(a.Elems) == len(b.Elems) && closeTimes(a.Elems[at], b.Elems[at]) &&
			sameBut(at, a.Elems, b.Elems)
	})
}

func sameBut(at int, a, b []wire.Value) bool {
	for i := range a {
		if i != at && !a[i].Equal(b[i]) {
			return false
		}
	}
	return true
}

func samePending(args []string, redis, cairn wire.Value) bool {
	return len(args) > 3 && sameRows(2, redis, cairn)
}

// sameDescription compares what XINFO says, but for how Redis's tree looks inside, times, what only
// 7.2 says, and consumers that have nothing: 7.2 makes one also when it gets nothing.
func sameDescription(args []string, redis, cairn wire.Value) bool {
	if redis.Kind != cairn.Kind {
		return false
	}
	if len(redis.Elems) == 0 || redis.Elems[0].Kind == '$' {
		a, b := pairs(redis), pairs(cairn)
		return sameMaps(a, b)
	}
	rows := func(v wire.Value) (kept []wire.Value) {
		for _, row := range v.Elems {
			if _, consumer := pairs(row)["idle"]; !consumer || pairs(row)["pending"].Text != "0" {
				kept = append(kept, row)
			}
		}
		return kept
	}
	return slices.EqualFunc(rows(redis), rows(cairn), func(a, b wire.Value) bool {
		return a.Kind == b.Kind && sameMaps(pairs(a), pairs(b))
	})
}

func sameMaps(redis, cairn map[string]wire.Value) bool {
	for name, a := range redis {
		b, ok := cairn[name]
		if !ok || !sameValue(name, a, b) {
			return false
		}
	}
	return true
}

func sameValue(name string, a, b wire.Value) bool {
	switch {
	case name == "radix-tree-nodes":
		return a.Kind == b.Kind
	case name == "lag" || name == "entries-read":
		return true // miscounted by Redis once entries were deleted
	case name == "idle" || name == "seen-time":
		// 7.0 does not count what got nothing.
		return a.Kind == b.Kind
	case name == "consumers" && a.Kind == ':':
		return b.Kind == ':'
	case name == "consumers":
		return sameConsumers(a, b)
	case name == "groups" && a.Kind == '*':
		return slices.EqualFunc(a.Elems, b.Elems, func(a, b wire.Value) bool { return a.Kind == b.Kind && sameMaps(pairs(a), pairs(b)) })
	case name == "pending" && a.Kind == '*' && len(a.Elems) > 0:
		return sameRows(len(a.Elems[0].Elems)-2, a, b)
	}
	return a.Equal(b)
}

func sameConsumers(redis, cairn wire.Value) bool {
	busy := func(v wire.Value) (kept []wire.Value) {
		for _, row := range v.Elems {
			if pairs(row)["pel-count"].Text != "0" {
				kept = append(kept, row)
			}
		}
		return kept
	}
	return slices.EqualFunc(busy(redis), busy(cairn), func(a, b wire.Value) bool { return a.Kind == b.Kind && sameMaps(pairs(a), pairs(b)) })
}
