package main

import (
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

// sameScores compares replies with numbers in them, which Redis 7.0 prints with 17 digits and 7.2
// with as few as tell them.
func sameScores(args []string, redis, cairn wire.Value) bool {
	if len(redis.Elems) != len(cairn.Elems) || redis.Kind != cairn.Kind || redis.Null != cairn.Null {
		return false
	}
	for i := range redis.Elems {
		if !sameScores(args, redis.Elems[i], cairn.Elems[i]) {
			return false
		}
	}
	if redis.Text == cairn.Text {
		return true
	}
	f, err := strconv.ParseFloat(cairn.Text, 64)
	if err != nil || cairn.Text != string(resp.AppendDouble(nil, f)) {
		return false
	}
	return redis.Text == strconv.FormatFloat(f, 'g', 17, 64) || holdsDistances(args) && sameDistance(redis.Text, f)
}

// holdsDistances reports whether the scores of a command's key may be distances: those of places,
// and of what is copied from there.
func holdsDistances(args []string) bool {
	key := workload.Untagged(args[1])
	return strings.HasPrefix(key, "g") || strings.HasPrefix(key, "o")
}

// sameDistance allows for the last digit, which the C library's sine makes depend on the processor.
func sameDistance(redis string, cairn float64) bool {
	f, err := strconv.ParseFloat(redis, 64)
	return err == nil && math.Abs(f-cairn) <= 1e-15*math.Abs(cairn)
}

// sameZScan is for ZSCAN, whose scores are printed in several ways.
func sameZScan(args []string, redis, cairn wire.Value) bool {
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
