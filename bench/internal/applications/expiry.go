package applications

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
)

const (
	cartFields    = 100
	cartFieldSize = 150
	// cartBatch is the number of hashes of which one survives.
	cartBatch = 10

	// smallStore is the size in bytes below which a store is not expected to shrink.
	smallStore     = 16 << 20
	reclaimTimeout = 5 * time.Minute
)

var expiryData = dataSet{name: "expiry", items: 12_000, batch: cartBatch,
	load: loadCollections("HSET", "cart:", cartFields, func(args []string, i, j int) []string {
		return append(args, fieldNames[j], text(i, j, cartFieldSize))
	})}

// expiry expires 90% of the hashes, and measures the time until their disk space is free. An
// operation is one expired hash.
func expiry(ctx context.Context, target node, n int, _ time.Duration) (checked.Result, error) {
	stored, err := target.config.TableBytes(target.Node)
	if err != nil {
		return checked.Result{}, err
	}
	before, err := target.Usage()
	if err != nil {
		return checked.Result{}, err
	}
	start, survivors := time.Now(), n/cartBatch
	if err := forBatches(ctx, target, clients, n, cartBatch, expireCarts); err != nil {
		return checked.Result{}, err
	}
	if err := awaitReclaim(ctx, target, survivors, max(stored/2, smallStore)); err != nil {
		return checked.Result{}, fmt.Errorf("waiting for the store to shrink: %w", err)
	}
	elapsed, expired := time.Since(start), n-survivors
	after, err := target.Usage()
	if err != nil {
		return checked.Result{}, err
	}
	return checked.Result{
		Units: expired,
		Rate:  float64(expired) / elapsed.Seconds(),
		CPU:   float64((after.CPU() - before.CPU()).Microseconds()) / float64(expired),
	}, forBatches(ctx, target, clients, n, cartBatch, verifyCarts)
}

func expireCarts(c *client, survivor, to int) {
	for i := survivor + 1; i < to; i++ {
		c.send("PEXPIRE", key("cart:", i), "1")
	}
	for range to - survivor - 1 {
		c.wantInt(1)
	}
}

func verifyCarts(c *client, survivor, to int) {
	exists, j := []string{"EXISTS"}, c.rng.IntN(cartFields)
	for i := survivor + 1; i < to; i++ {
		exists = append(exists, key("cart:", i))
	}
	c.send(exists...)
	c.send("HGET", key("cart:", survivor), fieldNames[j])
	c.wantInt(0)
	c.wantBulk(text(survivor, j, cartFieldSize))
}

// awaitReclaim waits until the expired keys are deleted and the store has at most maxBytes.
func awaitReclaim(ctx context.Context, n node, survivors int, maxBytes int64) error {
	ctx, cancel := context.WithTimeout(ctx, reclaimTimeout)
	defer cancel()
	if n.isCairn {
		if err := flushDeletions(ctx, n, survivors); err != nil {
			return err
		}
	}
	return harness.Await(ctx, n.Node, func() (bool, error) {
		// Kvrocks deletes expired data only in compactions, and may need one for the keys and
		// another for their fields.
		if !n.isCairn {
			if err := compactKvrocks(ctx, n); err != nil {
				return false, err
			}
		}
		stored, err := n.config.TableBytes(n.Node)
		return stored <= maxBytes, err
	})
}

// flushDeletions waits until Cairn has deleted the expired keys and their fields, and flushes.
func flushDeletions(ctx context.Context, n node, survivors int) error {
	err := harness.Await(ctx, n.Node, func() (bool, error) {
		keys, err := n.Do("DBSIZE")
		pending, infoErr := harness.InfoNumber(n.Node, "engine", "engine_reclaim_slots_pending")
		return keys.Int() <= int64(survivors) && pending == 0, errors.Join(err, keys.Err(), infoErr)
	})
	if err != nil {
		return err
	}
	v, err := n.Do(n.config.Flush)
	return errors.Join(err, v.Err())
}

func compactKvrocks(ctx context.Context, n node) error {
	v, err := n.Do("COMPACT")
	if err := errors.Join(err, v.Err()); err != nil {
		return err
	}
	return harness.Await(ctx, n.Node, func() (bool, error) {
		info, err := n.Info("rocksdb")
		return info["is_compacting"] == "no", err
	})
}
