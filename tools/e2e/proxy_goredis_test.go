package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// plainGoRedis runs the workload of TestClientsThroughProxy with go-redis's standalone client.
// proxy.py and node/proxy.cjs run the same workload.
type plainGoRedis struct {
	db      *redis.Client
	name    string
	tags    []string
	aborted int
	err     error // the first failure
}

// startPlainGoRedis runs the workload in a goroutine, which reports its result as a script does.
func startPlainGoRedis(t *testing.T, addr string, protocol int, name string, tags []string) *application {
	db := redis.NewClient(&redis.Options{Addr: addr, Protocol: protocol, MaxRetries: -1, ReadTimeout: scriptTimeout})
	c := &plainGoRedis{db: db, name: name, tags: tags}
	working, finish := context.WithCancel(t.Context())
	a := &application{t: t, name: name, finish: finish, lines: make(chan string, 1)}
	go func() {
		defer close(a.lines)
		rounds := c.run(t.Context(), func() bool { return working.Err() == nil })
		fmt.Fprintf(&a.log, "%d rounds, %d aborted transactions\n", rounds, c.aborted)
		if c.err != nil {
			fmt.Fprintln(&a.log, c.err)
			return
		}
		a.lines <- "ok"
	}()
	t.Cleanup(func() {
		db.Close()
		for range a.lines {
		}
	})
	return a
}

// expect returns a function that checks the result of a step.
func (c *plainGoRedis) expect(step string, want any) func(any, error) {
	return func(got any, err error) {
		if c.err == nil && (err != nil || fmt.Sprint(got) != fmt.Sprint(want)) {
			c.err = errors.Join(fmt.Errorf("%s: got %v, want %v", step, got, want), err)
		}
	}
}

// keys returns a key for each hash tag.
func (c *plainGoRedis) keys(kind string) (names []string) {
	for _, tag := range c.tags {
		names = append(names, tag+c.name+":"+kind)
	}
	return names
}

func (c *plainGoRedis) run(ctx context.Context, working func() bool) (n int) {
	// This pop stays blocked throughout the failover and the migration of its slot.
	blocked, popped := c.keys("blocked")[0], make(chan *redis.StringSliceCmd, 1)
	go func() { popped <- c.db.BLPop(ctx, 10*time.Minute, blocked) }()
	subscriber := c.db.Subscribe(ctx, c.name)
	defer subscriber.Close()
	c.expect("SUBSCRIBE", "subscribe: "+c.name)(subscriber.ReceiveTimeout(ctx, time.Minute))
	for c.err == nil && working() {
		n++
		c.pipeline(ctx, n)
		c.crossSlot(ctx, n)
		c.transactions(ctx, n)
		c.scriptsAndPops(ctx, n)
		c.expect("PUBLISH", 1)(c.db.Publish(ctx, c.name, n).Result())
		c.expect("message", &redis.Message{Channel: c.name, Payload: fmt.Sprint(n)})(subscriber.ReceiveTimeout(ctx, time.Minute))
		c.expect("INCR", n)(c.db.Incr(ctx, "rounds:"+c.name).Result())
	}
	if c.err == nil {
		c.expect("long BLPOP", []string{blocked, "released"})((<-popped).Result())
	}
	return n
}

func (c *plainGoRedis) pipeline(ctx context.Context, n int) {
	const repeats = 4
	p := c.db.Pipeline()
	for _, key := range slices.Repeat(c.keys("counter"), repeats) {
		p.Incr(ctx, key)
	}
	replies, err := p.Exec(ctx)
	c.expect("pipeline", repeats*len(c.tags))(len(replies), err)
	for i, reply := range replies {
		c.expect("pipelined INCR", repeats*(n-1)+i/len(c.tags)+1)(reply.(*redis.IntCmd).Result())
	}
}

func (c *plainGoRedis) crossSlot(ctx context.Context, n int) {
	keys := c.keys("string")
	var pairs, values, found []string
	for _, key := range keys {
		value := fmt.Sprint(key, n)
		pairs, values = append(pairs, key, value), append(values, value)
	}
	c.expect("MSET", "OK")(c.db.MSet(ctx, pairs).Result())
	c.expect("MGET", values)(c.db.MGet(ctx, keys...).Result())
	scan := c.db.Scan(ctx, 0, "*"+c.name+":string", 30).Iterator()
	found = slices.AppendSeq(found, scan.Vals(ctx))
	slices.Sort(found)
	slices.Sort(keys)
	c.expect("SCAN", keys)(slices.Compact(found), scan.Err())
	c.expect("DEL", len(keys))(c.db.Del(ctx, keys...).Result())
}

func (c *plainGoRedis) transactions(ctx context.Context, n int) {
	increment := func(key string, conflict bool) error {
		return c.db.Watch(ctx, func(tx *redis.Tx) error {
			if conflict {
				c.expect("conflicting SET", "OK")(c.db.Set(ctx, key, n, 0).Result())
			}
			p := tx.TxPipeline()
			a, b := p.Incr(ctx, key), p.Incr(ctx, key+":copy")
			_, err := p.Exec(ctx)
			if err == nil {
				c.expect("EXEC", []int{n, n})([]int64{a.Val(), b.Val()}, nil)
			}
			return err
		}, key)
	}
	keys := c.keys("watched")
	for _, key := range keys {
		// A watch is lost when its slot changes owner, which aborts the transaction.
		err := increment(key, false)
		for tries := 1; errors.Is(err, redis.TxFailedErr) && tries < 5; tries++ {
			c.aborted++
			err = increment(key, false)
		}
		c.expect("transaction", nil)(nil, err)
	}
	c.expect("transaction with a conflict", redis.TxFailedErr)(increment(keys[n%len(keys)], true), nil)
}

var pushNextScript = redis.NewScript("return redis.call('RPUSH', KEYS[1], redis.call('INCR', KEYS[2])) -- go-redis")

func (c *plainGoRedis) scriptsAndPops(ctx context.Context, n int) {
	for _, key := range c.keys("list") {
		c.expect("script", 1)(pushNextScript.Run(ctx, c.db, []string{key, key + ":next"}).Result())
		c.expect("BLPOP", []any{key, n})(c.db.BLPop(ctx, time.Minute, key).Result())
	}
}
