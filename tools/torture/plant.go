package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// difference is a way to change one key in a stopped node's store, as a bug would. Pebble writes
// the change, so all checksums are valid. Except for an extra key, the slot's counters do not reveal
// it.
type difference struct {
	name string
	// create is the command that creates the key, without the key.
	create []string
	plant  func(r *record) error
}

const (
	// extraKey is the index of the extra key in differences.
	extraKey = 0
	// extraSuffix turns the name of a key into that of the extra key in its slot.
	extraSuffix = ":extra"
)

var differences = []difference{
	extraKey: {"extra key", []string{"SET", "value"}, (*record).addExtraKey},
	{"changed value", []string{"SET", "value"}, func(r *record) error {
		r.value[0] ^= 1
		return r.store(r.name)
	}},
	{"missing key", []string{"SET", "value"}, func(r *record) error { return r.db.Delete(metaKey(r.name), pebble.NoSync) }},
	{"TTL", []string{"SET", "value"}, func(r *record) error {
		r.header.ExpireAt = time.Now().AddDate(1, 0, 0).UnixMilli()
		return r.store(r.name)
	}},
	{"element", []string{"HSET", "a", "value", "b", "value", "c", "value", "d", "value"}, (*record).changeElement},
}

// record is a key's meta record.
type record struct {
	db     *pebble.DB
	name   string
	header keys.Header
	value  []byte
}

func slotOf(name string) uint16  { return keys.Slot([]byte(name)) }
func metaKey(name string) []byte { return keys.AppendMeta(nil, slotOf(name), 0, []byte(name)) }

func (r *record) load() error {
	b, closer, err := r.db.Get(metaKey(r.name))
	if err != nil {
		return err
	}
	defer closer.Close()
	r.value, err = r.header.Decode(bytes.Clone(b))
	return err
}

func (r *record) store(name string) error {
	return r.db.Set(metaKey(name), append(r.header.Append(nil), r.value...), pebble.NoSync)
}

// addExtraKey also counts the key, because a node that has cached as many keys as a slot's counters
// specify does not search its files for others.
func (r *record) addExtraKey() error {
	key := keys.AppendCounters(nil, slotOf(r.name))
	b, closer, err := r.db.Get(key)
	if err != nil {
		return err
	}
	defer closer.Close()
	var c keys.Counters
	if _, err := c.Decode(b); err != nil {
		return err
	}
	c.DBs[0].Keys++
	return errors.Join(r.store(r.name+extraSuffix), r.db.Set(key, c.Append(nil), pebble.NoSync), r.db.Delete(keys.SummaryKey, pebble.NoSync))
}

func (r *record) changeElement() error {
	slot := slotOf(r.name)
	it, err := r.db.NewIter(&pebble.IterOptions{
		LowerBound: keys.AppendSub(nil, slot, r.header.ID, nil), UpperBound: keys.AppendSubEnd(nil, slot, r.header.ID),
	})
	if err != nil {
		return err
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if changed := bytes.Replace(it.Value(), []byte("value"), []byte("valve"), 1); !bytes.Equal(changed, it.Value()) {
			return r.db.Set(it.Key(), changed, pebble.NoSync)
		}
	}
	return errors.Join(errors.New("the key has no sub-keys"), it.Error())
}

// plant applies differences[i] to names[i], in the data directory of a node that has shut down.
func plant(dir string, names []string) (err error) {
	db, err := pebble.Open(filepath.Join(dir, "store"), durability.StoreOptions())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	for i, d := range differences {
		r := &record{db: db, name: names[i]}
		if err = r.load(); err == nil {
			err = d.plant(r)
		}
		if err != nil {
			return fmt.Errorf("planting a difference (%s) in %s: %w", d.name, r.name, err)
		}
	}
	return db.Flush()
}

// plantDifferences plants each kind of difference in a slot of one replica. A scrub must report
// exactly these slots, and a repair must clear them.
func (c *campaign) plantDifferences(ctx context.Context, rng *rand.Rand) error {
	shard, err := c.awaitShard(ctx, rng.IntN(len(c.cluster.nodes)))
	if err != nil {
		return err
	}
	intact, victim := shard[0], choose(rng, shard[1:])
	names, slots, err := c.createTargets(ctx, rng, intact, victim)
	if err != nil {
		return err
	}
	c.logf("plant: differences in the slots %v of node%d", slots, victim)
	c.scrubber.SetPlanted(slots)
	node := c.cluster.nodes[victim]
	if err := node.Stop(time.Minute); err != nil {
		return err
	}
	if err := errors.Join(plant(node.Dir, names), node.Start()); err != nil {
		return err
	}
	c.storage.planted += len(slots)
	if rng.IntN(2) == 0 {
		if err := c.hideExtraKey(ctx, names[extraKey]); err != nil {
			return err
		}
	}
	found, err := c.findDifferences(ctx, intact, victim, names)
	if err != nil {
		return err
	}
	c.storage.found += found
	c.storage.overwritten += len(slots) - found
	if err := c.repair(ctx, victim); err != nil {
		return err
	}
	if left, err := c.findDifferences(ctx, intact, victim, names); err != nil || left > 0 {
		return errors.Join(fmt.Errorf("the repair of node%d has not cleared its differences", victim), err)
	}
	c.storage.cleared += found
	c.scrubber.SetPlanted(nil)
	c.logf("%d differences found and repaired", found)
	return nil
}

// hideExtraKey writes to the slot of the extra key, as the workload may. The replica then takes the
// primary's counters, which omit that key, so only a scrub is certain to find it.
func (c *campaign) hideExtraKey(ctx context.Context, name string) error {
	cl := lincheck.NewClient(c.router, c.seed)
	defer cl.Close()
	_, err := retryUntilAcked(ctx, cl, []string{"SET", name + ":later", "value"})
	return err
}

// createTargets creates a key for each difference, in distinct slots of a shard, and waits until
// both nodes have them.
func (c *campaign) createTargets(ctx context.Context, rng *rand.Rand, primary, replica int) (names []string, slots []uint16, err error) {
	var owned []uint16
	if err := poll.Retry(ctx, recoveryTimeout, func() error {
		shard, err := c.awaitShard(ctx, primary)
		if err != nil {
			return err
		}
		table, err := c.cluster.Table(c.cluster.nodes[shard[0]].Addr())
		if owned = slices.Collect(lincheck.Myself(table).EachSlot); len(owned) < len(differences) {
			return errors.Join(fmt.Errorf("node%d has too few slots", shard[0]), err)
		}
		return nil
	}); err != nil {
		return nil, nil, err
	}
	cl := lincheck.NewClient(c.router, c.seed)
	defer cl.Close()
	for len(names) < len(differences) {
		name := fmt.Sprintf("planted:{%d}", rng.Uint64())
		if !slices.Contains(owned, slotOf(name)) || slices.Contains(slots, slotOf(name)) {
			continue
		}
		if _, err := retryUntilAcked(ctx, cl, slices.Insert(slices.Clone(differences[len(names)].create), 1, name)); err != nil {
			return nil, nil, err
		}
		names, slots = append(names, name), append(slots, slotOf(name))
	}
	return names, slots, poll.Retry(ctx, recoveryTimeout, func() error {
		different, err := c.readDifferences(primary, replica, names)
		if len(different) > 0 {
			return fmt.Errorf("node%d has not replicated the slots %v", replica, different)
		}
		return err
	})
}

// findDifferences checks that the first complete scrub reports exactly the slots in which two nodes
// differ, and returns their number.
func (c *campaign) findDifferences(ctx context.Context, intact, victim int, names []string) (int, error) {
	var got, want []uint16
	err := poll.Retry(ctx, 2*recoveryTimeout, func() error {
		shard, err := c.awaitShard(ctx, victim)
		if err != nil {
			return err
		}
		before, err := c.readDifferences(intact, victim, names)
		if err != nil {
			return err
		}
		s, err := durability.Scrub(ctx, c.cluster.Cluster, c.cluster.nodes[shard[0]].Addr())
		if err != nil || !s.Complete() {
			return errors.Join(fmt.Errorf("the scrub of node%d is incomplete: %v", shard[0], s), err)
		}
		got = s.Slots("different-slots")
		if after, err := c.awaitShard(ctx, victim); err != nil || after[0] != shard[0] {
			return errors.Join(errors.New("the shard has failed over during the scrub"), err)
		}
		if want, err = c.readDifferences(intact, victim, names); err == nil && !slices.Equal(before, want) {
			return errors.New("the replica has synced during the scrub")
		}
		return err
	})
	if err == nil && !slices.Equal(got, want) {
		err = fmt.Errorf("node%d and node%d differ in the slots %v, but the scrub reports %v", intact, victim, want, got)
	}
	return len(got), err
}

// readDifferences returns the sorted slots of those keys for which two nodes give different replies.
// The extra key can be hidden, but it remains as long as the others do, which only a sync removes.
func (c *campaign) readDifferences(a, b int, names []string) (slots []uint16, err error) {
	for _, name := range names {
		x, errA := c.readTarget(a, name)
		y, errB := c.readTarget(b, name)
		if err := errors.Join(errA, errB); err != nil {
			return nil, err
		}
		if x != y {
			slots = append(slots, slotOf(name))
		}
	}
	if len(slots) > 0 {
		slots = append(slots, slotOf(names[extraKey]))
	}
	slices.Sort(slots)
	return slices.Compact(slots), nil
}

func (c *campaign) readTarget(node int, name string) (string, error) {
	conn, err := c.cluster.nodes[node].Dial()
	if err != nil {
		return "", err
	}
	defer conn.Close()
	replies, err := lincheck.Exchange(conn, [][]string{{"READONLY"}, {"DUMP", name}, {"PEXPIRETIME", name}, {"EXISTS", name + extraSuffix}}, false)
	for _, v := range replies {
		err = errors.Join(err, v.Err())
	}
	return fmt.Sprint(replies), err
}
