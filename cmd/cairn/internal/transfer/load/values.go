package load

import (
	"fmt"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine/rdb"
)

// valueWriter converts the records of values to the commands that build them.
type valueWriter struct {
	yield    func([]string) error
	position func() string // of the current record, for errors

	// The state of the current key, which may have several parts.
	stream *rdb.StreamBuilder
	after  [][]string // the commands that follow the last part
}

// part yields the commands for a record, and after the last one of a value, sets its expiry.
func (w *valueWriter) part(r *record.Record) error {
	if err := w.value(r); err != nil || r.More || r.ExpireAt == 0 {
		return err
	}
	return w.yield([]string{"PEXPIREAT", r.Key, strconv.FormatInt(r.ExpireAt, 10)})
}

func (w *valueWriter) value(r *record.Record) error {
	switch first := r.Part <= 1; {
	case r.Type == record.TypeString && first:
		return w.yield([]string{"SET", r.Key, r.Text})
	case r.Type == record.TypeString:
		return w.yield([]string{"APPEND", r.Key, r.Text})
	case r.Type == record.TypeStream:
		if first {
			w.stream = rdb.NewStreamBuilder(r.Key, w.yield)
		}
		if err := r.VisitStream(w.stream); err != nil {
			return fmt.Errorf("%s: %w", w.position(), err)
		}
		if r.More {
			return nil
		}
		return w.stream.End()
	case first:
		if err := w.yield([]string{"DEL", r.Key}); err != nil {
			return err
		}
	}
	switch r.Type {
	case record.TypeJSON:
		if r.Continues > 0 {
			return r.ExtendDocument(w.yield)
		}
		return w.yield([]string{"JSON.SET", r.Key, "$", r.Text})
	case record.TypeSeries:
		if r.Series != nil {
			var create []string
			create, w.after = r.Series.Commands(r.Key)
			if err := w.yield(create); err != nil {
				return err
			}
		}
	case record.TypeArray:
		if r.NextIndex != "" { // ARSEEK needs the key
			w.after = [][]string{{"ARSEEK", r.Key, r.NextIndex}}
		}
	}
	err := w.elements(r)
	for ; err == nil && !r.More && len(w.after) > 0; w.after = w.after[1:] {
		err = w.yield(w.after[0])
	}
	return err
}

// collectionCommands maps each type to the commands that add elements and that set their expiry.
var collectionCommands = map[string]struct{ add, expire, keyword string }{
	record.TypeList: {add: "RPUSH"},
	record.TypeZSet: {add: "ZADD"},
	record.TypeSet:  {"SADD", "SPEXPIREAT", "MEMBERS"},
	record.TypeHash: {"HSET", "HPEXPIREAT", "FIELDS"},

	record.TypeArray:  {add: "ARMSET"},
	record.TypeSeries: {add: "TS.MADD"},
	record.TypeBloom:  {add: "BF.LOADCHUNK"},
	record.TypeCuckoo: {add: "CF.LOADCHUNK"},
}

func (w *valueWriter) elements(r *record.Record) error {
	c, maxArgs := collectionCommands[r.Type], 1024
	if r.Type == record.TypeBloom || r.Type == record.TypeCuckoo {
		maxArgs = 0 // one chunk at a time
	}
	args := []string{c.add, r.Key}
	for i, e := range r.Elements {
		switch r.Type {
		case record.TypeZSet:
			args = append(args, strconv.FormatFloat(e.Score, 'g', -1, 64), e.Name)
		case record.TypeHash, record.TypeArray, record.TypeBloom, record.TypeCuckoo:
			args = append(args, e.Name, e.Value)
		case record.TypeSeries:
			if len(args) > 2 {
				args = append(args, r.Key)
			}
			args = append(args, e.Name, strconv.FormatFloat(e.Score, 'g', -1, 64))
		default:
			args = append(args, e.Name)
		}
		if len(args) >= maxArgs || i == len(r.Elements)-1 {
			if err := w.yield(args); err != nil {
				return err
			}
			args = []string{c.add, r.Key}
		}
	}
	for _, e := range r.Elements {
		if e.ExpireAt != 0 {
			if err := w.yield([]string{c.expire, r.Key, strconv.FormatInt(e.ExpireAt, 10), c.keyword, "1", e.Name}); err != nil {
				return err
			}
		}
	}
	return nil
}
