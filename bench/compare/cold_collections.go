package main

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// largeCollections is how many keys the elements are spread over. It is a multiple of loadClients,
// so one client writes each collection, in order.
const largeCollections = 8 * loadClients

// rangeLength is how many elements a range query returns.
const rangeLength = 10

// coldElements describes n elements: element i is at position i/largeCollections of collection
// i%largeCollections.
type coldElements struct{ perKey int }

func newColdElements(n int) coldElements { return coldElements{max(n/largeCollections, rangeLength)} }

func (e coldElements) total() int { return e.perKey * largeCollections }

func elementAt(i int) (key string, position int) {
	return "collection:" + strconv.Itoa(i%largeCollections), i / largeCollections
}

// rangeStart returns an element that is followed by enough others for a range query.
func (e coldElements) rangeStart(rng *rand.Rand) int {
	return rng.IntN((e.perKey - rangeLength + 1) * largeCollections)
}

// following returns the values of the elements from i on, by their offset.
func following(i int) func(int) string {
	return func(offset int) string { return coldValue(i+offset*largeCollections, 0) }
}

// smallHashesSet has hashes of five fields and about 1 KiB.
func smallHashesSet(n int, d time.Duration) coldSet {
	const fields = 5
	n = max(n/fields, 1)
	pairs := func(i int) (all []string) {
		for f := range fields {
			all = append(all, "field"+strconv.Itoa(f), coldValue(i*fields+f, 0))
		}
		return all
	}
	load := loadRow("load hashes of 1 KiB", n, loadPipeline, func(i int) checkedRequest {
		return checkedRequest{append([]string{"HSET", coldKey(i)}, pairs(i)...), expectText(strconv.Itoa(fields), 1)}
	})
	return coldSet{"small-hashes", load, []coldRow{timedRow("`HGETALL` of hashes of 1 KiB", 50, 1, d, func(rng *rand.Rand) checkedRequest {
		i := rng.IntN(n)
		return checkedRequest{[]string{"HGETALL", coldKey(i)}, func(v wire.Value) (int, bool) {
			want, ok := pairs(i), len(v.Elems) == 2*fields
			for f := 0; ok && f < len(want); f += 2 {
				ok = v.Field(want[f]).Text == want[f+1]
			}
			return 1, ok
		}}
	})}}
}

func hashesSet(n int, d time.Duration) coldSet {
	e := newColdElements(n)
	load := loadRow("load large hashes", e.total(), loadPipeline, func(i int) checkedRequest {
		key, _ := elementAt(i)
		return checkedRequest{[]string{"HSET", key, coldKey(i), coldValue(i, 0)}, expectText("1", 1)}
	})
	return coldSet{"hashes", load, []coldRow{
		timedRow("`HGET`, 50 clients", 50, 1, d, func(rng *rand.Rand) checkedRequest {
			i := rng.IntN(e.total())
			key, _ := elementAt(i)
			return checkedRequest{[]string{"HGET", key, coldKey(i)}, expectText(coldValue(i, 0), 1)}
		}),
		timedRow("`HMGET` of 100, 4 clients", 4, 1, d, func(rng *rand.Rand) checkedRequest {
			collection, elements := rng.IntN(largeCollections), make([]int, 100)
			key, _ := elementAt(collection)
			args := []string{"HMGET", key}
			for j := range elements {
				elements[j] = rng.IntN(e.perKey)*largeCollections + collection
				args = append(args, coldKey(elements[j]))
			}
			return checkedRequest{args, expectTexts(len(elements), len(elements), func(j int) string { return coldValue(elements[j], 0) })}
		}),
	}}
}

func sortedSetsSet(n int, d time.Duration) coldSet {
	e := newColdElements(n)
	load := loadRow("load large sorted sets", e.total(), loadPipeline, func(i int) checkedRequest {
		key, score := elementAt(i)
		return checkedRequest{[]string{"ZADD", key, strconv.Itoa(score), coldValue(i, 0)}, expectText("1", 1)}
	})
	return coldSet{"zsets", load, []coldRow{
		timedRow("`ZSCORE`, 50 clients", 50, 1, d, func(rng *rand.Rand) checkedRequest {
			i := rng.IntN(e.total())
			key, score := elementAt(i)
			return checkedRequest{[]string{"ZSCORE", key, coldValue(i, 0)}, func(v wire.Value) (int, bool) {
				got, err := strconv.ParseFloat(v.Text, 64)
				return 1, err == nil && got == float64(score)
			}}
		}),
		timedRow("`ZRANGEBYSCORE` of 10, 50 clients", 50, 1, d, func(rng *rand.Rand) checkedRequest {
			i := e.rangeStart(rng)
			key, score := elementAt(i)
			args := []string{"ZRANGEBYSCORE", key, strconv.Itoa(score), strconv.Itoa(score + rangeLength - 1)}
			return checkedRequest{args, expectTexts(rangeLength, rangeLength, following(i))}
		}),
	}}
}

func listsSet(n int, d time.Duration) coldSet {
	e := newColdElements(n)
	load := loadRow("load large lists", e.total(), loadPipeline, func(i int) checkedRequest {
		key, index := elementAt(i)
		return checkedRequest{[]string{"RPUSH", key, coldValue(i, 0)}, expectText(strconv.Itoa(index+1), 1)}
	})
	return coldSet{"lists", load, []coldRow{timedRow("`LRANGE` of 10, 50 clients", 50, 1, d, func(rng *rand.Rand) checkedRequest {
		i := e.rangeStart(rng)
		key, index := elementAt(i)
		args := []string{"LRANGE", key, strconv.Itoa(index), strconv.Itoa(index + rangeLength - 1)}
		return checkedRequest{args, expectTexts(rangeLength, rangeLength, following(i))}
	})}}
}

func streamsSet(n int, d time.Duration) coldSet {
	e := newColdElements(n)
	id := func(position int) string { return strconv.Itoa(position+1) + "-0" }
	load := loadRow("load large streams", e.total(), loadPipeline, func(i int) checkedRequest {
		key, position := elementAt(i)
		return checkedRequest{[]string{"XADD", key, id(position), "event", coldValue(i, 0)}, expectText(id(position), 1)}
	})
	return coldSet{"streams", load, []coldRow{timedRow("`XRANGE` of 10, 50 clients", 50, 1, d, func(rng *rand.Rand) checkedRequest {
		i := e.rangeStart(rng)
		key, position := elementAt(i)
		return checkedRequest{[]string{"XRANGE", key, id(position), "+", "COUNT", strconv.Itoa(rangeLength)}, func(v wire.Value) (int, bool) {
			for j, entry := range v.Elems {
				if len(entry.Elems) != 2 || entry.Elems[0].Text != id(position+j) || entry.Elems[1].Field("event").Text != following(i)(j) {
					return 0, false
				}
			}
			return rangeLength, len(v.Elems) == rangeLength
		}}
	})}}
}
