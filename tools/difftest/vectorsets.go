package main

import (
	"math"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// vectorSetSteps returns steps that read a vector set, if the oracle has that type.
func (c *comparison) vectorSetSteps(key string) []step {
	if c.oracle != oracle.Redis8 {
		return nil
	}
	return []step{command("VRANGE", key, "-", "+"), command("VINFO", key)}
}

// sameVectorSetInfo compares the fields of VINFO that do not describe Redis's graph. It also skips
// attributes-count, which Redis does not keep exact.
func sameVectorSetInfo(_ []string, redis, cairn wire.Value) bool {
	graph := []string{"max-level", "vset-uid", "hnsw-max-node-uid", "attributes-count"}
	return without(graph, redis).Equal(without(graph, cairn))
}

// scoreTolerance allows for the order in which float32 products are summed.
const scoreTolerance = 1e-6

type similarElement struct {
	name       string
	score      float64
	attributes wire.Value
}

// similarElements parses a reply of VSIM … WITHSCORES.
func similarElements(v wire.Value, withAttributes bool) (elements []similarElement) {
	var flat []wire.Value
	for _, e := range v.Elems {
		if flat = append(flat, e.Elems...); len(e.Elems) == 0 {
			flat = append(flat, e)
		}
	}
	width := 2
	if withAttributes {
		width++
	}
	for ; len(flat) >= width; flat = flat[width:] {
		e := similarElement{name: flat[0].Text}
		e.score, _ = strconv.ParseFloat(flat[1].Text, 64)
		if withAttributes {
			e.attributes = flat[2]
		}
		elements = append(elements, e)
	}
	return elements
}

// sameSimilar compares replies of VSIM. Elements with equal scores may be in any order, and if
// several tie for the last position, COUNT may select any of them.
func sameSimilar(args []string, redis, cairn wire.Value) bool {
	if len(redis.Elems) != len(cairn.Elems) || !differences.Has(args, "withscores") {
		return len(redis.Elems) == len(cairn.Elems)
	}
	withAttributes := differences.Has(args, "withattribs")
	a, b := similarElements(redis, withAttributes), similarElements(cairn, withAttributes)
	tie := func(x, y similarElement) bool { return math.Abs(x.score-y.score) <= scoreTolerance }
	return slices.EqualFunc(a, b, func(x, y similarElement) bool {
		i := slices.IndexFunc(b, func(e similarElement) bool { return e.name == x.name })
		if i < 0 {
			return tie(x, y) && tie(x, b[len(b)-1])
		}
		return tie(x, y) && tie(x, b[i]) && x.attributes.Equal(b[i].attributes)
	})
}
