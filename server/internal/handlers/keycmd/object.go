package keycmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
)

// object looks up the key of an OBJECT subcommand. If ok is false, it has replied.
func object(c *command.Ctx) (rec engine.Record, ok bool) {
	c.Txn.NotifyMisses(false)
	c.Txn.SetNoTouch(true)
	rec, found, err := c.Txn.Get(c.Key(2))
	if err != nil {
		c.Fail(err)
		return rec, false
	}
	if !found {
		c.Out.Null()
	}
	return rec, found
}

// maxEmbedded is the length of a key and its string that Redis 8.2 stores in one cache line.
const maxEmbedded = 41

func objectEncoding(c *command.Ctx) {
	rec, ok := object(c)
	if !ok {
		return
	}
	encoding := types.ObjectEncodingWithLimits(rec, c.Txn.Packing())
	if encoding == "embstr" && len(c.Args[2])+len(rec.Value) > maxEmbedded && c.Follows(config.Redis82) {
		encoding = "raw"
	}
	c.Out.BulkString(encoding)
}

func objectRefcount(c *command.Ctx) {
	rec, ok := object(c)
	if !ok {
		return
	}
	n, isInt := types.ParseInt(rec.Value)
	if isInt && n >= 0 && n < sharedIntegers && types.ObjectEncoding(rec) == "int" && !c.Follows(config.Redis82) {
		c.Out.Int(sharedCount)
		return
	}
	c.Out.Int(1)
}

func objectIdletime(c *command.Ctx) {
	if rec, ok := object(c); ok {
		c.Out.Int(c.Txn.IdleSeconds(c.Key(2), &rec.Header))
	}
}

func objectFreq(c *command.Ctx) {
	rec, ok := object(c)
	if !ok {
		return
	}
	frequency, tracked := c.Txn.Frequency(c.Key(2), &rec.Header)
	if !tracked {
		c.Out.Error("ERR An LFU maxmemory policy is not selected, access frequency not tracked. Set maxdisk and an LFU maxmemory-policy, or use HOTKEYS START METRICS 1 CPU to find hot keys.")
		return
	}
	c.Out.Int(int64(frequency))
}

func objectHelp(c *command.Ctx) {
	c.ReplyHelp("OBJECT",
		"ENCODING <key>",
		"    Return the encoding of the value at <key>.",
		"FREQ <key>",
		"    Return the access frequency of <key> under an LFU policy.",
		"IDLETIME <key>",
		"    Return the seconds since <key> was last written, or read under an LRU or LFU policy.",
		"REFCOUNT <key>",
		"    Return the reference count of the value at <key>.")
}
