package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/server/wire"
)

const (
	stringPageSize = 8 << 10 // bytes of a string per page
	rowsPageSize   = 50      // elements of a collection per page
)

// value is one page of a key's value.
type value struct {
	Type   string `json:"type"`
	Word   string `json:"word"`
	TTL    int64  `json:"ttl"`
	Size   int64  `json:"size"`
	Length int64  `json:"length"` // bytes of a string, elements of a collection, or -1
	// ExpireAt is the expiry time in Unix ms, or -1. It is sent as a string, since it can exceed
	// the precision of a JavaScript number.
	ExpireAt int64 `json:"expireAt,string"`
	// Names identifies each row for editing. An entry is nil if the name is too long.
	Names [][]byte `json:"names"`
	// Anchors has an entry for each row of a list.
	Anchors []anchor `json:"anchors,omitempty"`
	// Columns holds the column names for Rows.
	Columns []string `json:"columns"`
	Rows    [][]cell `json:"rows"`
	Next    string   `json:"next"` // cursor of the next page; empty at the end
	// Facts lists the properties of a value besides its rows.
	Facts []fact `json:"facts"`
	// Command reads the value, or its first elements if they are ordered.
	Command string `json:"command"`
}

// value returns one page of a value, with the cursor of the next.
func (c *Console) value(s *session, r *http.Request) (any, error) {
	var req struct {
		Key  []byte
		DB   int
		From string
	}
	if err := read(r, &req); err != nil {
		return nil, err
	}
	key := string(req.Key)
	for rows := rowsPageSize; ; rows /= 7 { // retry with fewer elements if they are large
		out := &value{Word: human.Word(key)}
		err := c.withKey(r.Context(), s, req.DB, []string{"TYPE", key}, key, func(conn *wire.Conn, kind wire.Value) error {
			out.Type = kind.Text
			return out.read(conn, key, req.From, rows)
		})
		if errors.Is(err, errLargeReply) && rows > 1 {
			continue
		}
		return out, err
	}
}

// views has the types whose pages readRows cannot derive from datatype.ByName.
var views = map[string]func(out *value, conn *wire.Conn, key, from string, rows int) error{
	"string":        (*value).readString,
	"stream":        (*value).readStream,
	"array":         (*value).readArray,
	jsonType:        (*value).readJSON,
	seriesType:      (*value).readSeries,
	"TopK-TYPE":     (*value).readTopK,
	"TDIS-TYPE":     (*value).readQuantiles,
	"vectorset":     (*value).readVectorSet,
	suggestionsType: (*value).readSuggestions,
}

func (out *value) read(conn *wire.Conn, key, from string, rows int) error {
	out.Columns, out.Rows, out.TTL, out.Size = []string{}, [][]cell{}, -1, -1
	if v, err := conn.Do("PTTL", key); err != nil {
		return err
	} else if !v.IsError() {
		out.TTL = v.Int()
	}
	if v, err := conn.Do("PEXPIRETIME", key); err != nil {
		return err
	} else if !v.IsError() {
		out.ExpireAt = v.Int()
	}
	if v, err := conn.Do("MEMORY", "USAGE", key); err != nil {
		return err
	} else if !v.IsError() && !v.Null {
		out.Size = v.Int()
	}
	if out.Type == "none" {
		return errKeyGone
	}
	t, known := datatype.ByName[out.Type]
	if !known {
		return nil // a type that is newer than this console
	}
	out.Command = fmt.Sprintf(t.Example, out.Word)
	if t.Info != "" {
		info, err := out.readInfo(conn, t.Info, key)
		if err != nil {
			return err
		}
		if out.Length = -1; t.Count != "" {
			out.Length = info.Field(t.Count).Int()
		}
	} else if t.Length != "" {
		length, err := do(conn, t.Length, key)
		if err != nil {
			return err
		}
		out.Length = length.Int()
	}
	switch view := views[out.Type]; {
	case view != nil:
		return view(out, conn, key, from, rows)
	case t.Columns != nil:
		return out.readRows(conn, t, key, from, rows)
	}
	return nil
}

func do(conn *wire.Conn, request ...string) (wire.Value, error) {
	v, err := conn.Do(request...)
	if err == nil {
		err = v.Err()
	}
	return v, err
}

func (out *value) readString(conn *wire.Conn, key, from string, _ int) error {
	first, _ := strconv.ParseInt(from, 10, 64)
	v, err := do(conn, "GETRANGE", key, strconv.FormatInt(first, 10), strconv.FormatInt(first+stringPageSize-1, 10))
	if err != nil {
		return err
	}
	text := v.Text
	if end := first + int64(len(text)); end < out.Length {
		text = human.WholeRunes(text)
		out.Next = strconv.FormatInt(first+int64(len(text)), 10)
	}
	out.Rows = append(out.Rows, []cell{cellOf(text, stringPageSize)})
	return nil
}

func (out *value) readRows(conn *wire.Conn, t *datatype.Type, key, from string, rows int) error {
	out.Columns = t.Columns
	first, _ := strconv.ParseInt(from, 10, 64)
	first = max(first, 0)
	request := []string{t.Scan, key, cmp.Or(from, "0"), "COUNT", strconv.Itoa(rows)}
	if t.Range != nil {
		request = t.RangeRequest(key, uint64(first), uint64(first)+uint64(rows)-1)
	}
	v, err := do(conn, request...)
	if err != nil {
		return err
	}
	if t.Range == nil {
		if len(v.Elems) != 2 {
			return unexpectedReply(v)
		}
		if next := v.Elems[0].Text; next != "0" {
			out.Next = next
		}
		v = v.Elems[1]
	}
	for row := range slices.Chunk(v.Strings(), len(t.Columns)) {
		name := row[0]
		if out.Type == "list" {
			name = strconv.FormatInt(first+int64(len(out.Rows)), 10)
		}
		out.add(name, row)
	}
	if out.Type == "list" {
		out.Anchors = anchorsOf(versionsOf(v.Strings()), first, out.Length)
	}
	if t.Range != nil && first+int64(len(out.Rows)) < out.Length && len(out.Rows) > 0 {
		out.Next = strconv.FormatInt(first+int64(len(out.Rows)), 10)
	}
	return nil
}

func (out *value) add(name string, row []string) {
	if len(name) > maxCell {
		out.Names = append(out.Names, nil)
	} else {
		out.Names = append(out.Names, append([]byte{}, name...))
	}
	cells := make([]cell, len(row))
	for i, text := range row {
		cells[i] = cellOf(text, maxCell)
	}
	out.Rows = append(out.Rows, cells)
}

func (out *value) readStream(conn *wire.Conn, key, from string, rows int) error {
	out.Columns = []string{"id", "fields"}
	v, err := do(conn, "XRANGE", key, cmp.Or(from, "-"), "+", "COUNT", strconv.Itoa(rows))
	if err != nil {
		return err
	}
	for _, entry := range v.Elems {
		if len(entry.Elems) != 2 {
			continue
		}
		fields := ""
		for pair := range slices.Chunk(entry.Elems[1].Strings(), 2) {
			for i, text := range pair {
				fields += []string{" ", "="}[i] + human.Word(text[:min(len(text), maxCell)])
			}
		}
		out.add(entry.Elems[0].Text, []string{entry.Elems[0].Text, fields[min(1, len(fields)):]})
		out.Next = "(" + entry.Elems[0].Text
	}
	if len(v.Elems) < rows {
		out.Next = ""
	}
	return nil
}
