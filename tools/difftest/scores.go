package main

import (
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

// sameScores compares replies that contain scores. Cairn's scores must be formatted like Redis
// 8's. If format is not nil, it returns the oracle's form of a score.
func sameScores(format func(float64) string) rule {
	return func(args []string, redis, cairn wire.Value) bool {
		return sameLeaves(redis, cairn, func(redis, cairn wire.Value) bool {
			f, err := strconv.ParseFloat(cairn.Text, 64)
			if err != nil || cairn.Text != string(resp.AppendDouble(nil, f)) {
				return false
			}
			return format != nil && redis.Text == format(f) || holdsDistances(args) && sameDistance(redis.Text, f)
		})
	}
}

func seventeenDigits(f float64) string { return strconv.FormatFloat(f, 'g', 17, 64) }

// sameCoordinates compares Redis 8's short form of coordinates with Cairn's 17 decimals.
func sameCoordinates(_ []string, redis, cairn wire.Value) bool {
	return sameLeaves(redis, cairn, func(redis, cairn wire.Value) bool {
		f, err := strconv.ParseFloat(redis.Text, 64)
		return err == nil && cairn.Text == strings.TrimSuffix(strings.TrimRight(strconv.FormatFloat(f, 'f', 17, 64), "0"), ".")
	})
}

// holdsDistances reports whether the scores in a command's key may be distances, which is possible
// for geospatial indexes and their copies.
func holdsDistances(args []string) bool {
	key := workload.Untagged(args[1])
	return strings.HasPrefix(key, "g") || strings.HasPrefix(key, "o")
}

// sameDistance tolerates differences in the last digits, because the C library's sine depends on
// the CPU. The center of a polygon is computed too, which adds a small absolute error.
func sameDistance(redis string, cairn float64) bool {
	centerError := min(2e-8, 1e-10*math.Abs(cairn))
	f, err := strconv.ParseFloat(redis, 64)
	return err == nil && math.Abs(f-cairn) <= 1e-15*math.Abs(cairn)+centerError
}

// sameZScan compares ZSCAN replies after normalizing the format of scores.
func sameZScan(args []string, redis, cairn wire.Value) bool {
	if differences.Has(args, "noscores") {
		return sameCollectionScan(1)(args, redis, cairn)
	}
	for _, v := range []wire.Value{redis, cairn} {
		if len(v.Elems) == 2 {
			for i := 1; i < len(v.Elems[1].Elems); i += 2 {
				text := &v.Elems[1].Elems[i].Text
				f, err := strconv.ParseFloat(*text, 64)
				if err != nil {
					return false
				}
				*text = strconv.FormatFloat(f, 'g', -1, 64)
			}
		}
	}
	return sameCollectionScan(2)(args, redis, cairn)
}
