package streamcmd

import (
	"bytes"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
	"github.com/cairndb/cairn/server/resp"
)

// parseUint parses b as Redis's string2ull does: a plain integer, or any string that strtoull
// consumes completely.
func parseUint(b []byte) (uint64, bool) {
	if n, ok := types.ParseInt(b); ok {
		return uint64(n), n >= 0
	}
	b = bytes.TrimLeft(b, " \t\n\v\f\r")
	negative := false
	if len(b) > 0 && (b[0] == '-' || b[0] == '+') {
		negative = b[0] == '-'
		b = b[1:]
	}
	if len(b) == 0 || b[0] == '+' || b[0] == '-' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(b), 10, 64)
	if negative {
		n = -n
	}
	return n, err == nil
}

// idForm specifies which forms of a stream ID are accepted in addition to <ms>-<seq> and <ms>.
type idForm uint8

const (
	idStrict  idForm = iota
	idEnds           // also "-" and "+"
	idAutoSeq        // also <ms>-*
)

// parseStreamID parses a stream ID. seq is the default sequence number. auto reports whether the
// sequence number is *.
func parseStreamID(arg []byte, seq uint64, form idForm) (id types.StreamID, auto, ok bool) {
	const longest = 127
	if len(arg) > longest {
		return id, false, false
	}
	text := resp.CString(arg)
	if len(text) == 1 && (text[0] == '-' || text[0] == '+') {
		if text[0] == '+' {
			id = types.MaxStreamID
		}
		return id, false, form == idEnds
	}
	ms, rest, hasSeq := bytes.Cut(text, []byte("-"))
	if id.Ms, ok = parseUint(ms); !ok {
		return id, false, false
	}
	id.Seq = seq
	switch {
	case !hasSeq:
	case form == idAutoSeq && string(rest) == "*":
		id.Seq, auto = 0, true
	default:
		id.Seq, ok = parseUint(rest)
	}
	return id, auto, ok
}

// streamID parses args[i] as a stream ID, or replies with an error.
func streamID(c *command.Ctx, i int) (id types.StreamID, ok bool) {
	if id, _, ok = parseStreamID(c.Args[i], 0, idStrict); !ok {
		c.Out.Error(resp.ErrStreamID)
	}
	return id, ok
}

// streamIDs parses args[i:], and appends them to ids.
func streamIDs(c *command.Ctx, ids []types.StreamID, i int) (_ []types.StreamID, ok bool) {
	for ; i < len(c.Args); i++ {
		id, ok := streamID(c, i)
		if !ok {
			return nil, false
		}
		ids = append(ids, id)
	}
	return ids, true
}

// rangeStart and rangeEnd parse a bound of an ID range: <id>, (<id>, - or +.
func rangeStart(c *command.Ctx, i int) (types.StreamID, bool) {
	return rangeID(c, i, 0, types.StreamID.Next, "ERR invalid start ID for the interval")
}

func rangeEnd(c *command.Ctx, i int) (types.StreamID, bool) {
	return rangeID(c, i, math.MaxUint64, types.StreamID.Prev, "ERR invalid end ID for the interval")
}

func rangeID(c *command.Ctx, i int, seq uint64, inward func(types.StreamID) (types.StreamID, bool), none string) (id types.StreamID, ok bool) {
	arg, form := c.Args[i], idEnds
	exclusive := len(arg) > 1 && arg[0] == '('
	if exclusive {
		arg, form = arg[1:], idStrict
	}
	if id, _, ok = parseStreamID(arg, seq, form); !ok {
		c.Out.Error(resp.ErrStreamID)
		return id, false
	}
	if exclusive {
		if id, ok = inward(id); !ok {
			c.Out.Error(none)
		}
	}
	return id, ok
}

// openStream opens the stream at args[i], or replies with an error.
func openStream(c *command.Ctx, i int) (s *types.Stream, ok bool) {
	if c.Scratch == nil {
		s = &types.Stream{}
	} else {
		s, c.Scratch = &c.Scratch.Stream, nil
	}
	return s, c.Succeeded(s.Open(c.Txn, c.Key(i)))
}

func writeStreamID(c *command.Ctx, id types.StreamID) {
	var text [44]byte
	c.Out.Bulk(id.Append(text[:0]))
}

// streamEntry writes an entry's ID, fields and values.
func streamEntry(c *command.Ctx, id types.StreamID, f types.Fields) {
	c.Out.Array(2)
	writeStreamID(c, id)
	c.Out.Array(2 * f.Len())
	f.Each(c.Out.Bulk)
}

// streamEntries writes up to count entries between two IDs; 0 means all. A large range is counted
// first, so that the reply can be streamed.
func streamEntries(c *command.Ctx, s *types.Stream, from, to types.StreamID, reverse bool, count uint64) error {
	at, n, want := len(c.Out.Buf), uint64(0), uint64(0)
	many := s.Len() >= collection.CountFirst && (count == 0 || count >= collection.CountFirst)
	if many {
		var err error
		if want, err = s.Count(from, to); err != nil {
			return err
		}
		if count > 0 {
			want = min(want, count)
		}
		c.Out.Array(int(want))
		c.StreamReply()
	}
	err := s.Range(from, to, reverse, func(id types.StreamID, f types.Fields) bool {
		streamEntry(c, id, f)
		n++
		return n != count
	})
	switch {
	case err != nil:
	case !many:
		c.InsertHeader(at, '*', int(n))
	case n != want:
		err = engine.ErrCorrupt
	}
	return err
}

// addOptions are the options of XADD and XTRIM.
type addOptions struct {
	trim            types.Trim
	trims           bool
	references      types.References
	referencesGiven bool // KEEPREF, DELREF or ACKED was given
	noMkStream      bool
	idmpKey         types.IdempotencyKey // valid if IDMP or IDMPAUTO was given
	idempotent      bool
	idmp            *types.IdempotencyTable // nil until the stream exists
	producer        []byte                  // set if the idempotency key is derived from the fields
	id              types.StreamID
	auto            bool // the ID is *
	autoSeq         bool // <ms>-*
	limitGiven      bool
	fields          int // index of the first field
	limit           int64
}

// parseAddOptions parses the options and, for XADD, the ID that follows them.
func parseAddOptions(c *command.Ctx, xadd bool) (o addOptions, ok bool) {
	i := 2
	for ; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		arg := c.Args[i]
		if references, ok := parseReferences(c, i, !o.referencesGiven); ok {
			o.references, o.referencesGiven = references, true
			continue
		}
		switch {
		case xadd && len(resp.CString(arg)) == 1 && arg[0] == '*':
			o.auto = true
		case (c.ArgIs(i, "maxlen") || c.ArgIs(i, "minid")) && more > 0:
			if i, ok = trimOption(c, i, &o); !ok {
				return o, false
			}
			continue
		case c.ArgIs(i, "limit") && more > 0:
			i++
			if o.limit, ok = c.IntArg(i); !ok {
				return o, false
			}
			if o.limit < 0 {
				c.Out.Error("ERR The LIMIT argument must be >= 0.")
				return o, false
			}
			o.limitGiven = true
			continue
		case xadd && c.ArgIs(i, "nomkstream"):
			o.noMkStream = true
			continue
		case xadd && (c.ArgIs(i, "idmp") && more > 1 || c.ArgIs(i, "idmpauto") && more > 0):
			if i, ok = parseIdempotency(c, i, &o); !ok {
				return o, false
			}
			continue
		case xadd:
			if o.id, o.autoSeq, ok = parseStreamID(arg, 0, idAutoSeq); !ok {
				c.Out.Error(resp.ErrStreamID)
				return o, false
			}
		default:
			c.SyntaxError()
			return o, false
		}
		break
	}
	o.fields = i + 1
	if o.idempotent && !o.auto && i < len(c.Args) { // a missing ID is an arity error
		c.Out.Error("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
		return o, false
	}
	return o, trimLimit(c, &o, xadd)
}

// trimOption parses MAXLEN or MINID at args[i] and returns the index of its last argument.
func trimOption(c *command.Ctx, i int, o *addOptions) (last int, ok bool) {
	if o.trims {
		c.Out.Error("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
		return i, false
	}
	o.trims = true
	o.trim = types.Trim{ByID: c.ArgIs(i, "minid")}
	i++
	if i+1 < len(c.Args) {
		switch string(resp.CString(c.Args[i])) {
		case "~":
			o.trim.Approximate = true
			i++
		case "=":
			i++
		}
	}
	if o.trim.ByID {
		o.trim.MinID, ok = streamID(c, i)
		return i, ok
	}
	n, ok := c.IntArg(i)
	if ok && n < 0 {
		c.Out.Error("ERR The MAXLEN argument must be >= 0.")
		return i, false
	}
	o.trim.MaxLen = uint64(n)
	return i, ok
}

// trimLimit bounds the work of approximate trimming as Redis does.
func trimLimit(c *command.Ctx, o *addOptions, xadd bool) (ok bool) {
	switch {
	case o.limit > 0 && !o.trims:
		c.Out.Error("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	case !xadd && !o.trims:
		c.Out.Error("ERR syntax error, XTRIM must be called with a trimming strategy")
	case o.limitGiven && !o.trim.Approximate:
		c.Out.Error("ERR syntax error, LIMIT cannot be used without the special ~ option")
	default:
		o.trim.References = o.references
		if o.trim.Approximate {
			o.trim.Limit = uint64(o.limit)
			if !o.limitGiven {
				o.trim.Limit = defaultTrimLimit(c.Txn.Packing().StreamNodeEntries)
			}
		}
		return true
	}
	return false
}

// defaultTrimLimit returns the maximum number of entries that approximate trimming deletes, given
// the number of entries per node.
func defaultTrimLimit(nodeEntries int) uint64 {
	const nodes, whenUnlimited, maxLimit = 100, 10_000, 1_000_000
	if nodeEntries <= 0 {
		return whenUnlimited
	}
	return uint64(min(nodeEntries, maxLimit/nodes)) * nodes
}

func xadd(c *command.Ctx) {
	o, ok := parseAddOptions(c, true)
	if !ok {
		return
	}
	n := len(c.Args) - o.fields
	if n < 2 || n%2 == 1 {
		c.Out.Error("ERR wrong number of arguments for '" + c.Cmd.Name + "' command")
		return
	}
	if !o.auto && !o.autoSeq && o.id.IsZero() {
		c.Out.Error("ERR The ID specified in XADD must be greater than 0-0")
		return
	}
	s, ok := openStream(c, 1)
	if !ok {
		return
	}
	if !s.Exists() && o.noMkStream {
		c.Out.Null()
		return
	}
	if o.idempotent && replyIfDuplicate(c, s, &o) {
		return
	}
	id, err := add(c, s, &o)
	trimmed := uint64(0)
	if err == nil && o.trims {
		trimmed, err = s.Trim(o.trim)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	c.Emit(engine.EventStream, "xadd", 1)
	if trimmed > 0 {
		c.Emit(engine.EventStream, "xtrim", 1)
	}
	writeStreamID(c, id)
}

// add appends the entry of an XADD.
func add(c *command.Ctx, s *types.Stream, o *addOptions) (id types.StreamID, err error) {
	if s.LastID() == types.MaxStreamID {
		return id, types.ErrIDsExhausted
	}
	if !s.Exists() {
		if err := s.Create(0); err != nil {
			return id, err
		}
	}
	switch {
	case o.auto:
		id, err = s.NextID(c.Txn.Now())
	case o.autoSeq:
		id, err = s.NextIDAt(o.id.Ms)
	default:
		id = o.id
	}
	if err != nil {
		return id, err
	}
	if err := s.Add(id, c.Args[o.fields:]); err != nil || !o.idempotent {
		return id, err
	}
	if o.idmp == nil {
		if o.idmp, _, err = s.OpenIdempotency(); err != nil {
			return id, err
		}
	}
	return id, o.idmp.Add(o.idmpKey, id, c.Txn.Now())
}

func xtrim(c *command.Ctx) {
	o, ok := parseAddOptions(c, false)
	if !ok {
		return
	}
	s, ok := openStream(c, 1)
	if !ok {
		return
	}
	removed, err := s.Trim(o.trim)
	if err != nil {
		c.Fail(err)
		return
	}
	if removed > 0 {
		c.Emit(engine.EventStream, "xtrim", 1)
	}
	c.Out.Int(int64(removed))
}

func xlen(c *command.Ctx) {
	if s, ok := openStream(c, 1); ok {
		c.Out.Int(int64(s.Len()))
	}
}

func xdel(c *command.Ctx) {
	s, ok := openStream(c, 1)
	if !ok {
		return
	}
	if !s.Exists() {
		c.Out.Int(0)
		return
	}
	ids, ok := streamIDs(c, nil, 2)
	if !ok {
		return
	}
	n, err := s.Delete(ids)
	if err != nil {
		c.Fail(err)
		return
	}
	if n > 0 {
		c.Emit(engine.EventStream, "xdel", 1)
	}
	c.Out.Int(int64(n))
}

func xrange(c *command.Ctx)    { rangeStream(c, 2, 3, false) }
func xrevrange(c *command.Ctx) { rangeStream(c, 3, 2, true) }

func rangeStream(c *command.Ctx, start, end int, reverse bool) {
	from, ok := rangeStart(c, start)
	if !ok {
		return
	}
	to, ok := rangeEnd(c, end)
	if !ok {
		return
	}
	count := int64(-1)
	for i := 4; i < len(c.Args); i += 2 {
		if !c.ArgIs(i, "count") || i+1 == len(c.Args) {
			c.SyntaxError()
			return
		}
		if count, ok = c.IntArg(i + 1); !ok {
			return
		}
		count = max(count, 0)
	}
	s, ok := openStream(c, 1)
	switch {
	case !ok:
	case !s.Exists():
		c.Out.Array(0)
	case count == 0:
		c.Out.NullArray()
	default:
		at := len(c.Out.Buf)
		if err := streamEntries(c, s, from, to, reverse, uint64(max(count, 0))); err != nil {
			c.FailAt(at, err)
		}
	}
}

func xsetid(c *command.Ctx) {
	id, ok := streamID(c, 2)
	if !ok {
		return
	}
	added, maxDeleted := int64(-1), types.StreamID{}
	for i := 3; i < len(c.Args); i += 2 {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "entriesadded") && more:
			if added, ok = c.IntArg(i + 1); !ok {
				return
			}
			if added < 0 {
				c.Out.Error("ERR entries_added must be positive")
				return
			}
		case c.ArgIs(i, "maxdeletedid") && more:
			if maxDeleted, ok = streamID(c, i+1); !ok {
				return
			}
			if id.Compare(maxDeleted) < 0 {
				c.Out.Error("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
				return
			}
		default:
			c.SyntaxError()
			return
		}
	}
	s, ok := openStream(c, 1)
	switch {
	case !ok:
	case !s.Exists():
		c.Out.Error(resp.ErrNoKey)
	case id.Compare(s.MaxDeletedID()) < 0:
		c.Out.Error("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
	case s.Len() > 0 && id.Compare(s.TopID()) < 0:
		c.Out.Error("ERR The ID specified in XSETID is smaller than the target stream top item")
	case s.Len() > 0 && added != -1 && s.Len() > uint64(added):
		c.Out.Error("ERR The entries_added specified in XSETID is smaller than the target stream length")
	default:
		setIDs(c, s, id, maxDeleted, added)
	}
}

func setIDs(c *command.Ctx, s *types.Stream, last, maxDeleted types.StreamID, added int64) {
	if maxDeleted.IsZero() {
		maxDeleted = s.MaxDeletedID()
	}
	if added == -1 {
		added = int64(s.Added())
	}
	lowered := uint64(added) < s.Added()
	s.SetIDs(last, maxDeleted, uint64(added))
	var err error
	if lowered {
		err = limitEntriesRead(s)
	}
	if err == nil {
		c.Emit(engine.EventStream, "xsetid", 1)
	}
	c.ReplyOK(err)
}

// limitEntriesRead caps each consumer group's entries-read at the number of entries added, so that
// its lag cannot be negative.
func limitEntriesRead(s *types.Stream) error {
	added := int64(s.Added())
	return s.EachGroup(func(g *types.Group) bool {
		if g.Read > added {
			g.SetLastID(g.LastID, added)
		}
		return true
	})
}

// xrepair replies with 1 if it has rebuilt the stream's nodes, and with 0 if they were consistent.
func xrepair(c *command.Ctx) {
	s, ok := openStream(c, 1)
	switch {
	case !ok:
	case !s.Exists():
		c.Out.Error(resp.ErrNoKey)
	default:
		if repaired, err := s.Repair(); c.Succeeded(err) {
			c.ReplyBool(repaired)
		}
	}
}
