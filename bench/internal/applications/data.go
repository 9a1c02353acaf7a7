package applications

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"sync"

	"github.com/cairndb/cairn/bench/internal/checked"
)

// dataSet describes the data that one or more workloads start from.
type dataSet struct {
	name  string
	items int // at scale 1
	// batch is the number of items that one call to load stores.
	batch int
	// ordered data is loaded over a single connection.
	ordered bool
	// blobs enables blob files in Kvrocks.
	blobs bool
	// load stores the items in [from, to).
	load func(c *client, from, to int)
}

// itemsAt returns the number of items at a scale: whole batches, and at least one item per client.
func (d *dataSet) itemsAt(scale float64) int {
	return (max(int(float64(d.items)*scale), clients) + d.batch - 1) / d.batch * d.batch
}

// fill loads n items into an empty node.
func (d *dataSet) fill(ctx context.Context, target node, n int) error {
	connections := 4
	if d.ordered {
		connections = 1
	}
	return forBatches(ctx, target, connections, n, d.batch, d.load)
}

// forBatches distributes the batches of n items over several connections.
func forBatches(ctx context.Context, target node, connections, n, batch int, fn func(c *client, from, to int)) error {
	row := newRow("batch", connections, 0, func(c *client, i int) int {
		from := (i*connections + c.number) * batch
		if from >= n {
			return 0
		}
		fn(c, from, from+batch)
		return batch
	})
	_, _, err := row.Run(ctx, target.Addr(), 0)
	return err
}

// loadCollections returns a load function that creates one collection per item. add appends the
// arguments for element j of item i.
func loadCollections(command, prefix string, elements int, add func(args []string, i, j int) []string) func(*client, int, int) {
	return func(c *client, from, to int) {
		var args []string
		for i := from; i < to; i++ {
			args = append(args[:0], command, key(prefix, i))
			for j := range elements {
				args = add(args, i, j)
			}
			c.send(args...)
		}
		for range to - from {
			c.wantInt(elements)
		}
	}
}

// pair combines two numbers below 2^31 into one.
func pair(i, j int) int { return i<<32 | j }

// pick maps a seed to a pseudorandom number below n.
func pick(seed, n int) int { return int(checked.Scramble(uint64(seed)+1) % uint64(n)) }

// key names an item. Scrambling keeps a load out of key order in a store that sorts by name.
func key(prefix string, i int) string {
	var b [32]byte
	return string(strconv.AppendUint(append(b[:0], prefix...), checked.Scramble(uint64(i)+1), 32))
}

const (
	idSize = 64
	// The product of these factors is 1 modulo 2^64.
	idFactor, idInverse = 0x9e3779b97f4a7c15, 0xf1de83e19937733d
)

// id returns 64 pseudorandom hexadecimal digits, from which parseID recovers i.
func id(i int) string {
	var raw [idSize / 2]byte
	for at, x := 0, uint64(i+1)*idFactor; at < len(raw); at, x = at+8, checked.Scramble(x) {
		binary.BigEndian.PutUint64(raw[at:], x)
	}
	var digits [idSize]byte
	hex.Encode(digits[:], raw[:])
	return string(digits[:])
}

func parseID(s string) (i int, ok bool) {
	x, err := strconv.ParseUint(s[:min(len(s), 16)], 16, 64)
	if i = int(x*idInverse) - 1; err != nil || i < 0 || s != id(i) {
		return 0, false
	}
	return i, true
}

// corpus holds JSON documents. It is far larger than a compression window, so that values which are
// stored together rarely overlap.
var corpus = sync.OnceValue(func() string {
	const size = 16 << 20
	b := make([]byte, 0, size+1024)
	for i := 0; len(b) < size; i++ {
		b = append(checked.AppendValue(b, i, 0), ',')
	}
	return string(b)
})

// text returns a version or an element of item i: an excerpt of the corpus, which is not copied.
func text(i, j, size int) string {
	all := corpus()
	return all[pick(pair(i, j), len(all)-size):][:size]
}
