package cold

import (
	"math/rand/v2"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/server/wire"
)

// records is the number of keys in a set of strings. Its methods create requests and rows.
type records int

func (n records) get(rng *rand.Rand) checked.Request { return checked.Get(rng.IntN(int(n))) }

func (n records) overwrite(rng *rand.Rand) checked.Request { return checked.Set(rng.IntN(int(n)), 1) }

func (n records) mixed(rng *rand.Rand) checked.Request {
	if rng.IntN(2) == 0 {
		return n.overwrite(rng)
	}
	return n.get(rng)
}

func (n records) load() checked.Row {
	return checked.LoadRow("load new keys, pipelined", int(n), checked.LoadPipeline, func(i int) checked.Request { return checked.Set(i, 0) })
}

func (n records) scan(name string, d time.Duration) checked.Row {
	return checked.Row{Name: name, Clients: 1, Pipeline: 1, Duration: d, Source: func(int, *rand.Rand) checked.Source { return checked.Scan(int(n)) }}
}

func stringsSet(n int, d time.Duration) dataSet {
	keys, zipf := records(n), checked.NewZipfian(n, 0.99)
	return dataSet{"strings", keys.load(), []checked.Row{
		checked.TimedRow("`GET`, uniform, 50 clients", 50, 1, d, keys.get),
		checked.TimedRow("`GET`, Zipfian 0.99, 50 clients", 50, 1, d, func(rng *rand.Rand) checked.Request { return checked.Get(zipf.Record(rng)) }),
		checked.TimedRow("`GET`, one client", 1, 1, d, keys.get),
		checked.TimedRow("`GET`, one client, pipelines of 100", 1, 100, d, keys.get),
		checked.TimedRow("`MGET` of 100, 4 clients", 4, 1, d, func(rng *rand.Rand) checked.Request { return checked.MGet(rng, n) }),
		checked.TimedRow("`GET` of absent keys, 50 clients", 50, 1, d, func(rng *rand.Rand) checked.Request {
			return checked.Request{Args: []string{"GET", checked.Key(n + rng.IntN(1<<40))}, Check: func(v wire.Value) (int, bool) { return 1, v.Null }}
		}),
		keys.scan("`SCAN`", d),
		checked.TimedRow("half `GET`, half `SET`, 50 clients", 50, 1, d, keys.mixed),
	}}
}

// writesSet overwrites the keys of stringsSet for long enough to start compactions. The last two
// rows run with the compaction backlog that the first two leave.
func writesSet(n int, d time.Duration) dataSet {
	keys, long := records(n), d*5/2
	paced := checked.TimedRow("then 5,000 mixed requests a second", 50, 1, long, keys.mixed)
	paced.Rate = 5000
	return dataSet{"strings", keys.load(), []checked.Row{
		checked.TimedRow("overwrite cold keys, 50 clients", 50, 1, long, keys.overwrite),
		checked.TimedRow("the same, pipelines of 16", 50, 16, long, keys.overwrite),
		paced,
		keys.scan("then `SCAN`", long),
	}}
}

func expiringSet(n int, d time.Duration) dataSet {
	set := func(i, version int) checked.Request { return checked.Set(i, version, "EX", "86400") }
	return dataSet{"ttl", checked.LoadRow("load keys with TTLs", n, checked.LoadPipeline, func(i int) checked.Request { return set(i, 0) }), []checked.Row{
		checked.TimedRow("`GET` of keys with TTLs", 50, 1, d, func(rng *rand.Rand) checked.Request { return checked.Get(rng.IntN(n)) }),
		checked.TimedRow("`EXPIRE` of cold keys", 50, 1, d, func(rng *rand.Rand) checked.Request {
			return checked.Request{Args: []string{"EXPIRE", checked.Key(rng.IntN(n)), "90000"}, Check: checked.ExpectText("1", 1)}
		}),
		checked.TimedRow("overwrite keys with TTLs", 50, 1, d, func(rng *rand.Rand) checked.Request { return set(rng.IntN(n), 1) }),
	}}
}
