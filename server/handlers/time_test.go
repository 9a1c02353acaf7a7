package handlers

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/internal/commandtest"
	"github.com/cairndb/cairn/server/wire"
)

// TestTimeInScriptsAndTransactions uses a store whose clock advances a second whenever it is read.
func TestTimeInScriptsAndTransactions(t *testing.T) {
	t.Parallel()
	var seconds atomic.Int64
	seconds.Store(time.Now().Unix())
	c := commandtest.Connect(t, commandtest.StartNodeAt(t, NewTable(), func() time.Time { return time.Unix(seconds.Add(1), 0) }))
	var previous int64
	check := func(what string, first, expiry, last wire.Value) {
		t.Helper()
		if len(first.Elems) != 2 || !first.Equal(last) {
			t.Fatalf("%s: TIME is %v, then %v", what, first, last)
		}
		ms := first.Elems[0].Int()*1000 + first.Elems[1].Int()/1000
		if expiry.Int() != ms+1000 || ms <= previous {
			t.Errorf("%s: TIME is %d ms, was %d ms; a 1 s TTL expires at %v", what, ms, previous, expiry)
		}
		previous = ms
	}
	const script = `local first = redis.call('TIME')
		redis.call('SET', KEYS[1], 'v', 'PX', 1000)
		return {first, redis.call('PEXPIRETIME', KEYS[1]), redis.call('TIME')}`
	for range 2 {
		r := c.Do("EVAL", script, "1", "k").Elems
		check("EVAL", r[0], r[1], r[2])
	}
	c.Do("MULTI")
	c.Do("TIME")
	c.Do("EVAL", script, "1", "k")
	r := c.Do("EXEC").Elems
	check("EXEC", r[0], r[1].Elems[1], r[1].Elems[2])
}
