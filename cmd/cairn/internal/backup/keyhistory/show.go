package keyhistory

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// A Reader passes the parts of one key's value to emit, and reports whether the key exists.
type Reader func(emit func(*record.Record) error) (found bool, err error)

// FromView returns a Reader for a key in a backup.
func FromView(v *restore.View, db int, key string) Reader {
	return func(emit func(*record.Record) error) (bool, error) { return export.Key(v.Store, db, key, emit) }
}

// WriteJSON writes a key as one JSON object. Its records are those of an export: one, or several
// for a large value.
func WriteJSON(out io.Writer, read Reader, at time.Time) (found bool, err error) {
	head := fmt.Appendf(nil, `{"time":%q,"records":[`, at.Format(time.RFC3339Nano))
	found, err = read(func(r *record.Record) error {
		_, err := out.Write(r.AppendJSON(head))
		head = []byte{','}
		return err
	})
	if err != nil {
		return found, err
	}
	if len(head) == 1 {
		head = nil
	}
	_, err = fmt.Fprintf(out, "%s],\"exists\":%t}\n", head, found)
	return found, err
}

// WriteText writes a key for people to read: a heading, and then one line for each element. It
// writes nothing if the key does not exist.
func WriteText(out io.Writer, read Reader, at time.Time) (found bool, err error) {
	p := &printer{w: bufio.NewWriter(out), at: at}
	found, err = read(func(r *record.Record) error {
		if r.Part <= 1 {
			fmt.Fprintf(p.w, "%s %s in database %d at %s, %s\n", r.Type, strconv.Quote(r.Key), r.DB, repo.FormatTime(at), Expiry(r.ExpireAt, at))
		}
		return p.print(r)
	})
	return found, err
}

// Expiry describes an expiry time in Unix milliseconds, as seen at a time.
func Expiry(expireAt int64, at time.Time) string {
	if expireAt == 0 {
		return "no TTL"
	}
	const maxMillis = 100 * 365 * 24 * 3600 * 1000 // a Duration overflows after 292 years
	left := expireAt - at.UnixMilli()
	if left > maxMillis {
		return "TTL over 100 years"
	}
	ttl := time.Duration(left) * time.Millisecond
	if ttl > 10*time.Second {
		ttl = ttl.Round(time.Second)
	}
	return "TTL " + ttl.String()
}

// printer formats the parts of a value.
type printer struct {
	w     *bufio.Writer
	at    time.Time
	index int // of the next list element
}

func (p *printer) print(r *record.Record) error {
	switch {
	case r.Dump != "":
		fmt.Fprintf(p.w, "DUMP payload %s\n", strconv.Quote(r.Dump))
	case r.Type == record.TypeString:
		p.text(r)
	case r.Type == record.TypeJSON:
		fmt.Fprintf(p.w, "%s\n", r.IndentedDocument())
	case r.Series != nil:
		fmt.Fprintln(p.w, r.Series)
	case r.Stream != nil:
		fmt.Fprintf(p.w, "last ID %s\n", r.Stream.LastID)
	}
	for i := range r.Elements {
		p.element(r.Type, &r.Elements[i])
	}
	for _, e := range r.Entries {
		fmt.Fprint(p.w, e.ID)
		for _, field := range e.Fields {
			fmt.Fprint(p.w, " ", strconv.Quote(field))
		}
		fmt.Fprintln(p.w)
	}
	for _, g := range r.Groups {
		fmt.Fprintf(p.w, "group %s, last delivered ID %s\n", strconv.Quote(g.Name), g.LastID)
		for _, c := range g.Consumers {
			fmt.Fprintf(p.w, "  consumer %s, %d pending\n", strconv.Quote(c.Name), len(c.Pending))
		}
	}
	return p.w.Flush()
}

// text prints a part of a string. The parts of a long string form one quoted line.
func (p *printer) text(r *record.Record) {
	quoted := strconv.Quote(r.Text)
	if r.Part > 1 {
		quoted = quoted[1:]
	}
	if r.More {
		fmt.Fprint(p.w, quoted[:len(quoted)-1])
	} else {
		fmt.Fprintln(p.w, quoted)
	}
}

func (p *printer) element(typ string, e *record.Element) {
	switch typ {
	case record.TypeList:
		fmt.Fprintf(p.w, "%d) %s", p.index, strconv.Quote(e.Name))
		p.index++
	case record.TypeHash:
		fmt.Fprint(p.w, strconv.Quote(e.Name), " ", strconv.Quote(e.Value))
	case record.TypeArray, record.TypeBloom, record.TypeCuckoo:
		fmt.Fprint(p.w, e.Name, ") ", strconv.Quote(e.Value))
	case record.TypeSeries:
		fmt.Fprint(p.w, e.Name, " ", strings.ToLower(strconv.FormatFloat(e.Score, 'g', -1, 64)))
	case record.TypeZSet:
		fmt.Fprint(p.w, strconv.Quote(e.Name), " ", strings.ToLower(strconv.FormatFloat(e.Score, 'f', -1, 64)))
	default:
		fmt.Fprint(p.w, strconv.Quote(e.Name))
	}
	if e.ExpireAt != 0 {
		fmt.Fprintf(p.w, " (%s)", Expiry(e.ExpireAt, p.at))
	}
	fmt.Fprintln(p.w)
}

// A Value is the beginning of a key's value at a point in time.
type Value struct {
	Time     time.Time `json:"time"`
	Exists   bool      `json:"exists"`
	Type     string    `json:"type,omitempty"`
	ExpireAt int64     `json:"expireAt,omitempty"` // Unix milliseconds
	// Text is formatted as by WriteText, without the heading.
	Text      string `json:"text"`
	Truncated bool   `json:"truncated"`
}

var errPreviewFull = errors.New("the preview is complete")

// Preview returns at most maxBytes of a key's value in the backup. at is a time or the name of a
// backup.
func Preview(ctx context.Context, src *restore.Source, db int, key, at string, maxBytes int) (v *Value, err error) {
	view, err := src.OpenView(ctx, restore.ViewOptions{At: at, Key: &key, DB: db})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	var text strings.Builder
	v, p := &Value{Time: view.Time}, &printer{w: bufio.NewWriter(&text), at: view.Time}
	_, err = FromView(view, db, key)(func(r *record.Record) error {
		if !v.Exists {
			v.Exists, v.Type, v.ExpireAt = true, r.Type, r.ExpireAt
		}
		if err := p.print(r); err != nil || text.Len() <= maxBytes {
			return err
		}
		return errPreviewFull
	})
	if v.Text = text.String(); errors.Is(err, errPreviewFull) {
		for maxBytes > 0 && !utf8.RuneStart(v.Text[maxBytes]) {
			maxBytes--
		}
		v.Text, v.Truncated, err = v.Text[:maxBytes], true, nil
	}
	return v, err
}
