package types

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestSetAndStreamCrash simulates crashes while sets are spread and popped, and while streams with
// a consumer group are modified. The recovered bytes must match the last acknowledged step or a
// later one.
func TestSetAndStreamCrash(t *testing.T) {
	t.Parallel()
	p := engine.DefaultPacking()
	p.SetInts, p.SetEntries, p.StreamNodeEntries = 6, 4, 3
	o := engine.Options{CacheBytes: 4 << 20, RecordCacheBytes: -1, MemTableBytes: 64 << 10, LogSegmentBytes: 32 << 10, FreeSpaceReserve: 1, Packing: p, Verify: Verify}
	for name, change := range map[string]func(*engine.Txn, engine.Key, *rand.Rand) error{"set": changeSet, "stream": changeStream} {
		for i := range soak.Size(3, 8) {
			t.Run(fmt.Sprint(name, i), func(t *testing.T) {
				t.Parallel()
				k := key(name)
				history := []string{"nothing\n"}
				after, minStep, maxStep := crash(t, seeds.Next(t), o, func(tx *engine.Txn, rng *rand.Rand) error {
					tx.Lock([]uint16{k.Slot}, true)
					err := change(tx, k, rng)
					history = append(history, dumpKey(t, tx, k))
					return err
				})
				tx := locked(after, k)
				got := dumpKey(t, tx, k)
				tx.Discard()
				if !slices.Contains(history[minStep:min(maxStep+1, len(history))], got) {
					t.Errorf("%.2000s\ndoes not match the acknowledged step or a later one", got)
				}
				checkStore(t, after)
			})
		}
	}
}

// changeSet makes a random change, usually an addition. It occasionally deletes the set, so that it
// restarts as a set of integers.
func changeSet(tx *engine.Txn, k engine.Key, rng *rand.Rand) error {
	s, err := OpenSet(tx, k)
	if err != nil {
		return err
	}
	member := func() []byte {
		if s.Len() < 8 {
			return fmt.Append(nil, rng.IntN(40))
		}
		return fmt.Append(nil, "member:", rng.IntN(40))
	}
	switch rng.IntN(8) {
	case 0:
		_, err = s.Remove([][]byte{member(), member()})
	case 1, 2:
		err = s.Pop(rng.Int64N(4), func([]byte) {})
	case 3:
		if rng.IntN(6) == 0 {
			_, err = tx.Delete(k)
		}
	default:
		_, err = s.Add([][]byte{member(), member(), member()})
	}
	return err
}

// changeStream makes a random change to a stream or its consumer group, usually adding an entry.
func changeStream(tx *engine.Txn, k engine.Key, rng *rand.Rand) error {
	s, err := OpenStream(tx, k)
	if err != nil {
		return err
	}
	if !s.Exists() {
		g, err := (*Group)(nil), s.Create(0)
		if err == nil {
			g, err = s.CreateGroup([]byte("group"), StreamID{}, 0)
		}
		if err != nil {
			return err
		}
		return errors.Join(g.Save(), s.Save())
	}
	switch rng.IntN(8) {
	case 0:
		_, err = s.Delete([]StreamID{{uint64(rng.IntN(int(s.LastID().Ms) + 1)), 1}})
	case 1:
		_, err = s.Trim(Trim{MaxLen: uint64(rng.IntN(20))})
	case 2, 3, 4:
		return changeGroup(s, rng)
	default:
		err = s.Add(StreamID{s.LastID().Ms + 1, 1}, [][]byte{[]byte("field"), fmt.Append(nil, rng.Uint64())})
	}
	return errors.Join(err, s.Save())
}

func changeGroup(s *Stream, rng *rand.Rand) error {
	g, err := s.Group([]byte("group"))
	if err != nil {
		return err
	}
	c, _, err := g.CreateConsumer(fmt.Append(nil, "consumer", rng.IntN(2)))
	if err != nil {
		return err
	}
	switch rng.IntN(4) {
	case 0:
		_, err = g.Acknowledge([]StreamID{{uint64(rng.IntN(int(s.LastID().Ms) + 1)), 1}})
	case 1:
		_, _, err = g.Claim(c, StreamID{uint64(rng.IntN(int(s.LastID().Ms) + 1)), 1}, Claim{Delivered: 5, Count: -1, Force: true})
	default:
		err = g.Deliver(c, 3, false, func(StreamID, Fields) {})
	}
	return errors.Join(err, g.Save(), s.Save())
}
