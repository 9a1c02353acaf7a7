package seriescmd

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/resp"
)

// bufferShare is the part of a query's memory limit, as a divisor, above which its reply is moved
// to a temporary file.
const bufferShare = 4

// run executes a label query on all shards, off the event loop. header starts a reply of n entries.
func (r *labelRequest) run(c *command.Ctx, header func(w *resp.Writer, n int), entry func(*resp.Writer, *search.SeriesRows)) {
	service, readable, spool := c.Node.Search, c.ReadablePatterns(), c.NewSpool()
	c.RunSearch(func(ctx context.Context, caller searchnet.Caller, out *resp.Writer) error {
		entries := 0
		err := service.Series(ctx, caller, &r.SeriesRequest, readable, func(page search.SeriesPart) error {
			for i := range page.Rows {
				if s := &page.Rows[i]; !r.excludeEmpty || len(s.Times) > 0 {
					entry(out, s)
					entries++
				}
			}
			if out.Incomplete() {
				return out.Meter.Err()
			}
			if spool.Size() == 0 && (page.Next == "" || len(out.Buf) < service.MaxReplyBytes()/bufferShare) {
				return nil
			}
			body := out.Buf
			out.Buf = body[:0]
			return spool.Append(body)
		})
		if err != nil {
			return explainQueryError(err)
		}
		head := resp.Writer{Proto3: out.Proto3}
		if header(&head, entries); spool.Size() > 0 {
			out.Buf = head.Buf
		} else if out.Ensure(len(head.Buf)) {
			out.Buf = slices.Insert(out.Buf, 0, head.Buf...)
		}
		return nil
	})
}

func explainQueryError(err error) error {
	switch {
	case errors.Is(err, series.ErrTooManyEmpty):
		return typeErrors[series.ErrTooManyEmpty]
	case errors.Is(err, plan.ErrMemory):
		return errResultSize
	case errors.Is(err, search.ErrTimeout):
		return errTimeout
	}
	return err
}

func queryIndex(c *command.Ctx) {
	r := &labelRequest{}
	if !failed(c, r.parseFilters(c.Args[1:])) {
		r.run(c, (*resp.Writer).Set, func(w *resp.Writer, s *search.SeriesRows) { w.BulkString(s.Name) })
	}
}

func mget(c *command.Ctx) {
	r := &labelRequest{Last: true}
	if _, err := r.parseLabelOptions(c.Args[1:], mgetKeywords); failed(c, err) {
		return
	}
	r.run(c, beginEntries, func(w *resp.Writer, s *search.SeriesRows) {
		r.beginEntry(w, s.Name, s.Labels, 0)
		if len(s.Times) == 0 {
			w.Array(0)
		} else {
			writeRow(w, s.Times[0], s.Values...)
		}
	})
}

func mrange(reverse bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		r, err := parseMRange(c.Args, reverse)
		if failed(c, err) {
			return
		}
		var aggregators []string
		for _, a := range r.Range.Aggregators {
			aggregators = append(aggregators, strings.ToLower(a.String()))
		}
		r.run(c, beginEntries, func(w *resp.Writer, s *search.SeriesRows) { r.writeRange(w, s, aggregators) })
	}
}

func (r *labelRequest) writeRange(w *resp.Writer, s *search.SeriesRows, aggregators []string) {
	if r.Reducer != 0 {
		r.beginGroup(w, s)
	} else {
		r.beginEntry(w, s.Name, s.Labels, 1)
		writeMetadata(w, "aggregators", aggregators...)
	}
	w.Array(len(s.Times))
	width := max(len(aggregators), 1)
	for j, at := range s.Times {
		writeRow(w, at, s.Values[j*width:][:width]...)
	}
}

// beginGroup is like beginEntry, for a group. RESP2 replies have no metadata, so the reducer and
// the sources are reported as labels.
func (r *labelRequest) beginGroup(w *resp.Writer, s *search.SeriesRows) {
	reducer := strings.ToLower(r.Reducer.String())
	var labels series.Labels
	if r.AllLabels || r.Labels != nil {
		labels = series.Labels{[]byte(r.GroupBy), []byte(s.Name)}
		if !w.Proto3 {
			labels = append(labels, []byte("__reducer__"), []byte(reducer), []byte("__source__"), []byte(strings.Join(s.Sources, ",")))
		}
	}
	r.beginEntry(w, r.GroupBy+"="+s.Name, labels, 2)
	writeMetadata(w, "reducers", reducer)
	writeMetadata(w, "sources", s.Sources...)
}

// beginEntries starts a map in RESP3, and in RESP2 an array whose elements start with their names.
func beginEntries(w *resp.Writer, n int) {
	if w.Proto3 {
		w.Map(n)
	} else {
		w.Array(n)
	}
}

// beginEntry writes the name and the labels of a series. The caller must then call writeMetadata as
// many times as the metadata argument specifies, and write the samples.
func (r *labelRequest) beginEntry(w *resp.Writer, name string, labels series.Labels, metadata int) {
	if w.Proto3 {
		w.BulkString(name)
		w.Array(2 + metadata)
	} else {
		w.Array(3)
		w.BulkString(name)
	}
	if r.Labels == nil {
		writeLabels(w, labels)
		return
	}
	beginEntries(w, len(r.Labels))
	for _, label := range r.Labels {
		if !w.Proto3 {
			w.Array(2)
		}
		w.BulkString(label)
		if value, ok := series.Label(labels, label); ok {
			w.Bulk(value)
		} else {
			w.Null()
		}
	}
}

// writeMetadata writes a map with one list, in RESP3 only.
func writeMetadata(w *resp.Writer, name string, list ...string) {
	if !w.Proto3 {
		return
	}
	w.Map(1)
	w.BulkString(name)
	w.Array(len(list))
	for _, item := range list {
		w.BulkString(item)
	}
}
