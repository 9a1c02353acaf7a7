package load

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/server/command"
)

// exportFile converts JSON Lines or CSV to commands that replace the keys.
type exportFile struct {
	name string
	in   *record.Reader
	left *LeftOut
	db   int
	valueWriter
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
	f.position = f.left.position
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
	skip := func(*record.Record) error { return nil }
	if !f.left.scope.Selects(r.Key) {
		return f.eachPart(r, skip)
	}
	if r.ExpireAt != 0 && f.left.hasExpired(r.ExpireAt) {
		f.left.note("keys that have expired")
		return f.eachPart(r, skip)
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
