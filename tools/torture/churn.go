package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

const (
	// defaultMaxDisk and coldMaxDisk, in MiB, are several times the size of a node's keys without
	// a TTL, so that eviction can always free enough space.
	defaultMaxDisk = 16
	coldMaxDisk    = 32

	churnPrefix   = "cache:"
	churnHash     = churnPrefix + "hash:"
	churnSize     = 16 << 10
	churnFields   = 8 // too many for the packed encoding
	churnInterval = 40 * time.Millisecond
	// churnTTL, in seconds, outlasts any run, so only eviction removes these keys.
	churnTTL = "31536000"
)

// churn writes new, incompressible keys with TTLs, which keeps every primary evicting.
type churn struct {
	next   atomic.Int64
	cancel context.CancelFunc
	wg     sync.WaitGroup

	// counts holds the last evicted_keys of each process, because a restart resets the counter.
	counts map[process]int
}

// process identifies one run of a node.
type process struct {
	node     int
	launched time.Time
}

// churnValue returns the only value that a key may have. For a hash, the value is split across the
// fields.
func churnValue(key string) string {
	value := make([]byte, churnSize)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(key))).Read(value) // never fails
	return string(value)
}

func (ch *churn) write(ctx context.Context, cl *lincheck.Client) {
	i := ch.next.Add(1)
	if i%4 != 0 {
		key := fmt.Sprint(churnPrefix, i)
		cl.Do(ctx, []string{"SET", key, churnValue(key), "EX", churnTTL})
		return
	}
	key := fmt.Sprint(churnHash, i)
	command, value := []string{"HSET", key}, churnValue(key)
	const size = churnSize / churnFields
	for f := range churnFields {
		command = append(command, strconv.Itoa(f), value[f*size:][:size])
	}
	cl.Do(ctx, command, []string{"EXPIRE", key, churnTTL})
}

// startChurn fills the nodes until they evict, so that eviction is already running at the first
// fault, and then continues to write slowly.
func (c *campaign) startChurn(ctx context.Context) (*churn, error) {
	ch := &churn{counts: make(map[process]int)}
	if err := c.fillUntilEviction(ctx, ch); err != nil {
		return nil, err
	}
	c.logf("eviction started after %d keys with TTLs", ch.next.Load())
	ctx, ch.cancel = context.WithCancel(ctx)
	ch.wg.Go(func() {
		cl := lincheck.NewClient(c.router, c.seed)
		defer cl.Close()
		for wake.Sleep(ctx, churnInterval) == nil {
			ch.write(ctx, cl)
		}
	})
	return ch, nil
}

func (ch *churn) stop() {
	ch.cancel()
	ch.wg.Wait()
}

// fillUntilEviction writes at full speed until evicted_keys grows. The cluster must be healthy.
func (c *campaign) fillUntilEviction(ctx context.Context, ch *churn) error {
	const writers, batch = 8, 16
	ch.count(c.cluster)
	before := ch.evicted()
	for written := 0; ch.evicted() == before && ctx.Err() == nil; written += writers * batch * churnSize {
		if written > 4*c.fleet.shards*c.fleet.maxDisk<<20 {
			return violation{fmt.Sprintf("no key was evicted during writes of %d MiB to %d shards with a maxdisk of %d MiB", written>>20, c.fleet.shards, c.fleet.maxDisk)}
		}
		limited, cancel := context.WithTimeout(ctx, recoveryTimeout)
		var wg sync.WaitGroup
		for range writers {
			wg.Go(func() {
				cl := lincheck.NewClient(c.router, c.seed)
				defer cl.Close()
				for range batch {
					ch.write(limited, cl)
				}
			})
		}
		wg.Wait()
		stalled := limited.Err() != nil && ctx.Err() == nil
		cancel()
		if stalled {
			return violation{fmt.Sprintf("%d writes took more than %v on a healthy cluster", writers*batch, recoveryTimeout)}
		}
		ch.count(c.cluster)
	}
	return nil
}

// count reads evicted_keys from the nodes that respond.
func (ch *churn) count(f *fleet) {
	for i, n := range f.nodes {
		v, err := f.query(n, "INFO", "stats")
		if err != nil {
			continue
		}
		if evicted, err := strconv.Atoi(wire.Fields(v.Text)["evicted_keys"]); err == nil {
			ch.counts[process{i, n.Launched}] = evicted
		}
	}
}

// evicted returns a lower bound of the number of evictions. ch may be nil.
func (ch *churn) evicted() (total int) {
	if ch == nil {
		return 0
	}
	for _, n := range ch.counts {
		total += n
	}
	return total
}

// checkChurn returns a violation if a node has rejected a write instead of evicting.
func (c *campaign) checkChurn() error {
	if c.churn == nil {
		return nil
	}
	c.churn.count(c.cluster)
	for text, n := range c.errorCounts() {
		if strings.HasPrefix(text, "OOM ") {
			return violation{fmt.Sprintf("%d writes were rejected with %q although keys with TTLs can be evicted", n, text)}
		}
	}
	return nil
}

// finishChurn checks that the cluster still evicts after all faults. It then turns eviction off, so
// that the remaining keys can be compared.
func (c *campaign) finishChurn(ctx context.Context) error {
	if c.churn == nil {
		return nil
	}
	c.churn.stop()
	if err := c.fillUntilEviction(ctx, c.churn); err != nil {
		return err
	}
	c.logf("the cluster still evicts")
	for _, n := range c.cluster.nodes {
		if err := poll.Retry(ctx, readTimeout, func() error {
			_, err := c.cluster.query(n, "CONFIG", "SET", "maxdisk", "0")
			return err
		}); err != nil {
			return err
		}
	}
	return c.checkChurn()
}
