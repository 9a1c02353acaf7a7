package main

import (
	"maps"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/engine/types/array"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// arraySteps returns steps that read all of an array, if the oracle has that type.
func (c *comparison) arraySteps(conn int, key string) []step {
	if c.oracle != oracle.Redis8 {
		return nil
	}
	return []step{
		{Conn: conn, Args: []string{"ARSCAN", key, "0", strconv.FormatUint(array.MaxIndex, 10)}},
		{Conn: conn, Args: []string{"ARINFO", key}},
		{Conn: conn, Args: []string{"ARNEXT", key}},
	}
}

// exactSlices is the largest number of elements for which Cairn's count of an array's slices is
// exact.
const exactSlices = 500

// sameArrayInfo compares the names of ARINFO's fields, and the values that do not describe Redis's
// memory.
func sameArrayInfo(_ []string, redis, cairn wire.Value) bool {
	a, b := pairs(redis), pairs(cairn)
	fields := []string{"count", "len", "next-insert-index", "slice-size"}
	if a["count"].Int() <= exactSlices {
		fields = append(fields, "slices")
	}
	return slices.Equal(slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b))) &&
		!slices.ContainsFunc(fields, func(name string) bool { return !a[name].Equal(b[name]) })
}
