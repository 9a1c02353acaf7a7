package streamcmd

import (
	"strings"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// parseIdempotency parses IDMP <producer> <name> or IDMPAUTO <producer> at args[i] and returns the
// index of its last argument.
func parseIdempotency(c *command.Ctx, i int, o *addOptions) (last int, ok bool) {
	producer := c.Args[i+1]
	switch {
	case o.idempotent:
		c.Out.Error("ERR syntax error, IDMP/IDMPAUTO specified multiple times")
		return i, false
	case c.ArgIs(i, "idmpauto"):
		if len(producer) == 0 {
			c.Out.Error("ERR syntax error, IDMPAUTO requires a non-empty producer ID")
			return i, false
		}
		o.idempotent, o.producer = true, producer
		return i + 1, true
	case len(producer) == 0:
		c.Out.Error("ERR syntax error, IDMP requires a non-empty producer ID")
		return i, false
	case len(c.Args[i+2]) == 0:
		c.Out.Error("ERR syntax error, IDMP requires a non-empty idempotent ID")
		return i, false
	}
	o.idempotent, o.idmpKey = true, types.NewIdempotencyKey(producer, c.Args[i+2])
	return i + 2, true
}

// replyIfDuplicate replies to an XADD whose entry the stream has already received, and reports
// whether it replied.
func replyIfDuplicate(c *command.Ctx, s *types.Stream, o *addOptions) bool {
	if o.producer != nil {
		o.idmpKey = types.ContentIdempotencyKey(o.producer, c.Args[o.fields:])
	}
	if !s.Exists() {
		return false
	}
	idmp, _, err := s.OpenIdempotency()
	if err != nil {
		c.Fail(err)
		return true
	}
	o.idmp = idmp
	id, ok, err := idmp.Find(o.idmpKey, c.Txn.Now())
	if err == nil && !ok && o.producer != nil { // entries imported from Redis carry Redis's IID
		id, ok, err = idmp.Find(types.NewIdempotencyKey(o.producer, rdb.AutoID(c.Args[o.fields:])), c.Txn.Now())
	}
	if ok {
		idmp.CountRepeat()
	}
	switch {
	case err != nil:
		c.Fail(err)
	case ok:
		writeStreamID(c, id)
	default:
		return false
	}
	return true
}

func xcfgset(c *command.Ctx) {
	s, ok := openStream(c, 1)
	switch {
	case !ok:
		return
	case !s.Exists():
		c.Out.Error(resp.ErrNoKey)
		return
	case len(c.Args) == 2:
		c.Out.Error("ERR At least one parameter must be specified")
		return
	}
	var seconds, maxSize int64 // 0 keeps the current value
	for i := 2; i < len(c.Args); i += 2 {
		if !c.ArgIs(i, "idmp-duration") && !c.ArgIs(i, "idmp-maxsize") || i+1 == len(c.Args) {
			c.SyntaxError()
			return
		}
		duration := c.ArgIs(i, "idmp-duration")
		if duration && seconds != 0 || !duration && maxSize != 0 {
			c.Out.Error("ERR " + strings.ToUpper(string(c.Args[i])) + " specified multiple times")
			return
		}
		n, ok := c.IntArg(i + 1)
		if !ok {
			return
		}
		switch {
		case duration && (n < 1 || n > types.MaxIdempotencySeconds):
			c.Out.Error("ERR IDMP-DURATION must be between 1 and 86400 seconds")
			return
		case duration:
			seconds = n
		case n < 1 || n > types.MaxIdempotencyKeys:
			c.Out.Error("ERR IDMP-MAXSIZE must be between 1 and 10000 entries")
			return
		default:
			maxSize = n
		}
	}
	c.ReplyOK(setKeyLimits(s, uint64(seconds), uint64(maxSize)))
}

func setKeyLimits(s *types.Stream, seconds, maxSize uint64) error {
	idmp, _, err := s.OpenIdempotency()
	if err != nil {
		return err
	}
	if seconds == 0 {
		seconds = idmp.Seconds
	}
	if maxSize == 0 {
		maxSize = idmp.Most
	}
	return idmp.SetLimits(seconds, maxSize)
}

// xidmprecord records the idempotency key of an existing entry. Redis writes this command to
// append-only files.
func xidmprecord(c *command.Ctx) {
	id, ok := streamID(c, 4)
	switch {
	case !ok:
		return
	case len(c.Args[2]) == 0:
		c.Out.Error("ERR producer ID must be non-empty")
		return
	case len(c.Args[3]) == 0:
		c.Out.Error("ERR idempotent ID must be non-empty")
		return
	}
	s, ok := openStream(c, 1)
	if !ok {
		return
	}
	if !s.Exists() {
		c.Out.Error(resp.ErrNoKey)
		return
	}
	if _, ok, err := s.Entry(id); err != nil {
		c.Fail(err)
		return
	} else if !ok {
		c.Out.Error("ERR No such message in stream")
		return
	}
	idmpKey, now := types.NewIdempotencyKey(c.Args[2], c.Args[3]), c.Txn.Now()
	idmp, _, err := s.OpenIdempotency()
	if err != nil {
		c.Fail(err)
		return
	}
	known, ok, err := idmp.Find(idmpKey, now)
	switch {
	case err != nil:
		c.Fail(err)
	case !ok:
		c.ReplyOK(idmp.Add(idmpKey, id, min(now, int64(min(id.Ms, 1<<62)))))
	case known == id:
		c.Out.OK()
	default:
		c.Out.Error("ERR IID already exists for this producer with a different stream ID")
	}
}

// infoIdempotency writes the six map entries that describe idempotent production.
func infoIdempotency(c *command.Ctx, idmp *types.IdempotencyTable) {
	infoInt(c, "idmp-duration", int64(idmp.Seconds))
	infoInt(c, "idmp-maxsize", int64(idmp.Most))
	infoInt(c, "pids-tracked", int64(idmp.Producers))
	infoInt(c, "iids-tracked", int64(idmp.Kept))
	infoInt(c, "iids-added", int64(idmp.Added))
	infoInt(c, "iids-duplicates", int64(idmp.Repeated))
}
