package seriescmd

import (
	"math"
	"slices"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/server/command"
)

// parseBounds parses the range in args[2] and args[3].
func parseBounds(args [][]byte) (from, to int64, err error) {
	from, ok := parseNatural(args[2])
	if !ok && string(args[2]) != "-" {
		return 0, 0, errFrom
	}
	if string(args[3]) == "+" {
		return from, math.MaxInt64, nil
	}
	if to, ok = parseNatural(args[3]); !ok {
		return 0, 0, errTo
	}
	return from, to, nil
}

// rangeRequest is a parsed TS.RANGE or TS.REVRANGE.
type rangeRequest struct {
	series.Query
	latest bool
	// align and bucketTime are the arguments of ALIGN and BUCKETTIMESTAMP, or nil. They are applied
	// last because they depend on other options.
	align, bucketTime *string
}

func parseRange(args [][]byte) (r rangeRequest, err error) {
	r.Limit, r.Latest = math.MaxInt64, chunk.None
	r.From, r.To, err = parseBounds(args)
	for w := words(args[4:]); len(w) > 0 && err == nil; {
		switch w.keyword() {
		case "latest":
			r.latest = true
		case "empty":
			r.Empty = true
		case "count":
			ok := false
			if r.Limit, ok = types.ParseInt(w.next()); !ok {
				err = errCount
			} else if r.Limit < 1 {
				err = errCountValue
			}
		case "filter_by_ts":
			err = r.parseTimes(&w)
		case "filter_by_value":
			err = r.parseValues(&w)
		case "aggregation":
			r.Aggregators, r.Duration, err = parseAggregation(&w)
		case "align":
			word := w.keyword()
			r.align = &word
		case "buckettimestamp":
			word := w.keyword()
			r.bucketTime = &word
		}
	}
	if err == nil {
		err = r.alignBuckets(args)
	}
	return r, err
}

func (r *rangeRequest) parseTimes(w *words) error {
	for ; len(*w) > 0; w.next() {
		at, ok := parseNatural((*w)[0])
		if !ok {
			break
		}
		r.Times = append(r.Times, at)
	}
	if slices.Sort(r.Times); len(r.Times) == 0 {
		return errFilterTimes
	}
	return nil
}

func (r *rangeRequest) parseValues(w *words) error {
	if len(*w) < 2 {
		return errFilterValues
	}
	if r.Min, r.ByValue = types.ParseDouble(w.next()); !r.ByValue {
		return errFilterMin
	}
	if r.Max, r.ByValue = types.ParseDouble(w.next()); !r.ByValue {
		return errFilterMax
	}
	return nil
}

// alignBuckets applies ALIGN and BUCKETTIMESTAMP.
func (r *rangeRequest) alignBuckets(args [][]byte) error {
	switch {
	case len(r.Aggregators) > 0:
	case r.align != nil:
		return errAlignAlone
	case r.bucketTime != nil:
		return errBucketAlone
	case r.Empty:
		return errEmptyAlone
	}
	if r.bucketTime != nil {
		switch *r.bucketTime {
		case "-", "start", "low":
		case "+", "end", "high":
			r.Offset = r.Duration
		case "~", "mid":
			r.Offset = r.Duration / 2
		default:
			return errBucketTime
		}
	}
	if r.align == nil {
		return nil
	}
	switch *r.align {
	case "-", "start":
		if r.Align = r.From; string(args[2]) == "-" {
			return errAlignStart
		}
	case "+", "end":
		if r.Align = r.To; string(args[3]) == "+" {
			return errAlignEnd
		}
	default:
		ok := false
		if r.Align, ok = parseNatural([]byte(*r.align)); !ok {
			return errAlign
		}
	}
	return nil
}

// isCostly reports whether a read may take long even if the requested series is small: EMPTY
// generates rows, and LATEST reads another series.
func isCostly(args [][]byte) bool {
	return slices.ContainsFunc(args[2:], func(p []byte) bool {
		return command.EqualFold(p, "empty") || command.EqualFold(p, "latest")
	})
}

func query(reverse bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		s, err := open(c, 1)
		if failed(c, err) {
			return
		}
		r, err := parseRange(c.Args)
		if r.Reverse = reverse; err == nil && r.latest {
			r.Latest, err = s.Latest()
		}
		if !failed(c, err) {
			replyRange(c, s, &r.Query)
		}
	}
}

// onePassBytes is the reply size at which the rows are counted first and then streamed.
const onePassBytes = 256 << 10

func replyRange(c *command.Ctx, s *series.Series, q *series.Query) {
	begin, rows, fits := len(c.Out.Buf), int64(0), true
	err := s.Range(q, func(at int64, values []float64) bool {
		writeRow(&c.Out, at, values...)
		rows++
		fits = c.StartStreaming == nil || len(c.Out.Buf)-begin < onePassBytes
		return fits
	})
	if fits && err == nil {
		c.InsertHeader(begin, '*', int(rows))
		return
	}
	c.Out.Buf = c.Out.Buf[:begin]
	if err == nil {
		rows, err = s.Count(q)
	}
	if failed(c, err) {
		return
	}
	c.Out.Array(int(rows))
	c.StreamReply()
	err = s.Range(q, func(at int64, values []float64) bool {
		writeRow(&c.Out, at, values...)
		return true
	})
	if err != nil {
		failReply(c, begin, err)
	}
}

func get(c *command.Ctx) {
	if len(c.Args) > 3 {
		wrongArity(c)
		return
	}
	s, err := open(c, 1)
	x := chunk.None
	switch {
	case err != nil || len(c.Args) == 2:
	case c.ArgIs(2, "latest"):
		x, err = s.Latest()
	default:
		err = errGetOption
	}
	if failed(c, err) {
		return
	}
	if !x.Exists() {
		x = s.Last()
	}
	if x.Exists() {
		writeRow(&c.Out, x.Time, x.Value)
	} else {
		c.Out.Array(0)
	}
}
