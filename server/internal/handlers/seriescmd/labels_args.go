package seriescmd

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// The limits of a label query.
const (
	maxFilters        = 1024
	maxFilterValues   = 65536
	maxSelectedLabels = 1024
)

// labelRequest is a parsed label query. It shares no memory with the arguments.
type labelRequest struct {
	search.SeriesRequest
	excludeEmpty bool
}

// The options that end a list of labels or filters.
var (
	mgetKeywords   = strings.Fields("latest withlabels selected_labels filter")
	mrangeKeywords = append(strings.Fields(
		"filter_by_ts filter_by_value count align aggregation buckettimestamp empty excludeempty groupby reduce"), mgetKeywords...)
)

// until removes and returns the words before the first of the keywords.
func (w *words) until(keywords []string) words {
	n := slices.IndexFunc(*w, func(p []byte) bool { return slices.Contains(keywords, (&words{p}).keyword()) })
	if n < 0 {
		n = len(*w)
	}
	list := (*w)[:n]
	*w = (*w)[n:]
	return list
}

// parseFilter parses label=value, label=(value,...) or label=. Each form may use != instead of =.
func parseFilter(text string) (f series.Filter, err error) {
	label, value, found := strings.Cut(text, "=")
	if f.Label, f.Not = strings.CutSuffix(label, "!"); !found || f.Label == "" {
		return f, errFilter
	}
	list, isList := strings.CutPrefix(value, "(")
	list, closed := strings.CutSuffix(list, ")")
	switch {
	case value == "": // label= selects the series that lack the label
		f.AnyValue, f.Not = true, !f.Not
	case !isList:
		f.Values = []string{value}
	case !closed:
		return f, errFilter
	case strings.Count(list, ",") >= maxFilterValues:
		return f, errFilterLimit
	case list != "":
		if f.Values = slices.Sorted(strings.SplitSeq(list, ",")); f.Values[0] == "" {
			return f, errFilter
		}
	}
	return f, nil
}

func (r *labelRequest) parseFilters(w words) error {
	r.Filters = nil
	values, selects := 0, false
	for _, text := range w {
		f, err := parseFilter(string(text))
		if err != nil {
			return err
		}
		r.Filters, selects = append(r.Filters, f), selects || f.Selects()
		if values += len(f.Values); values > maxFilterValues || len(r.Filters) > maxFilters {
			return errFilterLimit
		}
	}
	if !selects {
		return errNoMatcher
	}
	return nil
}

func (r *labelRequest) parseSelectedLabels(w words) error {
	switch {
	case len(w) == 0:
		return errNoSelected
	case len(w) > maxSelectedLabels:
		return errSelectedLimit
	}
	r.Labels = nil
	for _, label := range w {
		if !slices.Contains(r.Labels, string(label)) {
			r.Labels = append(r.Labels, string(label))
		}
	}
	return nil
}

func (r *labelRequest) parseGroupBy(w *words) error {
	if r.GroupBy = string(w.next()); w.keyword() != "reduce" || len(*w) == 0 {
		return errGroupBy
	}
	ok := false
	if r.Reducer, ok = chunk.ParseAggregator(w.keyword()); !ok || !series.CanReduce(r.Reducer) {
		return errReducer
	}
	return nil
}

// parseLabelOptions parses the options that concern labels, and returns the other words.
func (r *labelRequest) parseLabelOptions(w words, keywords []string) (rest words, err error) {
	for len(w) > 0 && err == nil {
		word := w[0]
		switch keyword := w.keyword(); {
		case !slices.Contains(keywords, keyword):
			rest = append(rest, word)
		case keyword == "latest":
			r.Latest = true
		case keyword == "withlabels":
			r.AllLabels = true
		case keyword == "excludeempty":
			r.excludeEmpty = true
		case keyword == "selected_labels":
			err = r.parseSelectedLabels(w.until(keywords))
		case keyword == "filter":
			err = r.parseFilters(w.until(keywords))
		case keyword == "groupby":
			err = r.parseGroupBy(&w)
		case keyword == "reduce":
			err = errGroupBy
		default:
			rest = append(rest, word)
		}
	}
	switch {
	case err != nil:
	case r.Filters == nil:
		err = errNoFilter
	case r.AllLabels && r.Labels != nil:
		err = errBothLabels
	}
	return rest, err
}

func parseMRange(args [][]byte, reverse bool) (*labelRequest, error) {
	r := &labelRequest{}
	rest, err := r.parseLabelOptions(args[3:], mrangeKeywords)
	if err != nil {
		return nil, err
	}
	single, err := parseRange(slices.Concat(words{args[0], nil, args[1], args[2]}, rest))
	switch {
	case err != nil:
		return nil, err
	case r.Reducer != 0 && len(single.Aggregators) > 1:
		return nil, errGroupAggregators
	case r.Reducer != 0 && r.excludeEmpty:
		return nil, errGroupExclude
	}
	r.Range, single.Reverse = &single.Query, reverse
	return r, nil
}
