package cache

import (
	"container/list"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// oversubscription is the size of all values relative to maxdisk.
	oversubscription = 5
	zipfExponent     = 0.99

	// A run has five requests per key and is divided into steps. The resident keys are counted
	// after each step. The warm-up replaces the contents of the cache about twice.
	requestsPerKey = 5
	steps          = 100
	warmUpSteps    = 60

	readers    = 4
	readWindow = 64

	// residentTolerance is how far Redis's number of keys may be from Cairn's. A difference of 2 %
	// changes the hit rate by about 0.2 points.
	residentTolerance = 0.02
	// minRecordSize leaves room for the key's rank at the start of its value.
	minRecordSize = 8
)

// workload is a repeatable sequence of cache-aside requests: a GET, and a SET after a miss.
type workload struct {
	zipf      *checked.Zipfian
	valueSize int
	windows   int // per reader and step
}

// hitResult describes the steps after the warm-up.
type hitResult struct {
	rate     float64 // percent
	resident float64 // mean number of keys
	// ends holds the time from the start of the run to the end of each step, including the warm-up.
	ends []time.Duration
}

func (b benchmark) hitRates(ctx context.Context, policies []string) error {
	if len(policies) == 0 {
		return nil
	}
	redis := b.Rivals[0]
	if redis.IsCairn {
		return errors.New("-against: the hit rate needs a server that enforces maxmemory")
	}
	keys := int(oversubscription * b.MaxDisk / int64(b.RecordSize))
	w := workload{checked.NewZipfian(keys, zipfExponent), b.RecordSize, max(1, requestsPerKey*keys/(steps*readers*readWindow))}
	fmt.Fprintf(b.out, "\n| hit rate, %d keys | Cairn | %s | difference | exact LRU | resident keys, Cairn / %[2]s | values / maxdisk | at most %d points below |\n|---|---|---|---|---|---|---|---|\n",
		keys, redis.Name, maxHitRateGap)
	for _, suffix := range policies {
		policy := "allkeys-" + suffix
		harness.Progress("%s: Cairn", policy)
		ours, err := b.cairnHits(ctx, w, policy)
		if err != nil {
			return fmt.Errorf("%s: %w", policy, err)
		}
		harness.Progress("%s: %.1f %% in %v; %s with %.0f keys", policy, ours.rate, ours.ends[steps-1].Round(time.Second), redis.Name, ours.resident)
		theirs, err := b.redisHits(ctx, w, policy, ours)
		if err != nil {
			return fmt.Errorf("%s on %s: %w", policy, redis.Name, err)
		}
		outcome := verdict(ours.rate >= theirs.rate-maxHitRateGap)
		if math.Abs(theirs.resident/ours.resident-1) > residentTolerance {
			outcome = "not comparable: the resident keys differ"
		}
		fmt.Fprintf(b.out, "| `%s` | %.1f %% | %.1f %% | %+.1f | %.1f %% | %.0f / %.0f | %.2f | %s |\n", policy, ours.rate, theirs.rate, ours.rate-theirs.rate,
			w.exactLRU(int(ours.resident)), ours.resident, theirs.resident, ours.resident*float64(b.RecordSize)/float64(b.MaxDisk), outcome)
	}
	return nil
}

func (b benchmark) cairnHits(ctx context.Context, w workload, policy string) (hitResult, error) {
	n, err := b.start(policy)
	if err != nil {
		return hitResult{}, err
	}
	defer discard(n)
	r, err := w.run(ctx, n, func(int, int64) error { return nil })
	if err != nil {
		return r, err
	}
	_, err = evictedKeys(ctx, n)
	return r, err
}

// redisHits runs the workload with as many resident keys as Cairn had, and no faster than Cairn ran
// it, because Redis's LRU and LFU counters depend on the clock.
func (b benchmark) redisHits(ctx context.Context, w workload, policy string, cairn hitResult) (hitResult, error) {
	n, err := testnode.New(testnode.RedisOptions(b.Rivals[0].Program, filepath.Join(b.Dir, "redis"), "--appendonly", "no", "--maxmemory-policy", policy))
	if err == nil {
		err = n.Start()
	}
	if err != nil {
		return hitResult{}, err
	}
	defer discard(n)
	empty, err := harness.InfoNumber(n, "memory", "used_memory")
	if err != nil {
		return hitResult{}, err
	}
	began := time.Now()
	return w.run(ctx, n, func(step int, resident int64) error {
		// The memory per key includes hash tables and buffers, so the limit is corrected repeatedly.
		used, err := harness.InfoNumber(n, "memory", "used_memory")
		if err != nil {
			return err
		}
		limit := empty + int64(float64(used-empty)*cairn.resident/float64(resident))
		v, err := n.Do("CONFIG", "SET", "maxmemory", strconv.FormatInt(limit, 10))
		if err != nil {
			return err
		}
		return errors.Join(v.Err(), wake.Sleep(ctx, time.Until(began.Add(cairn.ends[step]))))
	})
}

// run sends all requests to n, and calls afterStep with the number of keys after each step.
func (w workload) run(ctx context.Context, n *testnode.Node, afterStep func(step int, resident int64) error) (r hitResult, err error) {
	var conns [readers]*wire.Conn
	for i := range conns {
		if conns[i], err = n.Dial(); err != nil {
			return r, err
		}
		defer conns[i].Close()
		conns[i].Timeout = replyTimeout
	}
	began := time.Now()
	for step := range steps {
		var hits atomic.Int64
		if err := parallel(ctx, readers, func(ctx context.Context, i int) error {
			for ranks := range w.requests(step, i) {
				found, err := w.fetch(conns[i], ranks)
				if err != nil || ctx.Err() != nil {
					return err
				}
				hits.Add(int64(found))
			}
			return nil
		}); err != nil {
			return r, err
		}
		size, err := conns[0].Must("DBSIZE")
		if err != nil {
			return r, err
		}
		if step >= warmUpSteps {
			r.rate += w.percent(int(hits.Load()))
			r.resident += float64(size.Int()) / (steps - warmUpSteps)
		}
		r.ends = append(r.ends, time.Since(began))
		if err := afterStep(step, size.Int()); err != nil {
			return r, err
		}
	}
	return r, nil
}

// percent returns hits as a percentage of the requests after the warm-up.
func (w workload) percent(hits int) float64 {
	return 100 * float64(hits) / float64((steps-warmUpSteps)*readers*w.windows*readWindow)
}

// requests yields the ranks of the keys that one reader requests in one step, a window at a time.
func (w workload) requests(step, reader int) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		rng, ranks := rand.New(rand.NewPCG(checked.Scramble(uint64(step)), checked.Scramble(uint64(reader)))), make([]int, readWindow)
		for range w.windows {
			for i := range ranks {
				ranks[i] = w.zipf.Rank(rng)
			}
			if !yield(ranks) {
				return
			}
		}
	}
}

// fetch reads keys, writes those that are missing, and returns the number of hits.
func (w workload) fetch(c *wire.Conn, ranks []int) (hits int, err error) {
	gets := make([][]string, len(ranks))
	for i, rank := range ranks {
		gets[i] = []string{"GET", checked.Key(rank)}
	}
	replies, err := harness.Pipelined(c, gets)
	if err != nil {
		return 0, err
	}
	var sets [][]string
	for i, v := range replies {
		key := gets[i][1]
		switch {
		case v.Null:
			sets = append(sets, []string{"SET", key, w.value(ranks[i])})
		case len(v.Text) != w.valueSize || binary.LittleEndian.Uint64([]byte(v.Text[:minRecordSize])) != uint64(ranks[i]):
			return 0, fmt.Errorf("wrong reply to GET %s: %.40q", key, v.Text)
		}
	}
	_, err = harness.Pipelined(c, sets)
	return len(ranks) - len(sets), err
}

// value returns a key's rank followed by random bytes.
func (w workload) value(rank int) string {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(rank))
	value := make([]byte, w.valueSize)
	_, _ = rand.NewChaCha8(seed).Read(value) // never fails
	copy(value, seed[:minRecordSize])
	return string(value)
}

// exactLRU returns the hit rate, in percent, of an exact LRU cache that holds capacity keys.
func (w workload) exactLRU(capacity int) float64 {
	order, resident, hits := list.New(), make(map[int]*list.Element, capacity), 0
	for i := range steps * readers {
		step := i / readers
		for ranks := range w.requests(step, i%readers) {
			for _, rank := range ranks {
				if e := resident[rank]; e != nil {
					order.MoveToFront(e)
					if step >= warmUpSteps {
						hits++
					}
					continue
				}
				if resident[rank] = order.PushFront(rank); order.Len() > capacity {
					delete(resident, order.Remove(order.Back()).(int))
				}
			}
		}
	}
	return w.percent(hits)
}

// evictedKeys returns a node's evictions. A count of zero is an error, because the test then
// measured nothing.
func evictedKeys(ctx context.Context, n *testnode.Node) (evicted int64, err error) {
	// Eviction runs in the background, and may not have started after a very short test.
	err = poll.Retry(ctx, 10*time.Second, func() error {
		if evicted, err = harness.InfoNumber(n, "stats", "evicted_keys"); err == nil && evicted == 0 {
			return errors.New("no key was evicted")
		}
		return err
	})
	return evicted, err
}
