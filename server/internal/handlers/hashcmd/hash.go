package hashcmd

import (
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
	"github.com/cairndb/cairn/server/resp"
)

// hash opens the hash at args[1], or replies with an error.
func hash(c *command.Ctx) (h *types.Hash, ok bool) {
	if c.Scratch == nil {
		h = &types.Hash{}
	} else {
		h, c.Scratch = &c.Scratch.Hash, nil
	}
	return h, c.Succeeded(h.Open(c.Txn, c.Key(1)))
}

func hset(c *command.Ctx) {
	if created, ok := setFields(c); ok {
		c.Out.Int(created)
	}
}

func hmset(c *command.Ctx) {
	if _, ok := setFields(c); ok {
		c.Out.OK()
	}
}

func setFields(c *command.Ctx) (created int64, ok bool) {
	if len(c.Args)%2 == 1 {
		c.WrongArity()
		return 0, false
	}
	h, ok := hash(c)
	if !ok {
		return 0, false
	}
	h.Expect((len(c.Args) - 2) / 2)
	created, err := h.SetAll(c.Args[2:])
	if err != nil {
		c.Fail(err)
		return 0, false
	}
	pairsEvent(c, c.Args[2:])
	return created, true
}

func hsetnx(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	found, err := h.Has(c.Args[2])
	if err == nil && !found {
		_, err = h.Set(c.Args[2], c.Args[3], false)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	if !found {
		pairsEvent(c, c.Args[2:])
	}
	c.ReplyBool(!found)
}

func hget(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	switch value, found, err := h.Get(c.Args[2]); {
	case err != nil:
		c.Fail(err)
	case found:
		c.Out.Bulk(value)
	default:
		c.Out.Null()
	}
}

func hmget(c *command.Ctx) {
	if h, ok := hash(c); ok {
		replyFields(c, h, c.Args[2:], "", nil)
	}
}

// replyFields replies with the values of the named fields. If change is not nil, it is called for
// each existing field after that field has been read, and expired fields are deleted.
func replyFields(c *command.Ctx, h *types.Hash, names [][]byte, event string, change func(name []byte) (types.FieldResult, error)) {
	begin, done := len(c.Out.Buf), expiry.Events{Words: &fieldWords, Set: event}
	h.Preload(names)
	c.Out.Array(len(names))
	for _, name := range names {
		value, found, err := h.Get(name)
		switch {
		case found:
			c.Out.Bulk(value)
			if change != nil {
				var result types.FieldResult
				result, err = change(name)
				done.Note(c, name, result)
			}
		case err == nil:
			c.Out.Null()
			if change != nil {
				err = h.Purge(name)
			}
		}
		if err != nil {
			c.FailAt(begin, err)
			return
		}
	}
	done.Emit(c, h)
}

func hgetall(c *command.Ctx) { eachField(c, true, true) }
func hkeys(c *command.Ctx)   { eachField(c, true, false) }
func hvals(c *command.Ctx)   { eachField(c, false, true) }

func eachField(c *command.Ctx, names, values bool) {
	h, ok := hash(c)
	if !ok {
		return
	}
	n, err := h.Live()
	if err != nil {
		c.Fail(err)
		return
	}
	begin := len(c.Out.Buf)
	if names && values {
		c.Out.Map(int(n))
	} else {
		c.Out.Array(int(n))
	}
	if !values {
		h.OmitValues(types.AllFields)
	}
	c.StreamReply()
	err = h.Each(func(field, value []byte) bool {
		if names {
			c.Out.Bulk(field)
		}
		if values {
			c.Out.Bulk(value)
		}
		return true
	})
	if err != nil {
		c.FailAt(begin, err)
	}
}

func hlen(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	c.ReplyInt(h.Len())
}

func hexists(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	if found, err := h.Has(c.Args[2]); c.Succeeded(err) {
		c.ReplyBool(found)
	}
}

func hstrlen(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	n, err := h.ValueLen(c.Args[2])
	c.ReplyInt(int64(n), err)
}

func hdel(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	existed := h.Exists()
	n, deleted, err := deleteFields(c, h, c.Args[2:])
	if err != nil {
		c.Fail(err)
		return
	}
	if n > 0 {
		fieldEvent(c, "hdel", 1, deleted)
	}
	if existed && !h.Exists() {
		c.Emit(engine.EventGeneric, "del", 1)
	}
	c.Out.Int(n)
}

// deleteFields returns how many of the fields existed and, if subkey events are enabled, which.
func deleteFields(c *command.Ctx, h *types.Hash, fields [][]byte) (n int64, deleted [][]byte, err error) {
	if !c.Txn.WantsEvents(engine.EventSubkeys) {
		n, err = h.DeleteAll(fields)
		return n, nil, err
	}
	for _, field := range fields {
		found, err := h.Delete(field)
		if err != nil {
			return 0, nil, err
		}
		if found {
			deleted = append(deleted, field)
		}
	}
	return int64(len(deleted)), deleted, nil
}

func hincrby(c *command.Ctx) {
	n, ok := c.IntArg(3)
	if !ok {
		return
	}
	h, ok := hash(c)
	if !ok {
		return
	}
	sum, err := h.IncrBy(c.Args[2], n)
	switch {
	case err == types.ErrNotInteger:
		c.Out.Error("ERR hash value is not an integer")
	case err != nil:
		c.Fail(err)
	default:
		fieldEvent(c, "hincrby", 1, c.Args[2:3])
		c.Out.Int(sum)
	}
}

func hincrbyfloat(c *command.Ctx) {
	n, ok := types.ParseLongDouble(c.Args[3])
	switch {
	case !ok:
		c.Out.Error(resp.ErrNotFloat)
		return
	case n.IsInf():
		c.Out.Error("ERR value is NaN or Infinity")
		return
	}
	h, ok := hash(c)
	if !ok {
		return
	}
	sum, err := h.IncrByFloat(c.Args[2], n)
	switch {
	case err == types.ErrNotFloat:
		c.Out.Error("ERR hash value is not a float")
	case err != nil:
		c.Fail(err)
	default:
		fieldEvent(c, "hincrbyfloat", 1, c.Args[2:3])
		c.Out.Bulk(sum)
	}
}

func hscan(c *command.Ctx) {
	s, ok := collection.StartScan(c)
	if !ok {
		return
	}
	h, ok := hash(c)
	switch {
	case !ok:
		return
	case !h.Exists():
		s.Empty()
		return
	case !s.Options():
		return
	}
	h.OmitValues(func(field []byte) bool { return s.NoValues || !s.Selects(field) })
	defer h.OmitValues(nil) // the handle outlives the request
	s.Reply(h.Scan(s.Cursor, s.Count, func(field, value []byte) {
		if !s.Selects(field) {
			return
		}
		s.Add(field)
		if !s.NoValues {
			s.Add(value)
		}
	}))
}

func hrandfield(c *command.Ctx) {
	if len(c.Args) == 2 {
		randomField(c)
		return
	}
	n, ok := c.IntArg(2)
	if !ok {
		return
	}
	if n == math.MinInt64 {
		c.Out.Error("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
		return
	}
	withValues := false
	if len(c.Args) > 3 {
		if withValues = len(c.Args) == 4 && c.ArgIs(3, "withvalues"); !withValues {
			c.SyntaxError()
			return
		}
		if n < -math.MaxInt64/2 || n > math.MaxInt64/2 {
			c.Out.Error("ERR value is out of range")
			return
		}
	}
	randomFields(c, n, withValues)
}

func randomField(c *command.Ctx) {
	h, ok := hash(c)
	if !ok {
		return
	}
	field, err := h.RandomField()
	switch {
	case err != nil:
		c.Fail(err)
	case field == nil:
		c.Out.Null()
	default:
		c.Out.Bulk(field)
	}
}

// randomFields replies with n distinct fields or, if n < 0, with -n fields that may repeat.
func randomFields(c *command.Ctx, n int64, withValues bool) {
	h, ok := hash(c)
	if !ok {
		return
	}
	live, err := h.Live()
	if err != nil {
		c.Fail(err)
		return
	}
	if !withValues {
		h.OmitValues(types.AllFields)
	}
	reply := randomReply{c: c, pairs: withValues}
	begin := len(c.Out.Buf)
	switch {
	case live == 0 || n == 0:
		c.Out.Array(0)
		return
	case n > 0:
		n = min(n, live)
		reply.header(n)
		err = h.Sample(n, live, func(field, value []byte) { reply.add(field, value) })
	case collection.TooMany(-n):
		err = collection.ErrLongReply
	default:
		reply.header(-n)
		err = h.Random(-n, reply.add)
	}
	if err = cmp.Or(err, reply.size.Err()); err != nil {
		c.FailAt(begin, err)
	}
}

// randomReply writes the fields that HRANDFIELD has chosen. With WITHVALUES it writes field-value
// pairs, nested in RESP3 and flat in RESP2.
type randomReply struct {
	c     *command.Ctx
	pairs bool
	size  collection.RandomSize
}

func (r *randomReply) header(n int64) {
	if r.pairs && !r.c.Out.Proto3 {
		n *= 2
	}
	r.c.Out.Array(int(n))
}

func (r *randomReply) add(field, value []byte) bool {
	if !r.size.Fits(len(field) + len(value)) {
		return false
	}
	w := &r.c.Out
	if r.pairs && w.Proto3 {
		w.Array(2)
	}
	w.Bulk(field)
	if r.pairs {
		w.Bulk(value)
	}
	return true
}

// fieldEvent emits an event of the hash at args[i] that affects the given fields.
func fieldEvent(c *command.Ctx, name string, i int, fields [][]byte) {
	c.Emit(engine.EventHash, name, i)
	if c.Txn.WantsEvents(engine.EventSubkeys) {
		c.Txn.NotifySubkeys(name, c.Key(i), fields)
	}
}

// pairsEvent emits hset for the hash at args[1]. pairs alternates fields and values.
func pairsEvent(c *command.Ctx, pairs [][]byte) {
	var fields [][]byte
	if c.Txn.WantsEvents(engine.EventSubkeys) {
		for pair := range slices.Chunk(pairs, 2) {
			fields = append(fields, pair[0])
		}
	}
	fieldEvent(c, "hset", 1, fields)
}
