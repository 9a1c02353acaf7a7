package main

import (
	"math/rand/v2"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// coldSet is a data set, which is loaded into an empty server, with the rows that use it.
type coldSet struct {
	name string
	load coldRow
	rows []coldRow
}

const (
	loadClients, loadPipeline = 8, 64
	// sustained multiplies the duration of the rows that must outlast the memtables: 60 s for 8 s.
	sustained = 7.5
)

// expectText is the check for a reply that is a string or a number.
func expectText(want string, units int) func(wire.Value) (int, bool) {
	return func(v wire.Value) (int, bool) { return units, !v.Null && v.Text == want }
}

// expectTexts is the check for an array of n strings.
func expectTexts(n, units int, want func(i int) string) func(wire.Value) (int, bool) {
	return func(v wire.Value) (int, bool) {
		for i, e := range v.Elems {
			if i >= n || e.Text != want(i) {
				return 0, false
			}
		}
		return units, len(v.Elems) == n
	}
}

// loadRow sends request(0) to request(total-1). Request i always goes through client i%loadClients,
// so requests with the same remainder stay in order.
func loadRow(name string, total, pipeline int, request func(i int) checkedRequest) coldRow {
	return coldRow{name: name, clients: loadClients, pipeline: pipeline, source: func(client int, _ *rand.Rand) requestSource {
		i := client - loadClients
		return func() (checkedRequest, bool) {
			if i += loadClients; i >= total {
				return checkedRequest{}, false
			}
			return request(i), true
		}
	}}
}

// timedRow sends random requests for a time.
func timedRow(name string, clients, pipeline int, d time.Duration, request func(*rand.Rand) checkedRequest) coldRow {
	return coldRow{name: name, clients: clients, pipeline: pipeline, duration: d, source: func(_ int, rng *rand.Rand) requestSource {
		return func() (checkedRequest, bool) { return request(rng), true }
	}}
}

func setRequest(i, version int, options ...string) checkedRequest {
	return checkedRequest{append([]string{"SET", coldKey(i), coldValue(i, version)}, options...), expectText("OK", 1)}
}

func getRequest(i int) checkedRequest {
	return checkedRequest{[]string{"GET", coldKey(i)}, func(v wire.Value) (int, bool) {
		return 1, isColdValue(i, v)
	}}
}

// isColdValue accepts the loaded value and the one that overwrites write.
func isColdValue(i int, v wire.Value) bool {
	return v.Text == coldValue(i, 0) || v.Text == coldValue(i, 1)
}

func stringsSet(n int, d time.Duration) coldSet {
	zipf, long := newZipfian(n, 0.99), time.Duration(sustained*float64(d))
	get := func(rng *rand.Rand) checkedRequest { return getRequest(rng.IntN(n)) }
	overwrite := func(rng *rand.Rand) checkedRequest { return setRequest(rng.IntN(n), 1) }
	mixed := func(rng *rand.Rand) checkedRequest {
		if rng.IntN(2) == 0 {
			return overwrite(rng)
		}
		return get(rng)
	}
	paced := timedRow("the same at 5,000 requests a second", 50, 1, d, mixed)
	paced.rate = 5000
	return coldSet{"strings", loadRow("load new keys, pipelined", n, loadPipeline, func(i int) checkedRequest { return setRequest(i, 0) }), []coldRow{
		timedRow("`GET`, uniform, 50 clients", 50, 1, d, get),
		timedRow("`GET`, Zipfian 0.99, 50 clients", 50, 1, d, func(rng *rand.Rand) checkedRequest { return getRequest(zipf.record(rng)) }),
		timedRow("`GET`, one client", 1, 1, d, get),
		timedRow("`GET`, one client, pipelines of 100", 1, 100, d, get),
		timedRow("`MGET` of 100, 4 clients", 4, 1, d, func(rng *rand.Rand) checkedRequest { return mgetRequest(rng, n) }),
		timedRow("`GET` of absent keys, 50 clients", 50, 1, d, func(rng *rand.Rand) checkedRequest {
			return checkedRequest{[]string{"GET", coldKey(n + rng.IntN(1<<40))}, func(v wire.Value) (int, bool) { return 1, v.Null }}
		}),
		{name: "`SCAN`", clients: 1, pipeline: 1, duration: d, source: func(int, *rand.Rand) requestSource { return scanSource(n) }},
		timedRow("half `GET`, half `SET`, 50 clients", 50, 1, d, mixed),
		paced,
		timedRow("overwrite cold keys, 50 clients", 50, 1, long, overwrite),
		timedRow("the same, pipelines of 16", 50, 16, long, overwrite),
	}}
}

func mgetRequest(rng *rand.Rand, n int) checkedRequest {
	args, records := []string{"MGET"}, make([]int, 100)
	for i := range records {
		records[i] = rng.IntN(n)
		args = append(args, coldKey(records[i]))
	}
	return checkedRequest{args, func(v wire.Value) (int, bool) {
		ok := len(v.Elems) == len(records)
		for i := 0; ok && i < len(records); i++ {
			ok = isColdValue(records[i], v.Elems[i])
		}
		return len(records), ok
	}}
}

// scanSource follows one cursor. If it reaches the end, it must have seen all n keys.
func scanSource(n int) requestSource {
	cursor, seen, done := "0", 0, false
	return func() (checkedRequest, bool) {
		return checkedRequest{[]string{"SCAN", cursor, "COUNT", "1000"}, func(v wire.Value) (int, bool) {
			if len(v.Elems) != 2 {
				return 0, false
			}
			keys := v.Elems[1].Elems
			for _, key := range keys {
				if !strings.HasPrefix(key.Text, coldKeyPrefix) {
					return 0, false
				}
			}
			cursor, seen = v.Elems[0].Text, seen+len(keys)
			done = cursor == "0"
			return len(keys), !done || seen >= n
		}}, !done
	}
}

func expiringSet(n int, d time.Duration) coldSet {
	set := func(i, version int) checkedRequest { return setRequest(i, version, "EX", "86400") }
	return coldSet{"ttl", loadRow("load keys with TTLs", n, loadPipeline, func(i int) checkedRequest { return set(i, 0) }), []coldRow{
		timedRow("`GET` of keys with TTLs", 50, 1, d, func(rng *rand.Rand) checkedRequest { return getRequest(rng.IntN(n)) }),
		timedRow("`EXPIRE` of cold keys", 50, 1, d, func(rng *rand.Rand) checkedRequest {
			return checkedRequest{[]string{"EXPIRE", coldKey(rng.IntN(n)), "90000"}, expectText("1", 1)}
		}),
		timedRow("overwrite keys with TTLs", 50, 1, d, func(rng *rand.Rand) checkedRequest { return set(rng.IntN(n), 1) }),
	}}
}
