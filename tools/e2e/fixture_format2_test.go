package e2e

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
)

// This file defines the fixture of data format 2, which TestFixturesOfReleases checks.

var format2Path = filepath.Join("testdata", "releases", "format2.zip")

// format2Sizes are the numbers of items that a round adds. The small size selects the inline layout
// of each type, and the large size the paged layout.
var format2Sizes = []int{3, 600}

// withSize replaces # with a size, and @ with a hundred times the size.
func withSize(request string, size int) string {
	return strings.NewReplacer("#", strconv.Itoa(size), "@", strconv.Itoa(100*size)).Replace(request)
}

// numbered formats each of n consecutive numbers and concatenates the results.
func numbered(format string, from, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, from+i)
	}
	return b.String()
}

// format2Writes changes a key of every type that format 2 adds. Round 0 creates them.
func format2Writes(round int) (writes []string) {
	for _, size := range format2Sizes {
		var requests []string
		if round == 0 {
			requests = []string{
				`JSON.SET json-# $ {"scalars":[null,true,-1,18446744073709551615,1.0,"é"],"float32":[0.5,1.5],` +
					`"float64":[0.1,0.2],"array":[],"object":{},"string":""}`,
				"PEXPIREAT json-# " + farFuture,
				"BF.RESERVE bloom-# 0.000001 #", "CF.RESERVE cuckoo-# " + strconv.Itoa(4*size),
				"CMS.INITBYDIM cms-# # 4", "TOPK.RESERVE topk-# 10 # 4 0.9", "TDIGEST.CREATE tdigest-#",
				"TS.CREATE {s}series-# RETENTION @00 DUPLICATE_POLICY MAX IGNORE 1 0.5 LABELS size #",
				"TS.CREATE {s}sums-#", "TS.CREATERULE {s}series-# {s}sums-# AGGREGATION sum 4 1",
			}
		}
		each := func(format string) string { return numbered(format, round*size, size) }
		requests = append(requests,
			"JSON.ARRAPPEND json-# $.array"+each(` {"element":%d}`),
			`JSON.MERGE json-# $.object {`+each(`"member%d":%[1]d,`)+`"last":0}`,
			`JSON.STRAPPEND json-# $.string "`+each("%010d")+`"`,
			"BF.MADD bloom-#"+each(" %d"),
			"CF.INSERT cuckoo-# ITEMS deleted"+each(" %d"), "CF.DEL cuckoo-# deleted",
			"CMS.INCRBY cms-#"+each(" %d 1%[1]d"), "TOPK.INCRBY topk-#"+each(" %d 3"),
			"TDIGEST.ADD tdigest-#"+each(" %d.25"),
			"TS.MADD"+each(" {s}series-# 1%04d %[1]d.1"), fmt.Sprintf("TS.ADD {s}series-# 1%04d 7000", round*size),
			"ARMSET array-# 18446744073709551614 last"+each(" 1%04d00 element%[1]d"), "ARINSERT array-# inserted",
			"ARRING ring-# #"+each(" %d")+" wrapped",
		)
		for _, request := range requests {
			writes = append(writes, withSize(request, size))
		}
	}
	return writes
}

// format2Reads reads every item, and the same number of items that were never added. It avoids
// computed floats, whose rounding depends on the processor.
func format2Reads() []string {
	reads := []string{"DBSIZE"}
	for _, size := range format2Sizes {
		items := numbered(" %d", 0, 2*fixtureRounds*size)
		for _, read := range []string{
			"JSON.GET json-#", "JSON.GET json-# $.object.member4 $.array[4]", "JSON.ARRLEN json-# $.array",
			"PEXPIRETIME json-#",
			"BF.MEXISTS bloom-#" + items, "BF.CARD bloom-#", "BF.INFO bloom-# FILTERS",
			"CF.MEXISTS cuckoo-# deleted" + items, "CF.COUNT cuckoo-# 1",
			"CMS.QUERY cms-#" + items, "CMS.INFO cms-#",
			"TOPK.COUNT topk-#" + items, "TOPK.LIST topk-# WITHCOUNT",
			"TDIGEST.RANK tdigest-#" + items, "TDIGEST.MIN tdigest-#", "TDIGEST.MAX tdigest-#",
			"TS.RANGE {s}series-# - +", "TS.RANGE {s}series-# - + AGGREGATION min,max,count 1000000",
			"TS.RANGE {s}sums-# - +", "TS.RANGE {s}sums-# - + LATEST AGGREGATION count 1000000",
			"ARSCAN array-# 0 18446744073709551614", "ARCOUNT array-#", "ARNEXT array-#", "ARLASTITEMS ring-# #",
			"OBJECT ENCODING json-#", "OBJECT ENCODING array-#",
		} {
			reads = append(reads, withSize(read, size))
		}
	}
	return reads
}
