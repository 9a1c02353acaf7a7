// Package datatype lists the commands with which a client reads the values of each type.
package datatype

import (
	"slices"
	"strconv"
)

// Type names the commands that read one type. A field is empty if the type has no such command.
type Type struct {
	Length  string   // returns the number of elements, or the bytes of a string
	Info    string   // returns the value's properties
	Count   string   // the property with the number of elements
	Stable  []string // the properties that do not depend on the server
	Range   []string // reads between two positions: the command, then the options after them
	Scan    string   // reads from a cursor, like HSCAN
	Columns []string // names the strings of each element in a flat reply to Range or Scan
	Lookup  string   // reads elements by name
	Expiry  []string // reads the expiry times of elements: the command, then its keyword
	Chunks  string   // reads the serialized value in parts, like BF.SCANDUMP
	Whole   string   // returns, as one string, a large value that cannot be exported in parts
	Example string   // is suggested to users; %s is the key

	// Optional is like Stable, for the properties that some versions omit or leave null.
	Optional []string
}

// ByName has each type, by its name in the reply to TYPE.
var ByName = map[string]*Type{
	"string": {Example: "GET %s", Length: "STRLEN"},
	"stream": {Example: "XRANGE %s - + COUNT 100", Length: "XLEN"},
	"list":   {Example: "LRANGE %s 0 99", Length: "LLEN", Range: []string{"LRANGE"}, Columns: []string{"value"}},
	"zset": {Example: "ZRANGE %s 0 99 WITHSCORES", Length: "ZCARD", Scan: "ZSCAN", Columns: []string{"member", "score"},
		Range: []string{"ZRANGE", "WITHSCORES"}},
	"hash": {Example: "HGETALL %s", Length: "HLEN", Scan: "HSCAN", Columns: []string{"field", "value"},
		Lookup: "HMGET", Expiry: []string{"HPEXPIRETIME", "FIELDS"}},
	"set": {Example: "SMEMBERS %s", Length: "SCARD", Scan: "SSCAN", Columns: []string{"member"},
		Lookup: "SMISMEMBER", Expiry: []string{"SPEXPIRETIME", "MEMBERS"}},
	"array":     {Example: "ARGETRANGE %s 0 99", Length: "ARCOUNT", Info: "ARINFO", Count: "count", Range: []string{"ARSCAN", "LIMIT"}},
	"ReJSON-RL": {Example: "JSON.GET %s", Whole: "JSON.GET"},
	// The number of samples is not stable: it includes those that only await deletion.
	"TSDB-TYPE": {Example: "TS.REVRANGE %s - + COUNT 100", Info: "TS.INFO", Count: "totalSamples",
		Range: []string{"TS.RANGE", "COUNT"}, Stable: []string{"retentionTime", "labels", "sourceKey", "rules"},
		Optional: []string{"duplicatePolicy", "ignoreMaxTimeDiff", "ignoreMaxValDiff"}},
	"MBbloom--": {Example: "BF.INFO %s", Info: "BF.INFO", Chunks: "BF.SCANDUMP",
		Stable: []string{"Capacity", "Number of filters", "Number of items inserted", "Expansion rate"}},
	"MBbloomCF": {Example: "CF.INFO %s", Info: "CF.INFO", Chunks: "CF.SCANDUMP", Optional: []string{"Max iterations"},
		Stable: []string{"Number of buckets", "Number of filters", "Number of items inserted", "Bucket size", "Expansion rate"}},
	"CMSk-TYPE": {Example: "CMS.INFO %s", Info: "CMS.INFO", Whole: "DUMP", Stable: []string{"width", "depth", "count"}},
	"TopK-TYPE": {Example: "TOPK.LIST %s WITHCOUNT", Info: "TOPK.INFO", Whole: "DUMP", Stable: []string{"k", "width", "depth", "decay"}},
	"TDIS-TYPE": {Example: "TDIGEST.QUANTILE %s 0.5 0.99", Info: "TDIGEST.INFO", Stable: []string{"Compression", "Observations"}},
	"vectorset": {Example: "VRANGE %s - + 100", Length: "VCARD", Info: "VINFO", Count: "size", Whole: "DUMP",
		Stable: []string{"size", "quant-type", "vector-dim"}, Optional: []string{"projection-input-dim", "hnsw-m"}},
	"trietype0": {Example: `FT.SUGGET %s "" MAX 100`, Length: "FT.SUGLEN", Whole: "DUMP"},
}

// RangeRequest returns the request for the positions first to last. A type whose positions have
// gaps also takes the maximum number of elements.
func (t *Type) RangeRequest(key string, first, last uint64, limit ...string) []string {
	return slices.Concat([]string{t.Range[0], key, strconv.FormatUint(first, 10), strconv.FormatUint(last, 10)}, t.Range[1:], limit)
}
