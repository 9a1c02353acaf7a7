package searchcmd

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/internal/double"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

const (
	defaultLimit = 10
	// maxFragments and maxFragmentWords limit the options of SUMMARIZE.
	maxFragments     = 1024
	maxFragmentWords = 1 << 16
	maxPayloadBytes  = 1 << 20
)

// searchRequest is a parsed FT.SEARCH.
type searchRequest struct {
	search.Request
	withSortKeys, withPayloads, withFields bool
	names                                  map[string]string // see returnedNames
	// maxTotal is set if the page was cut to end at that rank, which must not cost any results.
	maxTotal int64
}

func searchCommand(c *command.Ctx) { runSearch(c, c.Args[2:], nil) }

// runSearch searches the index c.Args[1]. args holds the query and its options.
func runSearch(c *command.Ctx, args [][]byte, p *profile) {
	a := &arguments{all: args[1:]}
	r := parseSearch(c, args[0], a)
	if a.failed(c) {
		return
	}
	r.Profile = p != nil
	run(c, noSuchIndex(r.Index), func(ctx context.Context, k *call) error {
		res, err := k.service.Search(ctx, k.caller, &r.Request)
		if err != nil {
			return err
		}
		if r.maxTotal > 0 && res.Total > r.maxTotal {
			return replyError("LIMIT exceeds maximum of " + strconv.FormatInt(r.maxTotal, 10) + "; see search-max-search-results")
		}
		// The estimate usually exceeds the reply's size, but uses less memory than growing the
		// buffer in steps.
		k.out.Ensure(res.ReplyBytes())
		p.begin(k.out)
		if k.out.Proto3 {
			r.writeMaps(k.out, res)
		} else {
			r.writeFlat(k.out, res)
		}
		p.end(k.out, res.Profile)
		return nil
	})
}

func parseSearch(c *command.Ctx, text []byte, a *arguments) *searchRequest {
	r := &searchRequest{Query: newQuery(c, c.Args[1], text), Limit: defaultLimit}
	maxResults := c.Node.Config.Search().MaxSearchResults
	sel, noContent := source.Selection{All: true}, false
	for a.more() {
		switch {
		case a.accept("nocontent"):
			noContent = true
		case a.accept("return"):
			sel.All, sel.Fields = false, append(sel.Fields, a.projections()...)
		case a.accept("limit"):
			r.Offset, r.Limit = a.limit(maxResults)
		case !r.option(a) && !a.queryOption(&r.Query):
			a.failUnknown()
		}
	}
	if maxResults > 0 && r.Limit > maxResults-r.Offset {
		r.Limit, r.maxTotal = maxResults-r.Offset, int64(maxResults)
	}
	if r.ExplainScore && !r.WithScores {
		a.fail("EXPLAINSCORE must be accompanied with WITHSCORES")
	}
	if sel.All && r.SortBy != "" { // Redis returns the sort field before the document
		sel.Fields = []source.Projection{{Identifier: r.SortBy}}
	}
	if sel.Dialect = r.Options.Dialect; !noContent && (sel.All || len(sel.Fields) > 0) {
		r.Load, r.names, r.withFields = &sel, returnedNames(sel.Fields), true
	}
	if r.withPayloads {
		r.Load = cmp.Or(r.Load, &source.Selection{})
		r.Load.Fields = append(r.Load.Fields, source.Projection{Identifier: source.PayloadIdentifier})
	}
	return r
}

// option consumes an option of FT.SEARCH, and reports whether the next argument was one.
func (r *searchRequest) option(a *arguments) bool {
	switch {
	case a.accept("withscores"):
		r.WithScores = true
	case a.accept("explainscore"):
		r.ExplainScore = true
	case a.accept("payload"):
		if payload := a.next("PAYLOAD"); len(payload) > maxPayloadBytes {
			a.fail("ERR the payload is longer than %d bytes", maxPayloadBytes)
		} else {
			r.Payload = bytes.Clone(payload)
		}
	case a.accept("withpayloads"):
		r.withPayloads = true
	case a.accept("withsortkeys"):
		r.withSortKeys = true
	case a.accept("sortby"):
		if r.SortBy != "" {
			a.fail("Multiple SORTBY steps are not allowed")
		}
		r.SortBy = strings.TrimPrefix(a.text("SORTBY"), "@")
		r.Descending = !a.accept("asc") && a.accept("desc")
	case a.accept("inkeys"):
		for _, key := range a.list("INKEYS") {
			r.InKeys = append(r.InKeys, []byte(key))
		}
		r.Options.NoKeys = len(r.InKeys) == 0
	case a.accept("filter"):
		r.Options.NumericFilters = append(r.Options.NumericFilters,
			query.NumericFilter{Field: a.text("FILTER"), Min: a.bound(false), Max: a.bound(true)})
	case a.accept("geofilter"):
		const name = "GEOFILTER"
		r.Options.GeoFilters = append(r.Options.GeoFilters,
			query.GeoFilter{Field: a.text(name), Lon: a.float(name), Lat: a.float(name), Radius: a.float(name), Unit: strings.ToLower(a.text(name))})
	case a.accept("highlight"):
		r.Highlight = a.highlight()
	case a.accept("summarize"):
		r.Summarize = a.summarize()
	default:
		return false
	}
	return true
}

// projections consumes the arguments of RETURN.
func (a *arguments) projections() (fields []source.Projection) {
	for items := a.list("RETURN"); len(items) > 0; items = items[1:] {
		p := source.Projection{Identifier: items[0]}
		if len(items) > 1 && strings.EqualFold(items[1], "as") {
			if len(items) == 2 {
				a.fail("RETURN path AS name - must be accompanied with NAME")
				return nil
			}
			p.As, items = items[2], items[2:]
			a.checkName(p.As) // the reply repeats it for each hit
		}
		fields = append(fields, p)
	}
	return fields
}

// bound consumes the lower or upper bound of FILTER.
func (a *arguments) bound(upper bool) float64 {
	text := a.text("FILTER")
	f, ok := query.ParseBound(text, upper)
	if !ok {
		a.fail("Bad range of FILTER: %.128s", text)
	}
	return f
}

func (a *arguments) highlight() *query.HighlightOptions {
	var o query.HighlightOptions
	for {
		switch {
		case a.accept("fields"):
			o.Fields = a.list("HIGHLIGHT")
		case a.accept("tags"):
			o.Open, o.Close = a.text("HIGHLIGHT"), a.text("HIGHLIGHT")
		default:
			return &o
		}
	}
}

func (a *arguments) summarize() *query.SummarizeOptions {
	var o query.SummarizeOptions
	for {
		switch {
		case a.accept("fields"):
			o.Fields = a.list("SUMMARIZE")
		case a.accept("frags"):
			o.Frags = a.integer("SUMMARIZE", 0, maxFragments)
		case a.accept("len"):
			o.Len = a.integer("SUMMARIZE", 0, maxFragmentWords)
		case a.accept("separator"):
			o.Separator = a.text("SUMMARIZE")
		default:
			return &o
		}
	}
}

// itemsPerHit counts the key, and each of score, payload, sort key and fields that are requested.
func (r *searchRequest) itemsPerHit() int {
	n := 1
	for _, wanted := range []bool{r.WithScores, r.withPayloads, r.withSortKeys, r.withFields} {
		if wanted {
			n++
		}
	}
	return n
}

// writeFlat writes the RESP2 reply: the total, followed by the items of each hit.
func (r *searchRequest) writeFlat(out *resp.Writer, res *search.Result) {
	out.Array(1 + len(res.Hits)*r.itemsPerHit())
	out.Int(res.Total)
	for i := range res.Hits {
		r.writeHit(out, &res.Hits[i], func(string) {})
	}
}

// writeMaps writes the RESP3 reply, in which each hit is a map.
func (r *searchRequest) writeMaps(out *resp.Writer, res *search.Result) {
	beginResults(out, len(res.Hits))
	for i := range res.Hits {
		out.Map(r.itemsPerHit() + 1)
		r.writeHit(out, &res.Hits[i], out.Simple)
		out.Simple("values")
		out.Array(0)
	}
	endResults(out, res.Total, res.Warnings)
}

// writeHit writes the items of h, and calls label before each.
func (r *searchRequest) writeHit(out *resp.Writer, h *search.Hit, label func(string)) {
	label("id")
	out.Bulk(h.Key)
	if r.WithScores {
		label("score")
		writeScore(out, h)
	}
	if r.withPayloads {
		label("payload")
		payload, _ := h.Fields.Get(source.PayloadIdentifier)
		writeValue(out, payload)
		h.Fields = slices.DeleteFunc(h.Fields, func(c expr.Column) bool { return c.Name == source.PayloadIdentifier })
	}
	if r.withSortKeys {
		label("sortkey")
		writeSortKey(out, h.SortKey)
	}
	if r.withFields {
		label("extra_attributes")
		writeRow(out, r.returned(h.Fields))
	}
}

func writeScore(out *resp.Writer, h *search.Hit) {
	if h.Explanation == nil {
		out.Double(h.Score)
		return
	}
	out.Array(2)
	out.Double(h.Score)
	writeExplanation(out, h.Explanation)
}

// writeExplanation writes the text of e or, if it has children, a pair of its text and their array.
func writeExplanation(out *resp.Writer, e *search.Explanation) {
	if len(e.Children) == 0 {
		out.Simple(e.Text)
		return
	}
	out.Array(2)
	out.Simple(e.Text)
	out.Array(len(e.Children))
	for i := range e.Children {
		writeExplanation(out, &e.Children[i])
	}
}

func writeSortKey(out *resp.Writer, v expr.Value) {
	switch v.Kind {
	case expr.Null:
		out.Null()
	case expr.Number:
		out.Bulk(double.AppendShortest([]byte{'#'}, v.Num))
	default:
		out.BulkString("$" + v.String())
	}
}

// returnedNames maps the columns that RETURN selects to their names in the reply. The shard has
// renamed the values that it loaded, but adds distances under their own names.
func returnedNames(fields []source.Projection) map[string]string {
	names := make(map[string]string, len(fields))
	for _, p := range fields {
		if _, taken := names[p.Identifier]; !taken {
			names[p.Identifier] = p.Name()
		}
		names[p.Name()] = p.Name()
	}
	return names
}

// returned applies RETURN to a row.
func (r *searchRequest) returned(row expr.Row) expr.Row {
	if r.Load.All {
		return row
	}
	kept := row[:0]
	for _, column := range row {
		if name, ok := r.names[column.Name]; ok {
			kept = append(kept, expr.Column{Name: name, Value: column.Value})
		}
	}
	return kept
}

// explain implements FT.EXPLAIN and FT.EXPLAINCLI, which accept the options of FT.SEARCH.
func explain(write func(out *resp.Writer, plan string)) func(*command.Ctx) {
	return func(c *command.Ctx) {
		a := &arguments{all: c.Args[3:]}
		r := parseSearch(c, c.Args[2], a)
		if a.failed(c) {
			return
		}
		r.Options.MinPrefix = c.Node.Config.Search().MinPrefix
		run(c, noSuchIndex(r.Index), func(ctx context.Context, k *call) error {
			d, err := k.service.Lookup(ctx, k.caller, r.Index)
			if err != nil {
				return err
			}
			if err = k.service.ReserveParsed(ctx, r.Text); err != nil {
				return err
			}
			r.Options.Synonyms = d.Entry.Synonyms
			q, err := query.Parse(d.Schema, r.Text, r.Options)
			if err == nil {
				write(k.out, q.Explain())
			}
			return err
		})
	}
}

func writeLines(out *resp.Writer, text string) {
	lines := strings.Split(text, "\n")
	out.Array(len(lines))
	for _, line := range lines {
		out.Simple(line)
	}
}
