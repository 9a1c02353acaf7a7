package main

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// timeTolerance is the maximum difference between the servers' timestamps for a command, in
// milliseconds.
const timeTolerance = 5000

func closeTimes(redis, cairn wire.Value) bool {
	a, err1 := strconv.ParseInt(redis.Text, 10, 64)
	b, err2 := strconv.ParseInt(cairn.Text, 10, 64)
	return err1 == nil && err2 == nil && redis.Kind == cairn.Kind && a-b <= timeTolerance && b-a <= timeTolerance
}

// sameRows compares lists of rows in which the field at index at is a time.
func sameRows(at int, redis, cairn wire.Value) bool {
	return redis.Kind == cairn.Kind && redis.Null == cairn.Null && slices.EqualFunc(redis.Elems, cairn.Elems, func(a, b wire.Value) bool {
		return a.Kind == b.Kind && len(a.Elems) > at && len(a.Elems) == len(b.Elems) && closeTimes(a.Elems[at], b.Elems[at]) &&
			sameExceptAt(at, a.Elems, b.Elems)
	})
}

func sameExceptAt(at int, a, b []wire.Value) bool {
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

// sameClaims compares replies to XREADGROUP … CLAIM, whose entries are an ID, the fields, the idle
// time and the delivery count.
func sameClaims(args []string, redis, cairn wire.Value) bool {
	if !differences.Has(args, "claim") || redis.Kind != cairn.Kind || redis.Null != cairn.Null || redis.Text != cairn.Text {
		return false
	}
	if len(redis.Elems) == 4 && len(cairn.Elems) == 4 && redis.Elems[2].Kind == ':' {
		return closeTimes(redis.Elems[2], cairn.Elems[2]) && sameExceptAt(2, redis.Elems, cairn.Elems)
	}
	return slices.EqualFunc(redis.Elems, cairn.Elems, func(a, b wire.Value) bool { return sameClaims(args, a, b) })
}

// streamInfo compares the replies of XINFO with those of an oracle.
type streamInfo struct{ oracle oracle.Oracle }

func sameStreamInfo(o oracle.Oracle) rule {
	return func(args []string, redis, cairn wire.Value) bool {
		if differences.Is(args, "xinfo", "stream") {
			return streamInfo{o}.sameMap(redis, cairn)
		}
		return streamInfo{o}.sameList(redis, cairn)
	}
}

// sameList compares groups or consumers.
func (s streamInfo) sameList(redis, cairn wire.Value) bool {
	rows := func(v wire.Value) []wire.Value {
		// Redis 7.0 does not create a consumer whose read returns nothing.
		return slices.DeleteFunc(slices.Clone(v.Elems), func(row wire.Value) bool {
			fields := pairs(row)
			_, isGroup := fields["last-delivered-id"]
			return s.oracle == oracle.Redis7 && !isGroup && (fields["pending"].Text == "0" || fields["pel-count"].Text == "0")
		})
	}
	return redis.Kind == cairn.Kind && slices.EqualFunc(rows(redis), rows(cairn), s.sameMap)
}

// onDemand lists the fields that Cairn omits while they have the value given here.
var onDemand = map[string]string{
	"idmp-duration": "100", "idmp-maxsize": "100", "pids-tracked": "0", "iids-tracked": "0", "iids-added": "0", "iids-duplicates": "0", "nacked-count": "0",
}

func (s streamInfo) sameMap(redis, cairn wire.Value) bool {
	want, got := pairs(redis), pairs(cairn)
	for name, a := range want {
		b, ok := got[name]
		if unused, optional := onDemand[name]; !ok && optional && a.Text == unused {
			continue
		}
		if !ok || !s.sameField(name, a, b) && !countsExpired(name, want, a, b) {
			return false
		}
		delete(got, name)
	}
	return redis.Kind == cairn.Kind && (len(got) == 0 || s.oracle == oracle.Redis7)
}

// countsExpired reports whether a field differs because Redis has already dropped idempotent IDs.
// Their expiry is computed from the entry's ID, so XIDMPRECORD can record one that is overdue.
func countsExpired(name string, stream map[string]wire.Value, redis, cairn wire.Value) bool {
	ms, _, _ := strings.Cut(stream["recorded-first-entry-id"].Text, "-")
	first, err := strconv.ParseInt(ms, 10, 64)
	return (name == "pids-tracked" || name == "iids-tracked") && redis.Int() < cairn.Int() &&
		err == nil && first < time.Now().Add(-24*time.Hour).UnixMilli()
}

func (s streamInfo) sameField(name string, a, b wire.Value) bool {
	switch {
	case a.Equal(b): // includes the times that are blanked in a cluster
		return true
	case name == "lag" || name == "entries-read":
		return true // the oracles miscount them after entries were deleted
	case name == "radix-tree-nodes":
		return a.Kind == b.Kind
	case s.oracle == oracle.Redis7 && (name == "idle" || name == "seen-time" || name == "consumers" && a.Kind == ':'):
		return a.Kind == b.Kind // Redis 7.0 ignores reads that return nothing
	case name == "idle" || name == "seen-time" || name == "inactive" || name == "active-time":
		return closeTimes(a, b) && (a.Text == "-1") == (b.Text == "-1")
	case (name == "groups" || name == "consumers") && a.Kind == '*':
		return s.sameList(a, b)
	case name == "pending" && a.Kind == '*' && len(a.Elems) > 0:
		return sameRows(len(a.Elems[0].Elems)-2, a, b)
	}
	return a.Equal(b)
}
