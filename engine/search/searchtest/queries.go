package searchtest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
)

// Search is an FT.SEARCH command. It is always valid.
type Search struct {
	Index, Text   string
	Options       query.Options
	Scorer        string
	InKeys        []string
	SortBy        string
	Descending    bool
	Offset, Limit int
	NoContent     bool
	WithScores    bool
}

// Args returns the command.
func (s *Search) Args() []string {
	args := []string{"FT.SEARCH", s.Index, s.Text}
	add := func(on bool, more ...string) {
		if on {
			args = append(args, more...)
		}
	}
	list := func(name string, items []string) {
		add(len(items) > 0, append([]string{name, strconv.Itoa(len(items))}, items...)...)
	}
	o := &s.Options
	add(s.NoContent, "NOCONTENT")
	add(o.Verbatim, "VERBATIM")
	add(s.WithScores, "WITHSCORES")
	list("INKEYS", s.InKeys)
	list("INFIELDS", o.InFields)
	add(o.Slop >= 0, "SLOP", strconv.Itoa(o.Slop))
	add(o.InOrder, "INORDER")
	add(s.Scorer != "", "SCORER", s.Scorer)
	add(s.SortBy != "", "SORTBY", s.SortBy)
	add(s.Descending, "DESC")
	var params []string
	for _, name := range slices.Sorted(maps.Keys(o.Params)) {
		params = append(params, name, string(o.Params[name]))
	}
	list("PARAMS", params)
	return append(args, "LIMIT", strconv.Itoa(s.Offset), strconv.Itoa(s.Limit), "DIALECT", strconv.Itoa(o.Dialect))
}

// Search returns a random query.
func (w *Workload) Search() *Search {
	s := &Search{
		Index: w.index, Limit: pick(w, 0, 1, 3, 3, 10, 10, 1000), Offset: pick(w, 0, 0, 0, 1, 5),
		NoContent: w.oneIn(2), WithScores: !w.oneIn(3),
		Scorer: pick(w, "", "", "", "", "BM25STD.NORM", "BM25STD.TANH", "BM25", "TFIDF", "TFIDF.DOCNORM", "DISMAX", "DOCSCORE"),
		Options: query.Options{
			Dialect: 2, Params: map[string][]byte{}, Verbatim: w.oneIn(6), InOrder: w.oneIn(15), Slop: -1,
		},
	}
	if s.Limit == 0 {
		s.Offset = 0
	}
	if w.oneIn(12) {
		s.Options.Slop = w.rnd.IntN(4)
	}
	if w.oneIn(15) {
		s.Options.InFields = []string{w.field(schema.Text).Name}
	}
	if w.oneIn(15) {
		s.InKeys = strings.Fields(join(1+w.rnd.IntN(20), " ", w.key))
	}
	if f := pick(w, w.schema.Fields...); w.oneIn(3) && f.Type != schema.Vector {
		s.SortBy = f.Name
	}
	if s.Text = "*"; !w.oneIn(12) {
		s.Text = w.expression(s, w.rnd.IntN(4))
	}
	if f := w.field(schema.Vector); f != nil {
		w.addVectorClause(s, f)
	}
	s.Descending = s.SortBy != "" && w.oneIn(2)
	return s
}

func (w *Workload) addVectorClause(s *Search, f *schema.Field) {
	switch w.rnd.IntN(6) {
	case 0, 1:
		if s.Text != "*" {
			s.Text = "(" + s.Text + ")"
		}
		s.Text += fmt.Sprintf("=>[KNN %d @%s %s AS distance]", pick(w, 1, 2, 5, 20), f.Name, w.vectorParam(s))
	case 2:
		clause := w.vectorRange(s, f) + "=>{$YIELD_DISTANCE_AS: distance}"
		if s.Text != "*" {
			clause += pick(w, " (", " | (") + s.Text + ")"
		}
		s.Text = clause
	default:
		return
	}
	if w.oneIn(2) {
		s.SortBy = "distance"
	}
}

// field returns a random field of the type, or nil if the schema has none. The schema always has
// Text, Tag and Numeric fields.
func (w *Workload) field(t schema.FieldType) *schema.Field {
	for _, i := range w.rnd.Perm(len(w.schema.Fields)) {
		if f := &w.schema.Fields[i]; f.Type == t {
			return f
		}
	}
	return nil
}

func (w *Workload) expression(s *Search, depth int) string {
	if depth == 0 {
		return w.leaf(s)
	}
	operand := func() string { return w.expression(s, w.rnd.IntN(depth)) }
	switch w.rnd.IntN(12) {
	case 0:
		return "-(" + operand() + ")"
	case 1:
		return "(" + operand() + " ~(" + operand() + "))"
	case 2:
		return "((" + operand() + ")=>{$weight: " + pick(w, "0.5", "2", "10") + "})"
	case 3:
		return fmt.Sprintf("((%s %s)=>{$slop: %d; $inorder: %t})", operand(), operand(), w.rnd.IntN(5), w.oneIn(2))
	case 4, 5, 6, 7:
		return "(" + join(2+w.rnd.IntN(4), " | ", operand) + ")"
	}
	return "(" + join(pick(w, 2, 2, 3), " ", operand) + ")"
}

func (w *Workload) leaf(s *Search) string {
	if w.oneIn(3) {
		return w.text()
	}
	f := pick(w, w.schema.Fields...)
	switch {
	case f.IndexMissing && w.oneIn(6):
		return "ismissing(@" + f.Name + ")"
	case f.Type == schema.Text && (len(s.Options.InFields) > 0 || w.oneIn(2)):
		return w.text()
	case f.Type == schema.Text && f.IndexEmpty && w.oneIn(6):
		return "(@" + f.Name + `:"")`
	case f.Type == schema.Text:
		return "(@" + f.Name + ":" + w.text() + ")"
	case f.Type == schema.Tag:
		return "@" + f.Name + ":{" + join(pick(w, 1, 1, 2, 3), " | ", func() string { return w.tag(&f) }) + "}"
	case f.Type == schema.Numeric:
		lo, hi := pick(w, "-inf", "-4", w.number(), "("+w.number()), pick(w, "+inf", "8", w.number(), "("+w.number())
		return fmt.Sprintf("@%s:[%s %s]", f.Name, lo, hi)
	case f.Type == schema.Geo:
		return fmt.Sprintf("@%s:[%s %d km]", f.Name, w.point(" "), pick(w, 20, 60, 150, 8000))
	}
	return w.vectorRange(s, &f)
}

func (w *Workload) text() string {
	switch w.rnd.IntN(12) {
	case 0:
		return pick(w, "ru*", "re*", "qui*", "jump*", "bo*", "zz*")
	case 1:
		return pick(w, "*ead", "*ing", "*un*", "*ea*", "w'r?n*'", "w'*o?'")
	case 2:
		return pick(w, "%fox%", "%reed%", "%%runer%%")
	case 3, 4:
		return `"` + join(pick(w, 2, 2, 3), " ", w.word) + `"`
	}
	return w.word()
}

func (w *Workload) tag(f *schema.Field) string {
	switch {
	case f.IndexEmpty && w.oneIn(8):
		return `""`
	case w.oneIn(6):
		return pick(w, "ab*", "*bc", "*bc*", "ne*")
	}
	return strings.NewReplacer(" ", `\ `, "-", `\-`).Replace(w.skewed(tags))
}

func (w *Workload) vectorParam(s *Search) string {
	name := "v" + strconv.Itoa(len(s.Options.Params))
	s.Options.Params[name] = []byte(w.blob())
	return "$" + name
}

func (w *Workload) vectorRange(s *Search, f *schema.Field) string {
	return fmt.Sprintf("@%s:[VECTOR_RANGE %s %s]", f.Name, pick(w, "0", "0.3", "1", "2", "5"), w.vectorParam(s))
}
