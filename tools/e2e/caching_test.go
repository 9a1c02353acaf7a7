package e2e

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// caching pairs a reader that uses client-side caching with a separate writer.
type caching struct {
	t     *testing.T
	names []string
	get   func(key string) (value string, cached bool, err error)
	set   func(key, value string) error
	next  int
}

// checkInvalidation caches all keys, changes them, and waits until the reader sees the new values.
func (c *caching) checkInvalidation(when string) {
	c.t.Helper()
	c.next++
	want, begun := strconv.Itoa(c.next), time.Now()
	defer func() { c.t.Logf("%s: the cache was updated after %v", when, time.Since(begun)) }()
	for _, key := range c.names {
		poll.Within(c.t, when+": "+key+" is cached", 30*time.Second, func() bool {
			_, hit, err := c.get(key)
			return err == nil && hit
		})
	}
	for _, key := range c.names {
		poll.Succeeds(c.t, 30*time.Second, func() error { return c.set(key, want) })
	}
	for _, key := range c.names {
		poll.Within(c.t, fmt.Sprintf("%s: %s is %s in the cache", when, key, want), 30*time.Second, func() bool {
			value, _, err := c.get(key)
			return err == nil && value == want
		})
	}
}

// useCache returns a rueidis reader that caches the keys and a writer that bypasses the cache.
func useCache(t *testing.T, n *testnode.Node, names ...string) *caching {
	t.Helper()
	open := func(o rueidis.ClientOption) rueidis.Client {
		o.InitAddress = []string{n.Addr()}
		db, err := rueidis.NewClient(o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(db.Close)
		return db
	}
	reader, writer := open(rueidis.ClientOption{}), open(rueidis.ClientOption{DisableCache: true})
	return &caching{
		t: t, names: names,
		get: func(key string) (string, bool, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			r := reader.DoCache(ctx, reader.B().Get().Key(key).Cache(), time.Hour)
			value, err := r.ToString()
			if rueidis.IsRedisNil(err) {
				err = nil
			}
			return value, r.IsCacheHit(), err
		},
		set: func(key, value string) error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			return writer.Do(ctx, writer.B().Set().Key(key).Value(value).Build()).Error()
		},
	}
}

func TestClientSideCaching(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	c := useCache(t, n, "a", "b", "c")
	for i := range 20 {
		c.checkInvalidation("round " + strconv.Itoa(i))
	}

	db := redis.NewClient(&redis.Options{Addr: n.Addr(), Protocol: 3, ClientSideCacheConfig: &redis.ClientSideCacheConfig{MaxEntries: 100}})
	defer db.Close()
	c.get = func(key string) (string, bool, error) {
		value, err := db.Get(t.Context(), key).Result()
		return value, err == nil, err // go-redis does not report cache hits
	}
	for i := range 20 {
		c.checkInvalidation("go-redis, round " + strconv.Itoa(i))
	}
	if info, err := n.Info("stats"); err != nil || info["tracking_total_keys"] == "0" {
		t.Errorf("nothing is tracked: %v, %v", info, err)
	}
}

// TestClientSideCachingInCluster checks that client-side caches stay correct through slot
// migrations and failovers.
func TestClientSideCachingInCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes := startShards(t)
	last := testnode.Slots - 1
	c := useCache(t, nodes[0], tagIn(0)+"a", tagIn(1)+"b", tagIn(2)+"c", tagIn(uint16(last)))
	c.checkInvalidation("at first")
	for i, kill := range []bool{false, true} {
		source, target := nodes[ownerOf(t, nodes, 0, 2)], nodes[ownerOf(t, nodes, last, last)]
		if source == target {
			target = nodes[ownerOf(t, nodes, testnode.Slots/2-1, testnode.Slots/2-1)]
		}
		requestMigration(t, source, target, 0, 2)
		c.checkInvalidation(fmt.Sprint("while slots move, ", i))
		poll.Succeeds(t, time.Minute, func() error { return settled(t, nodes, 0) })
		c.checkInvalidation(fmt.Sprint("when they have moved, ", i))
		owner := nodes[ownerOf(t, nodes, 0, 2)]
		failOver(t, nodes, owner, kill)
		if kill { // the new primary needs a replica to accept writes
			if err := owner.Start(); err != nil {
				t.Fatal(err)
			}
		}
		c.checkInvalidation(fmt.Sprint("when a replica was promoted, ", i))
		awaitHealthy(t, nodes)
	}
}

// TestRedisCLIMonitors checks that MONITOR in redis-cli shows other clients' commands.
func TestRedisCLIMonitors(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "redis-cli")
	n := testnode.StartCairn(t)
	shows := startCLI(t, n, "MONITOR")
	shows("OK\n")
	poll.Until(t, "redis-cli monitors", func() bool { return strings.Contains(do(t, n, "CLIENT", "LIST"), "flags=O ") })
	do(t, n, "SET", "k", "v")
	shows(`] "SET" "k" "v"`)
}

// TestLeaseExpiryInvalidatesCaches checks that an isolated primary invalidates its clients' caches,
// because another node may be promoted.
func TestLeaseExpiryInvalidatesCaches(t *testing.T) {
	testnode.Parallel(t)
	nodes := startShards(t)
	cut := nodes[ownerOf(t, nodes, 0, 0)]
	c, err := cut.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, words := range []string{"HELLO 3", "CLIENT TRACKING ON", "GET " + tagIn(0)} {
		if _, err := c.Must(strings.Fields(words)...); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		if n == cut {
			continue
		}
		if err := n.Pause(); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = n.Resume() }()
	}
	if v, err := c.Receive(); err != nil || len(v.Elems) != 2 || !v.Elems[1].Null {
		t.Errorf("the client received %v, %v", v, err)
	}
}
