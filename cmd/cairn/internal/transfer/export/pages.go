package export

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
)

// Limits of one request for a part of a large value.
const (
	pageBytes    = 1 << 20
	pageElements = 1000
)

// missing is the expiry time of a key or an element that does not exist.
const missing = -2

// liveValue reads a value with ordinary commands, each of which follows redirections and failovers.
type liveValue struct {
	*liveReader
	db     int
	key    string
	typ    *datatype.Type // set by inPages
	size   int64          // bytes
	length int64          // elements, or bytes of a string, before the first page
	count  int64          // elements per page
	to     *record.Builder
	// resized is set if the length changed during the read, or if a stream lost entries.
	resized bool
}

// pager reads the values of one type in pages.
type pager func(v *liveValue, ctx context.Context) error

var pagers = map[string]pager{
	record.TypeString: (*liveValue).text,
	record.TypeList:   (*liveValue).list,
	record.TypeSet:    (*liveValue).expiring,
	record.TypeZSet:   (*liveValue).zset,
	record.TypeHash:   (*liveValue).expiring,
	record.TypeStream: (*liveValue).stream,
	record.TypeArray:  (*liveValue).array,
	record.TypeSeries: (*liveValue).series,
	record.TypeBloom:  (*liveValue).chunks,
	record.TypeCuckoo: (*liveValue).chunks,
}

var errReply = errors.New("unexpected reply")

// do sends a command for the key. An error reply is an error.
func (v *liveValue) do(ctx context.Context, args ...string) (wire.Value, error) {
	reply, err := v.client.Do(ctx, v.db, v.key, args...)
	if err == nil {
		err = v.throttle.Wait(ctx, replySize(reply))
	}
	return reply, err
}

func replySize(v wire.Value) int {
	n := len(v.Text)
	for _, e := range v.Elems {
		n += replySize(e)
	}
	return n
}

// inPages emits a value that is too large for one reply, and reports it if clients have modified it
// between two pages.
func (v *liveValue) inPages(ctx context.Context, head record.Record, p pager) (err error) {
	v.typ, v.to = datatype.ByName[head.Type], record.NewBuilder(head, v.partSize, v.emit)
	modified := false
	// Appends do not affect the entries or samples that are read.
	if head.Type == record.TypeStream || head.Type == record.TypeSeries {
		err = v.readPages(ctx, head.Type, p)
	} else {
		modified, err = v.client.Watch(ctx, v.db, v.key, func() error { return v.readPages(ctx, head.Type, p) })
	}
	if err != nil || v.length == 0 && head.Type != record.TypeStream {
		return err
	}
	if (modified || v.resized) && len(v.changed) < maxChanged {
		v.changed = append(v.changed, record.Name(v.key))
	}
	return v.to.End()
}

// needsDump reports whether the value is a stream with idempotency state, which only DUMP returns.
func (v *liveValue) needsDump(ctx context.Context, typ string) (bool, error) {
	if typ != record.TypeStream {
		return false, nil
	}
	info, err := v.do(ctx, "XINFO", "STREAM", v.key)
	limits := rdb.Idempotency{Seconds: uint64(info.Field("idmp-duration").Int()), Most: uint64(info.Field("idmp-maxsize").Int())}
	return limits.HasLimits() || info.Field("iids-tracked").Int() > 0, err
}

func (v *liveValue) readPages(ctx context.Context, typ string, p pager) error {
	length := cmp.Or(v.typ.Length, "EXISTS")
	before, err := v.do(ctx, length, v.key)
	if v.length = before.Int(); err != nil || v.length == 0 && typ != record.TypeStream {
		return err
	}
	v.count = min(max(pageBytes/(v.size/(v.length+1)+1), 1), pageElements)
	if err := p(v, ctx); err != nil || typ == record.TypeStream {
		return err
	}
	after, err := v.do(ctx, length, v.key)
	v.resized = after.Int() != v.length
	return err
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

func (v *liveValue) text(ctx context.Context) error {
	for at := int64(0); at < v.length; at += pageBytes {
		page, err := v.do(ctx, "GETRANGE", v.key, itoa(at), itoa(at+pageBytes-1))
		if err == nil {
			err = v.to.Text([]byte(page.Text))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *liveValue) list(ctx context.Context) error {
	for at := int64(0); at < v.length; at += v.count {
		page, err := v.do(ctx, v.typ.RangeRequest(v.key, uint64(at), uint64(at+v.count-1))...)
		for i := 0; i < len(page.Elems) && err == nil; i++ {
			err = v.to.Element([]byte(page.Elems[i].Text), nil, 0, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scan calls fn with each page of the type's SCAN command.
func (v *liveValue) scan(ctx context.Context, fn func(page []string) error) error {
	for cursor := "0"; ; {
		reply, err := v.do(ctx, v.typ.Scan, v.key, cursor, "COUNT", itoa(v.count))
		if err != nil {
			return err
		}
		if len(reply.Elems) != 2 || len(reply.Elems[1].Elems)%len(v.typ.Columns) != 0 {
			return errReply
		}
		if page := reply.Elems[1].Strings(); len(page) > 0 {
			err = fn(page)
		}
		if cursor = reply.Elems[0].Text; cursor == "0" || err != nil {
			return err
		}
	}
}

func (v *liveValue) zset(ctx context.Context) error {
	return v.scan(ctx, func(page []string) error {
		for i := 0; i < len(page); i += 2 {
			score, err := strconv.ParseFloat(page[i+1], 64)
			if err == nil {
				err = v.to.Element([]byte(page[i]), nil, score, 0)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// expiring reads a collection whose elements can expire.
func (v *liveValue) expiring(ctx context.Context) error {
	width := len(v.typ.Columns)
	return v.scan(ctx, func(page []string) error {
		args := []string{v.typ.Expiry[0], v.key, v.typ.Expiry[1], strconv.Itoa(len(page) / width)}
		for i := 0; i < len(page); i += width {
			args = append(args, page[i])
		}
		times, err := v.do(ctx, args...)
		if err == nil && len(times.Elems) != len(page)/width {
			err = errReply
		}
		for i := 0; i < len(times.Elems) && err == nil; i++ {
			var value []byte
			if width == 2 {
				value = []byte(page[2*i+1])
			}
			if at := times.Elems[i].Int(); at != missing {
				err = v.to.Element([]byte(page[i*width]), value, 0, max(at, 0))
			}
		}
		return err
	})
}

func idOf(v wire.Value) types.StreamID {
	id, _ := record.ParseID(v.Text)
	return id
}

// stream reads the entries up to the last ID of its first reply, so that the state and the entries
// agree while clients add to the stream.
func (v *liveValue) stream(ctx context.Context) error {
	info, err := v.streamInfo(ctx)
	if err != nil {
		return err
	}
	last := idOf(info.Field("last-generated-id"))
	if err := v.to.Stream(last, idOf(info.Field("max-deleted-entry-id")), uint64(info.Field("entries-added").Int())); err != nil {
		return err
	}
	for _, g := range info.Field("groups").Elems {
		if err := v.group(ctx, g); err != nil {
			return err
		}
	}
	remaining := info.Field("length").Int()
	defer func() { v.resized = remaining != 0 }()
	for from := "-"; ; {
		page, err := v.do(ctx, "XRANGE", v.key, from, last.String(), "COUNT", itoa(v.count))
		if err != nil || len(page.Elems) == 0 {
			return err
		}
		for _, e := range page.Elems {
			if len(e.Elems) != 2 {
				return errReply
			}
			var fields [][]byte
			for _, f := range e.Elems[1].Elems {
				fields = append(fields, []byte(f.Text))
			}
			id := idOf(e.Elems[0])
			remaining--
			if err := v.to.Entry(id, fields); err != nil || id == last {
				return err
			}
			from = "(" + id.String()
		}
	}
}

// streamInfo returns XINFO STREAM FULL, the only reply that has the exact delivery times. Its COUNT
// also applies to the entries, so the size of the reply limits how many pending entries it lists.
func (v *liveValue) streamInfo(ctx context.Context) (wire.Value, error) {
	info, err := v.do(ctx, "XINFO", "STREAM", v.key, "FULL", "COUNT", "1")
	if err != nil {
		return info, err
	}
	wanted, groups := int64(0), info.Field("groups").Elems
	for _, g := range groups {
		wanted = max(wanted, g.Field("pel-count").Int())
	}
	const pendingBytes = 64
	count := min(wanted, v.maxDumpSize/(v.size/(v.length+1)+1+pendingBytes*int64(len(groups))))
	if count <= 1 {
		return info, nil
	}
	return v.do(ctx, "XINFO", "STREAM", v.key, "FULL", "COUNT", itoa(count))
}

func (v *liveValue) group(ctx context.Context, g wire.Value) error {
	name, read := g.Field("name").Text, int64(types.UnknownRead)
	if n := g.Field("entries-read"); !n.Null {
		read = n.Int()
	}
	if err := v.to.Group([]byte(name), idOf(g.Field("last-delivered-id")), read); err != nil {
		return err
	}
	if g.Field("nacked-count").Int() > 0 && !hasUnnamedConsumer(g) {
		if err := v.released(ctx, name); err != nil {
			return err
		}
	}
	for _, c := range g.Field("consumers").Elems {
		if err := v.consumer(ctx, name, c); err != nil {
			return err
		}
	}
	return nil
}

func hasUnnamedConsumer(g wire.Value) bool {
	for _, c := range g.Field("consumers").Elems {
		if c.Field("name").Text == "" {
			return true
		}
	}
	return false
}

func (v *liveValue) consumer(ctx context.Context, group string, c wire.Value) error {
	name, listed := c.Field("name").Text, c.Field("pending").Elems
	err := v.to.Consumer([]byte(name), c.Field("seen-time").Int(), c.Field("active-time").Int())
	from := "-"
	for i := 0; i < len(listed) && err == nil; i++ {
		p := listed[i].Elems
		if len(p) != 3 {
			return errReply
		}
		from, err = "("+p[0].Text, v.to.Pending(idOf(p[0]), p[1].Int(), uint64(p[2].Int()))
	}
	if err != nil || int64(len(listed)) >= c.Field("pel-count").Int() {
		return err
	}
	return v.pending(ctx, group, name, from, func(now, idle int64) int64 { return now - idle })
}

// released reads the entries that XNACK has released. The engine keeps them under a consumer
// without a name, with negative delivery times.
func (v *liveValue) released(ctx context.Context, group string) error {
	if err := v.to.Consumer(nil, 0, -1); err != nil {
		return err
	}
	at := int64(-1 << 50)
	return v.pending(ctx, group, "", "-", func(_, _ int64) int64 {
		at++
		return at
	})
}

// pending reads a consumer's pending entries with XPENDING, which has only idle times. Delivery
// times that are derived from them are off by the time between two requests.
func (v *liveValue) pending(ctx context.Context, group, consumer, from string, delivered func(now, idle int64) int64) error {
	for {
		args := []string{"XPENDING", v.key, group, from, "+", itoa(pageElements)}
		if consumer != "" { // released entries are listed only with those of the whole group
			args = append(args, consumer)
		}
		page, err := v.do(ctx, args...)
		if err != nil || len(page.Elems) == 0 {
			return err
		}
		clock, err := v.do(ctx, "TIME")
		if err != nil {
			return err
		}
		for _, p := range page.Elems {
			if len(p.Elems) != 4 || len(clock.Elems) != 2 {
				return errReply
			}
			if from = "(" + p.Elems[0].Text; p.Elems[1].Text != consumer {
				continue
			}
			now := clock.Elems[0].Int()*1000 + clock.Elems[1].Int()/1000
			if err := v.to.Pending(idOf(p.Elems[0]), delivered(now, p.Elems[2].Int()), uint64(p.Elems[3].Int())); err != nil {
				return err
			}
		}
	}
}
