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

// run executes a label query on all shards, off the event loop.
func (r *labelRequest) run(c *command.Ctx, reply func(*resp.Writer, []search.SeriesRows)) {
	service, readable := c.Node.Search, c.ReadablePatterns()
	c.RunSearch(func(ctx context.Context, caller searchnet.Caller, out *resp.Writer) error {
		found, err := service.Series(ctx, caller, &r.SeriesRequest, readable)
		switch {
		case errors.Is(err, series.ErrTooManyEmpty):
			return typeErrors[series.ErrTooManyEmpty]
		case errors.Is(err, plan.ErrMemory):
			return errResultSize
		case errors.Is(err, search.ErrTimeout):
			return errTimeout
		case err == nil:
			reply(out, found)
		}
		return err
	})
}

func queryIndex(c *command.Ctx) {
	r := &labelRequest{}
	if failed(c, r.parseFilters(c.Args[1:])) {
		return
	}
	r.run(c, func(w *resp.Writer, found []search.SeriesRows) {
		w.Set(len(found))
		for i := range found {
			w.BulkString(found[i].Name)
		}
	})
}

func mget(c *command.Ctx) {
	r := &labelRequest{SeriesRequest: search.SeriesRequest{Last: true}}
	if _, err := r.parseLabelOptions(c.Args[1:], mgetKeywords); failed(c, err) {
		return
	}
	r.run(c, func(w *resp.Writer, found []search.SeriesRows) {
		beginEntries(w, len(found))
		for i := range found {
			s := &found[i]
			r.beginEntry(w, s.Name, s.Labels, 0)
			if len(s.Times) == 0 {
				w.Array(0)
			} else {
				writeRow(w, s.Times[0], s.Values...)
			}
		}
	})
}

func mrange(reverse bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		if r, err := parseMRange(c.Args, reverse); !failed(c, err) {
			r.run(c, r.writeRanges)
		}
	}
}

func (r *labelRequest) writeRanges(w *resp.Writer, found []search.SeriesRows) {
	if r.excludeEmpty {
		found = slices.DeleteFunc(found, func(s search.SeriesRows) bool { return len(s.Times) == 0 })
	}
	var aggregators []string
	for _, a := range r.Range.Aggregators {
		aggregators = append(aggregators, strings.ToLower(a.String()))
	}
	beginEntries(w, len(found))
	for i := range found {
		s := &found[i]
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
