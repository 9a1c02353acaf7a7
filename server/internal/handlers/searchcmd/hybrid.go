package searchcmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// The names of the vector and its distance in the query that is generated from VSIM.
const (
	hybridVector   = "__hybrid_vector"
	hybridDistance = "__hybrid_distance"
)

// hybrid implements FT.HYBRID. It runs two searches on one snapshot of each shard, merges each of
// them across the shards, and fuses their results.
func hybrid(c *command.Ctx) {
	a := &arguments{all: c.Args[2:]}
	r := parseHybrid(c, a)
	if a.failed(c) {
		return
	}
	run(c, noSuchIndex(r.query.Index), func(ctx context.Context, k *call) error {
		ctx, cancel := k.service.WithTimeout(ctx, r.query.Timeout)
		defer cancel()
		return search.MapTimeout(r.run(ctx, k))
	})
}

func (r *hybridRequest) run(ctx context.Context, k *call) error {
	start := time.Now()
	d, err := k.service.Lookup(ctx, k.caller, r.query.Index)
	if err != nil {
		return err
	}
	r.query.Index = d.Entry.Name // an alias may move before the searches
	i, ok := d.Schema.Field(r.vsim.field)
	if !ok || d.Schema.Fields[i].Type != schema.Vector {
		return replyError(fmt.Sprintf("Expected a VECTOR field in VSIM, but got `%.128s`", r.vsim.field))
	}
	field := &d.Schema.Fields[i].Vector
	h, err := aggregate.ParseHybrid(d.Schema, r.spec, r.fusion)
	if err != nil {
		return err
	}
	if r.vsim.filter != "" { // it becomes part of a query, so its parentheses must match
		if _, err := query.Parse(d.Schema, r.vsim.filter, r.query.Options); err != nil {
			return err
		}
	}
	textRequest := search.Request{Query: r.query, Limit: r.window, WithScores: true, Load: r.selection(h.Wanted())}
	if textRequest.Companion, err = r.vsim.request(textRequest, field); err != nil {
		return err
	}
	text, err := k.service.Search(ctx, k.caller, &textRequest)
	if err != nil {
		return err
	}
	if text.K >= 0 {
		return replyError("Vector expressions are not allowed in FT.HYBRID SEARCH")
	}
	rows := h.Fuse(
		candidates(text, func(h *search.Hit) float64 { return h.Score }),
		candidates(text.Companion, func(h *search.Hit) float64 { return aggregate.Similarity(field.Metric, takeDistance(h)) }),
		k.service.Env())
	defer rows.Close()
	b := &batch{rows: resp.Writer{Proto3: k.out.Proto3, Meter: k.out.Meter}, maxBytes: k.service.MaxReplyBytes()}
	err = b.fill(ctx, rows, math.MaxInt, writeRow)
	if err := cmp.Or(err, b.requireAll()); err != nil {
		return err
	}
	writeHybrid(k.out, b, rows.Total(), text.Warnings, time.Since(start))
	return nil
}

// selection returns the fields that both searches load.
func (r *hybridRequest) selection(w aggregate.Wanted) *source.Selection {
	sel := &source.Selection{All: w.All, Dialect: r.query.Options.Dialect, Scalars: w.Operands, Typed: true}
	for _, p := range w.Load {
		sel.Fields = append(sel.Fields, source.Projection(p))
	}
	for _, name := range w.Fields {
		sel.Fields = append(sel.Fields, source.Projection{Identifier: name})
	}
	return sel
}

// request returns the vector search that accompanies the text search r.
func (v *vsimClause) request(r search.Request, field *schema.VectorOptions) (*search.Request, error) {
	blob := []byte(v.vector)
	if name, ok := strings.CutPrefix(v.vector, "$"); ok {
		if value, found := r.Options.Params[name]; found {
			blob = value
		} else if len(blob) != field.Dim*field.Type.Size() {
			return nil, replyError(fmt.Sprintf("No such parameter `%.128s`", name))
		}
	}
	params := map[string][]byte{}
	maps.Copy(params, r.Options.Params)
	params[hybridVector] = blob
	r.Options.Params, r.Text = params, v.queryText(r.Limit)
	r.SortBy, r.WithScores, r.Scorer = hybridDistance, false, ""
	return &r, nil
}

func (v *vsimClause) queryText(window int) string {
	filter, field := "("+cmp.Or(v.filter, "*")+")", escapeName(v.field)
	decimal := func(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }
	attributes := "$yield_distance_as: " + hybridDistance
	if v.epsilon > 0 {
		attributes += "; $epsilon: " + decimal(v.epsilon)
	}
	if v.method == "RANGE" {
		return fmt.Sprintf("%s @%s:[VECTOR_RANGE %s $%s]=>{%s}", filter, field, decimal(v.radius), hybridVector, attributes)
	}
	if v.ef > 0 {
		attributes += "; $ef_runtime: " + strconv.Itoa(v.ef)
	}
	if v.policy != "" {
		attributes += "; $hybrid_policy: " + v.policy
	}
	return fmt.Sprintf("%s=>[KNN %d @%s $%s]=>{%s}", filter, min(v.k, window), field, hybridVector, attributes)
}

// escapeName escapes the punctuation and spaces in the name of a field, for the query language.
func escapeName(name string) string {
	var out []byte
	for _, c := range []byte(name) {
		if letter := c | 0x20; c < 0x80 && (letter < 'a' || letter > 'z') && (c < '0' || c > '9') {
			out = append(out, '\\')
		}
		out = append(out, c)
	}
	return string(out)
}

// takeDistance removes the column hybridDistance from a hit, and returns its value.
func takeDistance(h *search.Hit) float64 {
	for i, column := range h.Fields {
		if column.Name == hybridDistance {
			h.Fields = slices.Delete(h.Fields, i, i+1)
			distance, _ := column.Value.Float()
			return distance
		}
	}
	return h.SortKey.Num
}

func candidates(res *search.Result, score func(*search.Hit) float64) []aggregate.Candidate {
	list := make([]aggregate.Candidate, len(res.Hits))
	for i := range res.Hits {
		h := &res.Hits[i]
		list[i].Score = score(h)
		list[i].Key, list[i].Fields = string(h.Key), h.Fields
	}
	return list
}

func writeHybrid(out *resp.Writer, b *batch, total int64, warnings []string, elapsed time.Duration) {
	out.Ensure(len(b.rows.Buf) + framingBytes)
	out.Map(4)
	out.Simple("total_results")
	out.Int(total)
	out.Simple("results")
	out.Array(b.count)
	out.Raw(b.rows.Buf)
	out.Simple("warnings")
	writeStrings(out, warnings)
	writeTime(out, "execution_time", elapsed)
}
