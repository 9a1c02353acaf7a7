package streamcmd

import (
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/resp"
)

// streamRead is a parsed XREAD or XREADGROUP.
type streamRead struct {
	group, consumer []byte // of XREADGROUP
	count           uint64 // 0 for all
	noAck           bool
	claims          bool
	idle            types.ClaimIdleOptions // of CLAIM
	limits          readLimits
	block           bool
	timeout         time.Duration // 0 means no timeout
	first           int           // index of the first key
	from            []streamFrom  // one for each key

	// stream and g are the most recently opened ones. With a single key, they need not be reopened.
	stream *types.Stream
	g      *types.Group

	// wait is the number of milliseconds until an entry can be claimed, or 0 if nothing is pending.
	wait int64
}

// streamFrom is the position from which a stream is read: after id or, if new is set, after the
// last entry delivered to the consumer group.
type streamFrom struct {
	id  types.StreamID
	new bool
}

func xread(c *command.Ctx)      { readNewEntries(c, false) }
func xreadgroup(c *command.Ctx) { readNewEntries(c, true) }

func readNewEntries(c *command.Ctx, group bool) {
	r, ok := parseStreamRead(c, group)
	if !ok {
		return
	}
	at := len(c.Out.Buf)
	r.limits.begin = at
	served, err := readStreams(c, &r)
	switch {
	case err != nil:
		c.FailAt(at, err)
	case !served && !(r.block && blockStreams(c, &r)):
		c.Out.NullArray()
	}
}

// blockStreams blocks until entries arrive or, for XREADGROUP, until the key or consumer group is
// deleted. It returns false if blocking is not allowed.
func blockStreams(c *command.Ctx, r *streamRead) bool {
	b := clients.Block{Keys: c.Args[r.first : r.first+len(r.from)], Type: keys.TypeStream, Timeout: r.timeout, Memo: r.from}
	if r.group != nil {
		b.WakeOnDelete, b.Group = true, "g"+string(r.group)
	}
	if r.claims { // other waiters may have a shorter min-idle-time
		b.Group = ""
	}
	if !c.Block(b) {
		return false
	}
	if r.claims && r.wait > 0 && c.Outcome() == command.Blocked {
		c.Node.Waiters.RetryAfter(&c.Client, command.Milliseconds(r.wait))
	}
	return true
}

// parseStreamRead parses the command and opens the streams and consumer groups that it names.
func parseStreamRead(c *command.Ctx, group bool) (r streamRead, ok bool) {
	if !streamReadOptions(c, &r, group) {
		return r, false
	}
	switch {
	case r.first == 0:
		c.SyntaxError()
		return r, false
	case group && r.group == nil:
		c.Out.Error("ERR Missing GROUP option for XREADGROUP")
		return r, false
	}
	n := (len(c.Args) - r.first) / 2
	r.from = make([]streamFrom, n)
	for i := range r.from {
		if r.from[i], ok = openStreamFrom(c, &r, r.first+i, r.first+n+i); !ok {
			return r, false
		}
	}
	if from, ok := c.BlockMemo().([]streamFrom); ok {
		r.from = from // $ as resolved when the command first blocked
	}
	return r, true
}

// streamReadOptions parses the arguments before the keys.
func streamReadOptions(c *command.Ctx, r *streamRead, group bool) (ok bool) {
	for i := 1; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch {
		case c.ArgIs(i, "block") && more > 0:
			i++
			r.block = true
			if r.timeout, ok = c.BlockMillis(i); !ok {
				return false
			}
		case c.ArgIs(i, "count") && more > 0:
			i++
			n, ok := c.IntArg(i)
			if !ok {
				return false
			}
			r.count = uint64(max(n, 0))
		case c.ArgIs(i, "maxcount") && more > 0:
			i++
			if r.limits.count, ok = limitArg(c, i, "MAXCOUNT"); !ok {
				return false
			}
		case c.ArgIs(i, "maxsize") && more > 0:
			i++
			if r.limits.size, ok = limitArg(c, i, "MAXSIZE"); !ok {
				return false
			}
		case c.ArgIs(i, "claim") && more > 0:
			i++
			if !parseIdle(c, r, i, group) {
				return false
			}
		case c.ArgIs(i, "streams") && more > 0:
			if r.limits.count > 0 && r.count > uint64(r.limits.count) {
				c.Out.Error("ERR MAXCOUNT must be greater than or equal to COUNT")
				return false
			}
			r.first = i + 1
			if more%2 != 0 {
				ids := "an ID, '+', or '$'"
				if group {
					ids = "an ID or '>'"
				}
				c.Out.Error("ERR Unbalanced '" + c.Cmd.Name + "' list of streams: for each stream key " + ids + " must be specified.")
				return false
			}
			return true
		case c.ArgIs(i, "group") && more > 1:
			if !group {
				c.Out.Error("ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.")
				return false
			}
			r.group, r.consumer = c.Args[i+1], c.Args[i+2]
			i += 2
		case c.ArgIs(i, "noack"):
			if !group {
				c.Out.Error("ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.")
				return false
			}
			r.noAck = true
		default:
			c.SyntaxError()
			return false
		}
	}
	return true
}

// openStreamFrom opens the stream at args[key] and parses the ID at args[id].
func openStreamFrom(c *command.Ctx, r *streamRead, key, id int) (from streamFrom, ok bool) {
	s, ok := openStream(c, key)
	if !ok {
		return from, false
	}
	r.stream = s
	c.CountLookup(key, s.Exists())
	if r.group != nil {
		if r.g, ok = streamGroup(c, s, r.group); !ok {
			return from, false
		}
		if r.g == nil {
			c.Out.Error(noGroup(c, key, r.group) + " in XREADGROUP with GROUP option")
			return from, false
		}
	}
	switch string(resp.CString(c.Args[id])) {
	case "$":
		if r.group == nil {
			return streamFrom{id: s.LastID()}, true
		}
		c.Out.Error("ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, " +
			"or use the > ID to get new messages. The $ ID would just return an empty result set.")
		return from, false
	case "+":
		if r.group == nil {
			return beforeLastEntry(s), true
		}
		c.Out.Error("ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, " +
			"or use the > ID to get new messages. The + ID would just return an empty result set.")
		return from, false
	case ">":
		if r.group != nil {
			return streamFrom{new: true}, true
		}
		c.Out.Error("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
		return from, false
	}
	from.id, ok = streamID(c, id)
	from.new = r.group != nil && from.id == types.MaxStreamID
	return from, ok
}

// beforeLastEntry returns the position from which to read a stream's last entry or, if the stream
// is empty, the next entry to be added.
func beforeLastEntry(s *types.Stream) streamFrom {
	if s.Len() == 0 {
		return streamFrom{id: s.LastID()}
	}
	id, _ := s.TopID().Prev()
	return streamFrom{id: id}
}

// streamGroup returns a consumer group, or nil if it or the stream does not exist. If ok is false,
// it has replied with an error.
func streamGroup(c *command.Ctx, s *types.Stream, name []byte) (g *types.Group, ok bool) {
	g, err := s.Group(name)
	return g, c.Succeeded(err)
}

// readStreams replies with the available entries and reports whether there were any. If not, it has
// written nothing.
func readStreams(c *command.Ctx, r *streamRead) (served bool, err error) {
	at, n := len(c.Out.Buf), 0
	head := func(n int) {
		prefix := byte('*')
		if c.Out.Proto3 {
			prefix = '%'
		}
		c.InsertHeader(at, prefix, n)
	}
	singleStream := len(r.from) == 1 && r.group == nil && !r.limits.any()
	if !singleStream { // no other stream can be opened after the first chunk is sent
		c.StartStreaming = nil
	}
	for i := range r.from {
		if r.limits.reached() {
			break
		}
		k := r.first + i
		begin := len(c.Out.Buf)
		if err := reopen(c, r, k); err != nil {
			return false, err
		}
		s := r.stream
		if !s.Exists() {
			continue
		}
		got := false
		if r.group != nil {
			got, err = readGroup(c, r, k, r.from[i])
		} else if s.Len() > 0 && s.TopID().Compare(r.from[i].id) > 0 {
			got = true
			if singleStream {
				head(1)
			}
			streamName(c, k)
			from, _ := r.from[i].id.Next()
			if r.limits.any() {
				got, err = limitedEntries(c, r, s, from)
			} else {
				err = streamEntries(c, s, from, types.MaxStreamID, false, r.count)
			}
		}
		if err != nil {
			return false, err
		}
		if got {
			n++
		} else {
			c.Out.Buf = c.Out.Buf[:begin]
		}
	}
	if n > 0 && !singleStream {
		head(n)
	}
	return n > 0, nil
}

// reopen opens the stream at args[key] and its consumer group, unless the request has only one key
// and they are already open. A key may be named twice.
func reopen(c *command.Ctx, r *streamRead, key int) error {
	if len(r.from) == 1 {
		return nil
	}
	s, err := types.OpenStream(c.Txn, c.Key(key))
	r.stream = s
	if err == nil && r.group != nil {
		r.g, err = s.Group(r.group)
	}
	return err
}

// streamName starts the part of the reply for the stream at args[key].
func streamName(c *command.Ctx, key int) {
	if !c.Out.Proto3 {
		c.Out.Array(2)
	}
	c.Out.Bulk(c.Args[key])
}

// readGroup reads from one stream for a consumer, creating the consumer if necessary. It reports
// whether there is a result. A history read always has one, even if it is empty.
func readGroup(c *command.Ctx, r *streamRead, key int, from streamFrom) (got bool, err error) {
	g := r.g
	consumer, created, err := g.CreateConsumer(r.consumer)
	if err != nil {
		return false, err
	}
	if created {
		c.Emit(engine.EventStream, "xgroup-createconsumer", key)
	}
	got = !from.new || g.Undelivered()
	claims := from.new && r.claims
	if !got && !claims && c.Waits() && !created {
		return false, nil // the seen time was updated when it first blocked
	}
	if now := c.Txn.Now(); consumer.Seen != now {
		g.SetTimes(consumer, now, consumer.Active)
	}
	if got || claims {
		streamName(c, key)
		at, n := len(c.Out.Buf), 0
		if from.new {
			n, err = deliver(c, r, g, consumer)
			got = n > 0
		} else {
			n, err = history(c, r, g, consumer, from.id)
		}
		if err != nil {
			return false, err
		}
		c.InsertHeader(at, '*', n)
	}
	return got, nil
}

// history writes a consumer's pending entries after an ID.
func history(c *command.Ctx, r *streamRead, g *types.Group, consumer *types.Consumer, after types.StreamID) (n int, err error) {
	from, _ := after.Next()
	err = g.HistoryWhile(consumer, from, r.limits.capCount(r.count), func(id types.StreamID, f types.Fields, ok bool) bool {
		at := len(c.Out.Buf)
		if ok {
			streamEntry(c, id, f)
		} else {
			c.Out.Array(2)
			writeStreamID(c, id)
			c.Out.NullArray()
		}
		if !r.limits.take(c, at) {
			return false
		}
		n++
		return true
	})
	return n, err
}

// streamReadKeys finds the keys of XREAD and XREADGROUP (Redis: xreadGetKeys). If it fails, the
// handler replies with a syntax error.
func streamReadKeys(args [][]byte) (idx []int, err error) {
	for i := 1; i < len(args); i++ {
		switch {
		case command.EqualFold(args[i], "block"), command.EqualFold(args[i], "count"), command.EqualFold(args[i], "maxcount"), command.EqualFold(args[i], "maxsize"), command.EqualFold(args[i], "claim"):
			i++
		case command.EqualFold(args[i], "group"):
			i += 2
		case command.EqualFold(args[i], "noack"):
		case command.EqualFold(args[i], "streams"):
			n := len(args) - i - 1
			if n == 0 || n%2 != 0 {
				return nil, command.ErrBadKeys
			}
			for k := range n / 2 {
				idx = append(idx, i+1+k)
			}
			return idx, nil
		default:
			return nil, command.ErrBadKeys
		}
	}
	return nil, command.ErrBadKeys
}
