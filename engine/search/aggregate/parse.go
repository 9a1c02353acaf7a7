package aggregate

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/schema"
)

// The limits of a pipeline.
const (
	MaxSteps       = 256     // APPLY, FILTER, GROUPBY, SORTBY and LIMIT clauses
	MaxProperties  = 1024    // loaded or computed columns; keys and reducers of one GROUPBY
	MaxSortKeys    = 8       // properties of one SORTBY
	MaxSampleSize  = 1000    // of RANDOM_SAMPLE
	MaxExpressions = 1 << 18 // bytes in all expressions
)

// defaultLimit is the number of rows that SORTBY returns without MAX or LIMIT.
const defaultLimit = 10

// Spec holds the clauses of a pipeline as the client sent them: LOAD, APPLY, FILTER, GROUPBY,
// REDUCE, SORTBY, LIMIT and ADDSCORES. It can be encoded with gob.
type Spec struct {
	Args   []string
	Params map[string]string
}

// ClauseLength returns the number of arguments in the clause that starts args, or 0 if a Spec has
// no such clause. It lets a caller separate the pipeline from other options; Parse validates it.
func ClauseLength(args []string) int {
	is := func(i int, word string) bool { return i < len(args) && strings.EqualFold(args[i], word) }
	counted := func(i int) int {
		if i >= len(args) {
			return i
		}
		n, _ := strconv.Atoi(args[i]) // 0 for "LOAD *"
		return i + 1 + min(max(n, 0), len(args))
	}
	optional := func(i int, word string) int {
		if is(i, word) {
			return i + 2
		}
		return i
	}
	n := 0
	switch {
	case is(0, "ADDSCORES"):
		n = 1
	case is(0, "FILTER"):
		n = 2
	case is(0, "LIMIT"):
		n = 3
	case is(0, "APPLY"):
		n = optional(2, "AS")
	case is(0, "LOAD"), is(0, "GROUPBY"):
		n = counted(1)
	case is(0, "SORTBY"):
		n = optional(counted(1), "MAX")
	case is(0, "REDUCE"):
		n = optional(counted(2), "AS")
	}
	return min(n, len(args))
}

// Parse parses the pipeline of FT.AGGREGATE. yielded names the distances that the query yields.
func Parse(s *schema.Schema, spec Spec, yielded []string) (*Pipeline, error) {
	p := newParser(s, spec, yielded)
	if err := p.parse(spec.Args); err != nil {
		return nil, err
	}
	return p.Pipeline, nil
}

type parser struct {
	*Pipeline
	schema  *schema.Schema
	params  map[string]string
	builtIn []string        // columns of the input that are not loaded from the document
	known   map[string]bool // the columns that the next step can read
	group   *groupStep      // the GROUPBY whose reducers are being parsed
	grouped bool            // an earlier GROUPBY has replaced the documents
	loaded  bool            // there is a LOAD
	// unlimited lists the sorts since the last GROUPBY that have neither MAX nor LIMIT so far.
	unlimited       []*sortStep
	expressionBytes int
	alwaysScored    bool // ScoreColumn needs no ADDSCORES
}

// errorf returns an error reply. Like Redis's for search, it has no code.
func errorf(format string, args ...any) error { return expr.Error(fmt.Sprintf(format, args...)) }

func badArguments(clause, reason string) error {
	return errorf("Bad arguments for %s: %s", clause, reason)
}

const missingArgument = "Expected an argument, but none provided"

func newParser(s *schema.Schema, spec Spec, yielded []string) *parser {
	p := &parser{
		Pipeline: &Pipeline{listed: map[string]bool{KeyColumn: true, ScoreColumn: true}},
		schema:   s, params: spec.Params, known: map[string]bool{},
		builtIn: append([]string{KeyColumn, ScoreColumn}, yielded...),
	}
	for _, name := range yielded {
		p.show(name, name)
	}
	return p
}

func (p *parser) parse(args []string) error {
	var clauses [][]string
	for len(args) > 0 {
		n := ClauseLength(args)
		if n == 0 {
			return errorf("Unknown argument `%.100s`", args[0])
		}
		if strings.EqualFold(args[0], "ADDSCORES") { // applies to all steps, wherever it appears
			p.show(ScoreColumn, ScoreColumn)
		} else {
			clauses = append(clauses, args[:n])
		}
		args = args[n:]
	}
	for _, c := range clauses {
		if err := p.clause(strings.ToUpper(c[0]), c[1:]); err != nil {
			return err
		}
		switch {
		case len(p.steps) > MaxSteps:
			return errorf("The pipeline has more than %d steps", MaxSteps)
		case len(p.known) > MaxProperties || len(p.columns) > MaxProperties:
			return errTooManyProperties
		}
	}
	return p.checkPaths()
}

// checkPaths rejects a LOAD whose alias equals the name of a field that showByPath reads, unless it
// loads that same field.
func (p *parser) checkPaths() error {
	for _, c := range p.columns {
		hides := func(l Projection) bool { return l.As == c.Identifier && l.Identifier != l.As && l.Identifier != c.As }
		if c.As != c.Identifier && slices.ContainsFunc(p.wanted.Load, hides) {
			return errorf("Property `%.100s` specified more than once", c.Identifier)
		}
	}
	return nil
}

var errTooManyProperties = errorf("The pipeline has more than %d properties", MaxProperties)

func (p *parser) clause(name string, args []string) error {
	if name != "REDUCE" {
		p.endGroup()
	}
	switch {
	case len(args) == 0:
		return badArguments(name, missingArgument)
	case name == "LOAD":
		return p.load(args)
	case name == "APPLY" || name == "FILTER":
		return p.compute(name, args)
	case name == "GROUPBY":
		return p.groupBy(args)
	case name == "REDUCE":
		return p.reduce(args)
	case name == "SORTBY":
		return p.sortBy(args)
	}
	return p.limit(args)
}

func parseCount(clause, arg string) (int, error) {
	n, err := strconv.ParseUint(arg, 10, 64)
	if err != nil {
		return 0, badArguments(clause, "Could not convert argument to expected type")
	}
	return int(min(n, math.MaxInt/4)), nil // sums of counts cannot overflow
}

// countedList splits "count item... [keyword value]". The value is nil if the keyword is absent.
func countedList(clause string, args []string) (items []string, value *string, err error) {
	if len(args) == 0 {
		return nil, nil, badArguments(clause, missingArgument)
	}
	n, err := parseCount(clause, args[0])
	switch {
	case err != nil:
		return nil, nil, err
	case len(args) <= n || len(args) == n+2:
		return nil, nil, badArguments(clause, missingArgument)
	case n > 3*MaxProperties:
		return nil, nil, errTooManyProperties
	case len(args) > n+2:
		value = &args[n+2]
	}
	return args[1 : n+1], value, nil
}

// show makes the input column named from visible under the name as, unless that name is taken.
func (p *parser) show(from, as string) bool {
	if p.known[as] {
		return false
	}
	p.known[as], p.listed[as] = true, true
	p.columns = append(p.columns, Projection{from, as})
	p.wanted.Scores = p.wanted.Scores || from == ScoreColumn
	return true
}

func (p *parser) load(args []string) error {
	if p.grouped {
		return errorf("LOAD cannot be applied after projectors or reducers")
	}
	if p.loaded = true; args[0] == "*" {
		p.wanted.All = true
		return nil
	}
	items, _, err := countedList("LOAD", args)
	for len(items) > 0 {
		name := strings.TrimPrefix(items[0], "@")
		as := name
		if items = items[1:]; len(items) > 0 && strings.EqualFold(items[0], "AS") {
			if len(items) == 1 {
				return errorf("LOAD path AS name - must be accompanied with NAME")
			}
			as, items = items[1], items[2:]
		}
		switch {
		case as == "":
			return badArguments("LOAD", "The name is empty")
		case slices.Contains(p.builtIn, name):
			p.show(name, as)
		case slices.Contains(p.builtIn, as):
			return errorf("Property `%.100s` specified more than once", as)
		case p.show(as, as):
			p.wanted.Load = append(p.wanted.Load, Projection{name, as})
		}
	}
	return err
}

// resolve checks that a step can read the property, and loads it if it is a field of the schema.
func (p *parser) resolve(name string, inExpression bool) error {
	if p.addOperand(name); p.known[name] {
		return nil
	}
	field, inSchema := p.schema.Field(name)
	onJSON := p.schema.On == schema.OnJSON
	switch {
	case p.grouped:
	case name == KeyColumn || name == ScoreColumn && p.alwaysScored:
		p.show(name, name)
		return nil
	case inSchema && inExpression && p.wanted.All && onJSON && !p.schema.Fields[field].Sortable:
		// In Redis, "LOAD *" provides only "$" here.
	case inSchema:
		p.show(name, name)
		p.wanted.Fields = append(p.wanted.Fields, name)
		return nil
	case onJSON && !inExpression && p.showByPath(name):
		return nil
	case p.wanted.All && name != "" && name != ScoreColumn && (!onJSON || name == "$"):
		return nil
	}
	if inExpression {
		return errorf("Property `%.100s` not loaded nor in pipeline", name)
	}
	return errorf("Property `%.100s` not loaded nor in schema", name)
}

func (p *parser) addOperand(name string) {
	if p.schema.On == schema.OnJSON && !p.grouped && !slices.Contains(p.wanted.Operands, name) {
		p.wanted.Operands = append(p.wanted.Operands, name)
	}
}

// showByPath loads the first field of the schema that has the JSON path, as a column with the name
// of the path. It reports whether there is such a field.
func (p *parser) showByPath(path string) bool {
	i, ok := p.schema.FieldOrPath(path)
	if ok {
		name := p.schema.Fields[i].Name
		p.show(name, path)
		p.addOperand(name)
		p.listed[name], p.wanted.Fields = true, append(p.wanted.Fields, name)
	}
	return ok
}

// property resolves an argument that names a property, with or without "@".
func (p *parser) property(arg string) (string, error) {
	name := strings.TrimPrefix(arg, "@")
	return name, p.resolve(name, false)
}

func (p *parser) compute(clause string, args []string) error {
	if p.expressionBytes += len(args[0]); p.expressionBytes > MaxExpressions {
		return errorf("The expressions of the pipeline are longer than %d bytes", MaxExpressions)
	}
	e, err := expr.Parse(args[0], p.params)
	if err != nil {
		return err
	}
	for _, name := range e.Properties() {
		if err := p.resolve(name, true); err != nil {
			return err
		}
	}
	step := &compute{expr: e}
	if clause == "APPLY" {
		if step.as = args[len(args)-1]; len(args) == 2 || step.as == "" {
			return errorf("AS needs argument")
		}
		p.known[step.as] = true
	}
	p.steps = append(p.steps, step)
	return nil
}

func (p *parser) groupBy(args []string) error {
	items, _, err := countedList("GROUPBY", args)
	if err != nil {
		return err
	}
	g := &groupStep{}
	for _, item := range items {
		if !strings.HasPrefix(item, "@") {
			return badArguments("GROUPBY", fmt.Sprintf("Unknown property `%.100s`. Did you mean `@%.100[1]s`?", item))
		}
		name, err := p.property(item)
		if err != nil {
			return errorf("No such property `%.100s`", name)
		}
		if slices.Contains(g.by, name) {
			return errorf("Property `%.100s` specified more than once", name)
		}
		g.by = append(g.by, name)
	}
	p.steps, p.group = append(p.steps, g), g
	return nil
}

// endGroup replaces the known columns with those of the open GROUPBY, if there is one.
func (p *parser) endGroup() {
	if p.group == nil {
		return
	}
	p.known = map[string]bool{}
	for _, name := range p.group.by {
		p.known[name] = true
	}
	for _, r := range p.group.reducers {
		p.known[r.as] = true
	}
	p.group, p.grouped, p.unlimited = nil, true, nil
}

func (p *parser) reduce(args []string) error {
	name := strings.ToUpper(args[0])
	syntax, ok := reducerSyntax[name]
	switch {
	case p.group == nil:
		return errorf("REDUCE must follow GROUPBY")
	case name == "COLLECT":
		return errorf("The reducer COLLECT is not supported")
	case !ok:
		return errorf("No such reducer `%.100s`", args[0])
	case len(p.group.by)+len(p.group.reducers) >= MaxProperties:
		return errTooManyProperties
	}
	items, alias, err := countedList(name, args[1:])
	if err != nil {
		return err
	}
	if len(items) < syntax.minArgs || len(items) > syntax.maxArgs {
		return badArguments(name, "Wrong number of arguments")
	}
	r := &reducer{kind: syntax.kind, as: generatedAlias(name, items)}
	if alias != nil {
		r.as = *alias
	}
	if r.as == "" {
		return errorf("AS needs argument")
	}
	sameName := func(other *reducer) bool { return other.as == r.as }
	if slices.Contains(p.group.by, r.as) || slices.ContainsFunc(p.group.reducers, sameName) {
		return errorf("Property `%.100s` specified more than once", r.as)
	}
	p.group.reducers = append(p.group.reducers, r)
	if len(items) == 0 {
		return nil
	}
	if r.property, err = p.property(items[0]); err != nil {
		return err
	}
	return p.reducerOptions(r, name, items[1:])
}

func generatedAlias(reducer string, args []string) string {
	names := make([]string, len(args))
	for i, arg := range args {
		names[i] = strings.TrimPrefix(arg, "@")
	}
	return strings.ToLower("__generated_alias" + reducer + strings.Join(names, ","))
}

func (p *parser) reducerOptions(r *reducer, name string, args []string) (err error) {
	switch r.kind {
	case reduceQuantile:
		if r.quantile, err = strconv.ParseFloat(args[0], 64); err != nil || !(r.quantile >= 0 && r.quantile <= 1) {
			return errorf("Percentage must be between 0.0 and 1.0")
		}
		if len(args) > 1 {
			_, err = parseCount(name, args[1])
		}
	case reduceSample:
		if r.size, err = parseCount(name, args[0]); r.size > MaxSampleSize {
			return errorf("Sample size too large: the limit is %d", MaxSampleSize)
		}
	case reduceFirst:
		if r.size = 1; len(args) == 0 {
			return nil
		}
		ok := len(args) >= 2 && strings.EqualFold(args[0], "BY")
		if ok && len(args) == 3 {
			r.by.descending, ok = direction(args[2])
		}
		if !ok {
			return badArguments(name, "Expected BY property [ASC|DESC]")
		}
		r.by.name, err = p.property(args[1])
	}
	return err
}

func direction(arg string) (descending, ok bool) {
	descending = strings.EqualFold(arg, "DESC")
	return descending, descending || strings.EqualFold(arg, "ASC")
}

func (p *parser) sortBy(args []string) error {
	items, maximum, err := countedList("SORTBY", args)
	if err != nil {
		return err
	}
	s := &sortStep{}
	for _, item := range items {
		if descending, ok := direction(item); ok && len(s.keys) > 0 {
			s.keys[len(s.keys)-1].descending = descending
			continue
		}
		name, err := p.property(item)
		if err != nil {
			return err
		}
		s.keys = append(s.keys, sortKey{name: name})
	}
	if len(s.keys) == 0 || len(s.keys) > MaxSortKeys {
		return badArguments("SORTBY", fmt.Sprintf("Expected 1 to %d properties", MaxSortKeys))
	}
	if maximum != nil {
		if s.count, err = parseCount("MAX", *maximum); err != nil {
			return err
		}
	}
	// As in Redis, a LIMIT directly before SORTBY selects from the sorted rows.
	if w := p.lastWindow(false); w != nil {
		if s.count == 0 {
			s.window = *w
		} else {
			s.offset = w.offset
		}
		p.steps = slices.DeleteFunc(p.steps, func(old step) bool { return windowOf(old) == w })
	} else if s.count == 0 {
		s.count = defaultLimit
		p.unlimited = append(p.unlimited, s)
	}
	p.steps = append(p.steps, s)
	return nil
}

func windowOf(s step) *window {
	switch s := s.(type) {
	case *limitStep:
		return &s.window
	case *sortStep:
		return &s.window
	}
	return nil
}

// lastWindow returns the window of the last step other than APPLY, if that step is a LIMIT or, when
// sorted is true, a SORTBY.
func (p *parser) lastWindow(sorted bool) *window {
	for _, s := range slices.Backward(p.steps) {
		if c, ok := s.(*compute); ok && c.as != "" {
			continue
		}
		if s, ok := s.(*sortStep); ok && len(s.keys) > 0 && !sorted {
			return nil
		}
		return windowOf(s)
	}
	return nil
}

func (p *parser) limit(args []string) error {
	if len(args) < 2 {
		return errorf("LIMIT requires two arguments")
	}
	offset, err1 := parseCount("LIMIT", args[0])
	count, err2 := parseCount("LIMIT", args[1])
	if err1 != nil || err2 != nil {
		return errorf("LIMIT needs two numeric arguments")
	}
	p.addLimit(window{offset, count})
	return nil
}

func (p *parser) addLimit(w window) {
	for _, s := range p.unlimited {
		s.count = math.MaxInt / 4
	}
	p.unlimited = nil
	switch last := p.lastWindow(true); {
	case last != nil:
		*last = w
	case w.count == 0:
		p.steps = append(p.steps, &sortStep{})
	default:
		p.steps = append(p.steps, &limitStep{w})
	}
}
