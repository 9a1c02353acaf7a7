package load

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/command"
)

// exportFile converts JSON Lines or CSV to commands that replace the keys.
type exportFile struct {
	name  string
	in    *record.Reader
	left  *LeftOut
	yield func([]string) error
	db    int

	// The state of the current key, which may have several parts.
	stream *rdb.StreamBuilder
	after  [][]string // the commands that follow the last part
}

func isCommand(word string) bool { return CommandTable().Find([]byte(word)) != nil }

func isWrite(word string) bool {
	cmd := CommandTable().Find([]byte(word))
	return cmd != nil && (cmd.Flags&(command.Write|command.RunsCommands) != 0 || cmd.Name == "select")
}

// each implements Records.
func (f *exportFile) each(yield func([]string) error) error {
	f.yield, f.left.Export = yield, true
	f.left.position = func() string { return fmt.Sprintf("%s, line %d", f.name, f.in.Line()) }
	if now := f.left.now; !now.IsZero() {
		f.in.Now = func() time.Time { return now }
	}
	defer func() { f.left.remarks = f.in.Notes() }()
	for {
		r, err := f.in.Next()
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, record.ErrIncomplete) && f.left.AllowPartial:
			return nil
		case errors.Is(err, record.ErrIncomplete):
			return fmt.Errorf("%s: %w; if lines were removed on purpose, pass --partial", f.name, err)
		case err != nil && f.left.Keys == 0:
			return fmt.Errorf("%s, %w; if the file is not an export, pass --key", f.name, err)
		case err != nil:
			return fmt.Errorf("%s, %w", f.name, err)
		}
		if err := f.key(r); err != nil {
			return err
		}
	}
}

// key yields the commands for the key whose first record is r.
func (f *exportFile) key(r *record.Record) error {
	if r.ExpireAt != 0 && f.left.hasExpired(r.ExpireAt) {
		f.left.note("keys that have expired")
		return f.eachPart(r, func(*record.Record) error { return nil })
	}
	err := f.selectDB(r.DB)
	switch {
	case err != nil:
	case r.Dump != "" && r.More:
		err = replaceKey(r.Key, f.yield, func() error {
			return restoreInParts(r.Key, &dumpReader{in: f.in, r: r, rest: r.Dump}, r.ExpireAt, f.left.Chunks, f.yield)
		})
		if err != nil {
			err = fmt.Errorf("%s, in the value of %s: %w", f.left.position(), quoted(r.Key), err)
		}
	case r.Dump != "":
		err = f.yield(restoreCommand(r.Key, r.Dump, r.ExpireAt))
	case r.Type != record.TypeString || r.More:
		err = replaceKey(r.Key, f.yield, func() error { return f.eachPart(r, f.part) })
	case r.ExpireAt != 0:
		err = f.yield([]string{"SET", r.Key, r.Text, "PXAT", strconv.FormatInt(r.ExpireAt, 10)})
	default:
		err = f.value(r)
	}
	if err == nil {
		f.left.Keys++
	}
	return err
}

// eachPart calls fn for r and for the remaining records of its value.
func (f *exportFile) eachPart(r *record.Record, fn func(*record.Record) error) error {
	for {
		err := fn(r)
		if err != nil || !r.More {
			return err
		}
		if r, err = f.in.Next(); err != nil {
			return fmt.Errorf("%s, %w", f.name, err)
		}
	}
}

func (f *exportFile) part(r *record.Record) error {
	if err := f.value(r); err != nil || r.More || r.ExpireAt == 0 {
		return err
	}
	return f.yield([]string{"PEXPIREAT", r.Key, strconv.FormatInt(r.ExpireAt, 10)})
}

func (f *exportFile) selectDB(db int) error {
	if db == f.db {
		return nil
	}
	f.db = db
	return f.yield([]string{"SELECT", strconv.Itoa(db)})
}

// dumpReader reads a payload from consecutive records.
type dumpReader struct {
	in   *record.Reader
	r    *record.Record // the current part
	rest string
}

func (d *dumpReader) Read(p []byte) (int, error) {
	if d.rest == "" {
		if !d.r.More {
			return 0, io.EOF
		}
		next, err := d.in.Next()
		if err != nil {
			return 0, err
		}
		d.r, d.rest = next, next.Dump
	}
	n := copy(p, d.rest)
	d.rest = d.rest[n:]
	return n, nil
}

func (f *exportFile) value(r *record.Record) error {
	switch first := r.Part <= 1; {
	case r.Type == record.TypeString && first:
		return f.yield([]string{"SET", r.Key, r.Text})
	case r.Type == record.TypeString:
		return f.yield([]string{"APPEND", r.Key, r.Text})
	case r.Type == record.TypeStream:
		if first {
			f.stream = rdb.NewStreamBuilder(r.Key, f.yield)
		}
		if err := r.VisitStream(f.stream); err != nil {
			return fmt.Errorf("%s: %w", f.left.position(), err)
		}
		if r.More {
			return nil
		}
		return f.stream.End()
	case first:
		if err := f.yield([]string{"DEL", r.Key}); err != nil {
			return err
		}
	}
	switch r.Type {
	case record.TypeJSON:
		if r.Continues > 0 {
			return r.ExtendDocument(f.yield)
		}
		return f.yield([]string{"JSON.SET", r.Key, "$", r.Text})
	case record.TypeSeries:
		if r.Series != nil {
			var create []string
			create, f.after = r.Series.Commands(r.Key)
			if err := f.yield(create); err != nil {
				return err
			}
		}
	case record.TypeArray:
		if r.NextIndex != "" { // ARSEEK needs the key
			f.after = [][]string{{"ARSEEK", r.Key, r.NextIndex}}
		}
	}
	err := f.elements(r)
	for ; err == nil && !r.More && len(f.after) > 0; f.after = f.after[1:] {
		err = f.yield(f.after[0])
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

func (f *exportFile) elements(r *record.Record) error {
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
			if err := f.yield(args); err != nil {
				return err
			}
			args = []string{c.add, r.Key}
		}
	}
	for _, e := range r.Elements {
		if e.ExpireAt != 0 {
			if err := f.yield([]string{c.expire, r.Key, strconv.FormatInt(e.ExpireAt, 10), c.keyword, "1", e.Name}); err != nil {
				return err
			}
		}
	}
	return nil
}
