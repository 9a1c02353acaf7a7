package console

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

// This file reads the types that have an INFO command: time series, arrays, filters and sketches.

// fact is a property of a value, such as its capacity or its labels.
type fact struct {
	Name  string `json:"name"`
	Value cell   `json:"value"`
}

// readInfo adds the fields of a type's INFO command as facts, and returns its reply.
func (out *value) readInfo(conn *wire.Conn, command, key string) (wire.Value, error) {
	info, err := do(conn, command, key)
	for pair := range slices.Chunk(info.Elems, 2) {
		if text := factText(pair[len(pair)-1], ", "); text != "" {
			out.Facts = append(out.Facts, fact{pair[0].Text, cellOf(text, maxCell)})
		}
	}
	return info, err
}

// factText formats a scalar, or a list of lists such as the labels and rules of a series.
func factText(v wire.Value, separator string) string {
	if v.Null || v.Kind == '*' {
		texts := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			texts[i] = factText(e, " ")
		}
		return strings.Join(texts, separator)
	}
	return human.Word(v.Text)
}

// readSeries reads samples, newest first. The cursor is an inclusive upper bound on the next
// sample's time.
func (out *value) readSeries(conn *wire.Conn, key, from string, rows int) error {
	out.Columns = []string{"timestamp", "value"} // the page adds the time, in its own zone
	v, err := do(conn, "TS.REVRANGE", key, "-", cmp.Or(from, "+"), "COUNT", strconv.Itoa(rows))
	for _, sample := range v.Elems {
		if len(sample.Elems) != 2 {
			return unexpectedReply(sample)
		}
		at := sample.Elems[0].Int()
		out.add("", []string{sample.Elems[0].Text, sample.Elems[1].Text})
		if len(out.Rows) == rows && at > 0 {
			out.Next = strconv.FormatInt(at-1, 10)
		}
	}
	return err
}

// readArray reads the elements that exist. The cursor is the index at which the next page starts.
func (out *value) readArray(conn *wire.Conn, key, from string, rows int) error {
	const lastIndex = math.MaxUint64 - 1
	out.Columns = []string{"index", "value"}
	v, err := do(conn, "ARSCAN", key, cmp.Or(from, "0"), strconv.FormatUint(lastIndex, 10), "LIMIT", strconv.Itoa(rows+1))
	for i, e := range v.Elems {
		switch {
		case len(e.Elems) != 2:
			return unexpectedReply(e)
		case i == rows:
			out.Next = e.Elems[0].Text
		default:
			out.add("", e.Strings())
		}
	}
	return err
}

// readTopK reads the list of a top-k. No command returns a part of it, so each page requests it.
func (out *value) readTopK(conn *wire.Conn, key, from string, rows int) error {
	out.Columns = []string{"item", "count"}
	v, err := do(conn, "TOPK.LIST", key, "WITHCOUNT")
	items := slices.Collect(slices.Chunk(v.Strings(), 2))
	first, _ := strconv.Atoi(from)
	first = min(max(first, 0), len(items))
	end := min(first+rows, len(items))
	for _, item := range items[first:end] {
		out.add("", item)
	}
	if end < len(items) {
		out.Next = strconv.Itoa(end)
	}
	return err
}

func (out *value) readQuantiles(conn *wire.Conn, key, _ string, _ int) error {
	quantiles := []string{"0", "0.01", "0.1", "0.25", "0.5", "0.75", "0.9", "0.99", "0.999", "1"}
	out.Columns = []string{"quantile", "value"}
	v, err := do(conn, append([]string{"TDIGEST.QUANTILE", key}, quantiles...)...)
	if err == nil && len(v.Elems) != len(quantiles) {
		return unexpectedReply(v)
	}
	for i, e := range v.Elems {
		out.add("", []string{quantiles[i], e.Text})
	}
	return err
}

func unexpectedReply(v wire.Value) error { return errors.New("unexpected reply: " + v.String()) }
