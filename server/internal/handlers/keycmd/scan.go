package keycmd

import (
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
	"github.com/cairndb/cairn/server/resp"
)

// scanAll is the count that makes a scan return everything.
const scanAll = math.MaxInt32

// A scan reads ahead in each of the store's files. The longer it runs, the more it reads ahead.
const (
	maxScanMemory    = 12 << 20
	scanMemoryPerKey = 4 << 10
)

// longScanMemory implements Command.ScanMemory for a request that may read any number of keys.
func longScanMemory([][]byte) int64 { return maxScanMemory }

// scanMemory implements Command.ScanMemory for SCAN.
func scanMemory(args [][]byte) (bytes int64) {
	for i := 2; i+1 < len(args); i += 2 {
		if count, ok := types.ParseInt(args[i+1]); ok && count > 0 && command.EqualFold(args[i], "count") {
			bytes = min(count, maxScanMemory/scanMemoryPerKey) * scanMemoryPerKey
		}
	}
	return bytes
}

func keysCommand(c *command.Ctx) {
	begin, n := len(c.Out.Buf), 0
	o := ScanOptions{pattern: c.Args[1], patterned: true}
	left := c.Node.PendingDropFilter()
	_, err := c.Node.Store.ScanFiltered(c.Txn, c.Node.Store.DB(c.DB), 0, scanAll, -1, o.Filter(), func(name []byte, _ engine.Record) {
		if !left(name) {
			c.Out.Bulk(name)
			n++
		}
	})
	if err != nil {
		c.FailAt(begin, err)
		return
	}
	c.InsertHeader(begin, '*', n)
}

// ScanOptions are the options that SCAN and CLUSTERSCAN share.
type ScanOptions struct {
	Count   int64
	pattern []byte
	typ     string
	// patterned and typed are set if MATCH and TYPE were given, whose values may be empty.
	patterned, typed bool
}

// ParseScanArgs parses the arguments after the cursor.
func ParseScanArgs(c *command.Ctx, args [][]byte) (o ScanOptions, ok bool) {
	o.Count = 10
	for ; len(args) > 0; args = args[2:] {
		switch {
		case len(args) > 1 && command.EqualFold(args[0], "count"):
			if o.Count, ok = types.ParseInt(args[1]); !ok {
				c.Out.Error(resp.ErrNotInt)
				return o, false
			}
			if o.Count < 1 {
				c.SyntaxError()
				return o, false
			}
		case len(args) > 1 && command.EqualFold(args[0], "match"):
			o.pattern, o.patterned = args[1], true
		case len(args) > 1 && command.EqualFold(args[0], "type"):
			o.typ, o.typed = string(args[1]), true
		default:
			c.SyntaxError()
			return o, false
		}
	}
	return o, true
}

// Filter returns the filter for the option MATCH.
func (o *ScanOptions) Filter() engine.ScanFilter {
	f := engine.ScanFilter{NamesOnly: !o.typed, TypesOnly: o.typed}
	if pattern := o.pattern; o.patterned && !glob.MatchAll(pattern) {
		f.Match = func(name []byte) bool { return glob.Match(pattern, name, false) }
		f.Prefix = glob.LiteralPrefix(string(pattern))
	}
	return f
}

// HasType reports whether the option TYPE selects a key.
func (o *ScanOptions) HasType(rec engine.Record) bool {
	return !o.typed || strings.EqualFold(o.typ, types.TypeName(rec.Type))
}

func scan(c *command.Ctx) {
	cursor, ok := collection.ParseCursor(c, c.Args[1])
	if !ok {
		c.Out.Error(resp.ErrCursor)
		return
	}
	o, ok := ParseScanArgs(c, c.Args[2:])
	if !ok {
		return
	}
	var found [][]byte
	var names []byte // one allocation for many names
	count := int(min(o.Count, scanAll))
	left := c.Node.PendingDropFilter()
	next, err := c.Node.Store.ScanFiltered(c.Txn, c.Node.Store.DB(c.DB), cursor, count, -1, o.Filter(), func(name []byte, rec engine.Record) {
		if o.HasType(rec) && !left(name) {
			if cap(names)-len(names) < len(name) {
				size := max(len(name), min(count, 256)*32)
				if c.Txn.Charge(size+size/max(len(name), 1)*types.ElementOverhead) != nil {
					return
				}
				names = make([]byte, 0, size)
			}
			names = append(names, name...)
			found = append(found, names[len(names)-len(name):])
		}
	})
	if err != nil {
		c.Fail(err)
		return
	}
	WriteScanReply(c, strconv.FormatUint(next, 10), found)
}

func randomkey(c *command.Ctx) {
	var migrated func(slot uint16) bool // slots that have left, but whose keys are still stored
	if left := c.Node.View().PendingDrop(); left != nil {
		migrated = left.Has
	}
	name, found, err := c.Node.Store.RandomKeyExcept(c.Txn, c.Node.Store.DB(c.DB), migrated)
	switch {
	case err != nil:
		c.Fail(err)
	case found:
		c.Out.Bulk(name)
	default:
		c.Out.Null()
	}
}

// WriteScanReply writes the next cursor and the keys found.
func WriteScanReply(c *command.Ctx, cursor string, found [][]byte) {
	c.Out.Array(2)
	c.Out.BulkString(cursor)
	c.Out.Array(len(found))
	for _, name := range found {
		c.Out.Bulk(name)
	}
}
