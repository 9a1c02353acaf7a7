package hashcmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
)

// This file implements hash field expiration: the HEXPIRE family as in Redis 7.4, and HGETEX,
// HSETEX and HGETDEL as in Redis 8.

var (
	hexpireFields = expiry.ElementList{Keyword: "fields", Width: 1, MinArgs: 2,
		BadCount: "ERR Parameter `numFields` should be greater than 0", TooShort: "ERR FIELDS requires at least numfields and one field argument"}
	hgetexFields = expiry.ElementList{Keyword: "fields", Width: 1, MinArgs: 1, BadCount: "ERR invalid number of fields"}
	hsetexFields = expiry.ElementList{Keyword: "fields", Width: 2, MinArgs: 1, BadCount: "ERR invalid number of fields"}
)

var fieldWords = expiry.Words{
	Keyword: "fields",
	Missing: "ERR Mandatory argument FIELDS is missing or not at the right position",
	Count:   "ERR Number of fields must be a positive integer",
	Match:   "ERR The `numfields` parameter must match the number of arguments",
	Class:   engine.EventHash,
	Deleted: "hdel",
}

func hexpire(c *command.Ctx)    { expireFields(c, expiry.InSeconds) }
func hpexpire(c *command.Ctx)   { expireFields(c, expiry.InMillis) }
func hexpireat(c *command.Ctx)  { expireFields(c, expiry.AtSeconds) }
func hpexpireat(c *command.Ctx) { expireFields(c, expiry.AtMillis) }

func expireFields(c *command.Ctx, unit expiry.Unit) {
	h, ok := hash(c)
	if !ok {
		return
	}
	if o, ok := expiry.ParseArgs(c, unit, &hexpireFields); ok {
		expiry.ChangeElements(c, h, &fieldWords, "hexpire", o.Names, func(name []byte) (types.FieldResult, error) { return h.SetExpiry(name, o.At, o.Cond) })
	}
}

func hpersist(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	if names, ok := expiry.ParseNames(c, 2, &fieldWords); ok {
		expiry.ChangeElements(c, h, &fieldWords, "hpersist", names, h.Persist)
	}
}

func httl(c *command.Ctx)         { fieldTimes(c, 1000, false) }
func hpttl(c *command.Ctx)        { fieldTimes(c, 1, false) }
func hexpiretime(c *command.Ctx)  { fieldTimes(c, 1000, true) }
func hpexpiretime(c *command.Ctx) { fieldTimes(c, 1, true) }

func fieldTimes(c *command.Ctx, unit int64, absolute bool) {
	if h, ok := hash(c); ok {
		expiry.ReplyTimes(c, h, &fieldWords, unit, absolute)
	}
}

func hgetdel(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	names, ok := expiry.ParseNames(c, 2, &fieldWords)
	if !ok {
		return
	}
	replyFields(c, h, names, "", func(name []byte) (types.FieldResult, error) {
		_, err := h.Delete(name)
		return types.FieldDeleted, err
	})
}

func hgetex(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	var o expiry.Option
	names, ok := hgetexFields.Parse(c, 2, func(i int) (int, bool) { return o.Parse(c, i, "persist") })
	if !ok {
		return
	}
	switch {
	case o.Expires:
		replyFields(c, h, names, "hexpire", func(name []byte) (types.FieldResult, error) { return h.SetExpiry(name, o.At, types.Always) })
	case o.Flag:
		replyFields(c, h, names, "hpersist", h.Persist)
	default:
		replyFields(c, h, names, "", func([]byte) (types.FieldResult, error) { return types.FieldUnchanged, nil })
	}
}

// hsetexOptions are the arguments of HSETEX.
type hsetexOptions struct {
	expiry.Option // its flag is KEEPTTL
	expiry.ExistenceOption
	nx, xx bool     // Valkey's conditions on the key
	pairs  [][]byte // alternating fields and values
}

func parseHsetex(c *command.Ctx) (o hsetexOptions, ok bool) {
	o.pairs, ok = hsetexFields.Parse(c, 2, func(i int) (next int, known bool) {
		if c.ArgIs(i, "nx") || c.ArgIs(i, "xx") {
			o.nx, o.xx = o.nx || c.ArgIs(i, "nx"), o.xx || c.ArgIs(i, "xx")
			return i + 1, true
		}
		if next, known = o.Option.Parse(c, i, "keepttl"); known {
			return next, true
		}
		return o.ExistenceOption.Parse(c, i, "fxx", "fnx")
	})
	if ok && o.nx && o.xx {
		c.SyntaxError()
		return o, false
	}
	return o, ok
}

func hsetex(c *command.Ctx) {
	o, ok := parseHsetex(c)
	if !ok {
		return
	}
	h, ok := hash(c)
	if !ok {
		return
	}
	existed := h.Exists()
	if o.nx && existed || o.xx && !existed {
		c.Out.Int(0)
		return
	}
	if o.IfAll || o.IfNone {
		for i := 0; i < len(o.pairs); i += 2 {
			found, err := h.Has(o.pairs[i])
			if err == nil && !found {
				err = h.Purge(o.pairs[i])
			}
			if err != nil {
				c.Fail(err)
				return
			}
			if found != o.IfAll {
				c.Out.Int(0)
				return
			}
		}
	}
	h.Expect(len(o.pairs) / 2)
	done := expiry.Events{Words: &fieldWords, Set: "hexpire"}
	for i := 0; i < len(o.pairs); i += 2 {
		_, err := h.Set(o.pairs[i], o.pairs[i+1], o.Flag)
		if err == nil && o.Expires {
			var result types.FieldResult
			result, err = h.SetExpiry(o.pairs[i], o.At, types.Always)
			done.Note(c, o.pairs[i], result)
		}
		if err != nil {
			c.Fail(err)
			return
		}
	}
	if !existed && !h.Exists() { // Redis creates the key before it expires the fields
		c.Emit(engine.EventNew, "new", 1)
	}
	pairsEvent(c, o.pairs)
	done.Emit(c, h)
	c.Out.Int(1)
}
