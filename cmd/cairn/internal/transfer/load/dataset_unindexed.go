package load

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/server/wire"
)

// A node accepts a write even if an index rejects its value, and keeps only a count of such
// failures. The loader therefore runs the node's analysis itself, which also works in a dry run
// and identifies the records.

// IndexFailure describes the stored records that a search index rejects.
type IndexFailure struct {
	Index    string   `json:"index"`
	Field    string   `json:"field,omitempty"` // empty if only the target has detected the failure
	Records  int64    `json:"records"`
	Examples []string `json:"examples"`
}

// String lists the examples, which follow the report of the accepted loss.
func (f IndexFailure) String() string {
	return f.summary() + ":\n  " + strings.Join(f.Examples, "\n  ")
}

func (f IndexFailure) summary() string {
	text := fmt.Sprintf("the index %s rejects %s", quoted(f.Index), human.Count(f.Records, "record", "records"))
	if f.Field != "" {
		text += " because of the field " + quoted(f.Field)
	}
	return text
}

// check fails unless the policy accepts keys that searches cannot find.
func (f IndexFailure) check(policy *loss.Policy) error {
	consequence := "searches cannot find such keys (correct the values, or convert them with --type)"
	if f.Field == "" {
		consequence = "they are stored, and searches fail until they are shrunk or deleted"
	}
	return policy.Check(loss.Partial, "%s, starting with %s; %s", f.summary(), f.Examples[0], consequence)
}

// largeRecord is the size in bytes from which a record may exceed a node's memory for indexing one
// document. That limit depends on the node, so its count of failures is consulted instead.
const largeRecord = 32 << 10

// indexCheck finds the records that one index rejects.
type indexCheck struct {
	name     string
	schema   *schema.Schema
	fields   []*fieldCheck
	before   int64 // the target's count of failures at the start
	sawLarge bool
}

// fieldCheck validates the values of one field.
type fieldCheck struct {
	input   schema.Input
	typ     schema.FieldType
	alone   *schema.Schema // has only this field
	member  string         // the name, if the path selects one member of the document's root
	hint    int            // the field's position in the previous HSET, or among the previous members
	failure IndexFailure
}

func newIndexCheck(name string, s *schema.Schema) *indexCheck {
	c := &indexCheck{name: name, schema: s}
	for i, f := range s.Fields {
		args := []string{"ON", s.On.String(), "SCHEMA", f.Identifier, "AS", f.Name, f.Type.String()}
		switch {
		case f.Type == schema.Vector:
			args = append(args, schema.Flat, "6", "TYPE", f.Vector.Type.String(), "DIM", strconv.Itoa(f.Vector.Dim), "DISTANCE_METRIC", f.Vector.Metric.String())
		case f.Type == schema.GeoShape:
			args = append(args, f.System.String())
		case s.On == schema.OnHash && (f.Type == schema.Text || f.Type == schema.Tag):
			continue // any value fits
		default:
			args = append(args, "NOINDEX") // skips the analysis of words
		}
		if alone, err := schema.Parse(args); err == nil {
			c.fields = append(c.fields, &fieldCheck{
				input: s.Inputs()[i], typ: f.Type, alone: alone, member: rootMember(f.Identifier),
				failure: IndexFailure{Index: name, Field: f.Name},
			})
		}
	}
	return c
}

var rootMemberPath = regexp.MustCompile(`^\$(?:\.([A-Za-z_]\w*)|\["([^"\\]+)"\])$`)

func rootMember(path string) string {
	if m := rootMemberPath.FindStringSubmatch(path); m != nil {
		return m[1] + m[2]
	}
	return ""
}

// check counts a record under the first field that rejects it.
func (c *indexCheck) check(r *storedRecord, position func() string) {
	if !r.isOn(c.schema.On) || !slices.ContainsFunc(c.schema.Prefixes, func(p string) bool { return strings.HasPrefix(r.write[1], p) }) {
		return
	}
	c.sawLarge = c.sawLarge || (&sentCommand{args: r.write}).bytes() >= largeRecord
	for _, f := range c.fields {
		err := f.check(r)
		if err == nil {
			continue
		}
		if !c.passesFilter(r) {
			return
		}
		if f.failure.Records++; f.failure.Records <= maxSamples {
			f.failure.Examples = append(f.failure.Examples, printable(fmt.Sprintf("%s, key %s: %v", position(), quoted(r.write[1]), err)))
		}
		return
	}
}

func (c *indexCheck) passesFilter(r *storedRecord) bool {
	if c.schema.Filter == "" {
		return true
	}
	var raw schema.Raw
	for _, input := range c.schema.Inputs() {
		raw = append(raw, r.values(input))
	}
	return c.schema.Accepts([]byte(r.write[1]), raw)
}

func (f *fieldCheck) check(r *storedRecord) error {
	if f.isPlain(r) {
		return nil
	}
	doc, err := f.alone.Analyze(nil, schema.Raw{r.values(f.input)})
	if err != nil {
		return err
	}
	return doc.Failure
}

// isPlain recognizes the usual valid values, at a fraction of the cost of their analysis.
func (f *fieldCheck) isPlain(r *storedRecord) (plain bool) {
	if r.isOn(schema.OnHash) {
		if f.hint == 0 || f.hint >= len(r.write) || r.write[f.hint] != f.input.Identifier {
			f.hint = r.find(f.input.Identifier)
		}
		if f.hint != 0 && f.typ == schema.Numeric {
			_, plain = schema.ParseNumber(r.write[f.hint+1])
		}
		return plain || f.hint == 0
	}
	if r.parse(); f.member != "" { // a path would search the members once for each field
		if f.hint < 0 || f.hint >= len(r.members) || string(r.members[f.hint].name) != f.member {
			f.hint = slices.IndexFunc(r.members, func(m storedMember) bool { return string(m.name) == f.member })
		}
		return f.hint < 0 || f.alwaysFits(r.members[f.hint].kind)
	}
	plain = true
	r.each(f.input.Path, func(_ json.Location, v json.Value) bool {
		plain = f.alwaysFits(v.Kind())
		return plain
	})
	return plain
}

func (f *fieldCheck) alwaysFits(kind json.Kind) bool {
	return kind == json.Null || kind.IsNumber() && f.typ == schema.Numeric || kind == json.Bool && f.typ == schema.Tag ||
		kind == json.String && (f.typ == schema.Text || f.typ == schema.Tag)
}

type storedMember struct {
	name []byte
	kind json.Kind
}

// storedRecord reads the values of a write as an index would read them from its key.
type storedRecord struct {
	write     []string
	doc       json.Value // see parse
	members   []storedMember
	text, buf []byte
	eval      jsonpath.Evaluator
}

func (r *storedRecord) reset(write []string) { r.write, r.doc = write, json.Value{} }

func (r *storedRecord) isOn(on schema.Source) bool {
	return on == schema.OnHash && r.write[0] == "HSET" || on == schema.OnJSON && r.write[0] == "JSON.SET"
}

// find returns the position of a field's name in an HSET, or 0.
func (r *storedRecord) find(name string) int {
	i := len(r.write) - 2
	for i > 0 && r.write[i] != name {
		i -= 2
	}
	return i
}

// parse sets doc and members once. An invalid document has no values; its write reports the error.
func (r *storedRecord) parse() {
	if r.doc.Exists() {
		return
	}
	r.text, r.members = append(r.text[:0], r.write[3]...), r.members[:0]
	if r.doc, r.buf, _ = json.ParseInto(r.buf[:0], r.text, json.Exact); r.doc.Exists() {
		for c := r.doc.Cursor(0); c.Next(); {
			r.members = append(r.members, storedMember{c.Name, c.Value.Kind()})
		}
	}
}

// each visits the matches of a path in the parsed document.
func (r *storedRecord) each(path jsonpath.Path, visit func(json.Location, json.Value) bool) {
	const maxSteps = 4 << 20
	if r.eval.Budget = maxSteps; r.doc.Exists() {
		_ = r.eval.Each(path, r.doc, visit)
	}
}

func (r *storedRecord) values(input schema.Input) (values [][]byte) {
	if r.isOn(schema.OnJSON) {
		r.each(input.Path, func(_ json.Location, v json.Value) bool {
			values = append(values, v.Encode(nil))
			return true
		})
	} else if i := r.find(input.Identifier); i > 0 {
		values = [][]byte{[]byte(r.write[i+1])}
	}
	return values
}

func failureCount(info wire.Value) int64 { return info.Field("hash_indexing_failures").Int() }

// rejectUnindexable fails before anything is written if an existing index would reject a record.
// The types are known only after Examine, so this takes another pass over the input.
func (d *Dataset) rejectUnindexable() error {
	if d.options.Partial || d.Preview || !slices.ContainsFunc(d.indexes, func(c *indexCheck) bool { return len(c.fields) > 0 }) {
		return nil
	}
	defer d.mapper.Rewind()
	for i, f := range d.files {
		if err := d.checkFile(i, f); err != nil {
			return err
		}
	}
	for _, c := range d.indexes {
		for _, f := range c.fields {
			if f.failure.Records > 0 {
				return f.failure.check(d.options.Format.Loss)
			}
		}
		c.fields = nil // they accept all records
	}
	return nil
}

// checkFile passes the records of a file to the index checks. It saves a pipe again.
func (d *Dataset) checkFile(index int, f *datasetFile) error {
	copied := &countingWriter{to: f.saved}
	pipe := io.TeeReader(f.pipe, copied)
	unreadable := func(*dataset.Record, error) error {
		d.mapper.SkipNumber()
		return nil
	}
	err := d.read(f, pipe, unreadable, func(r *dataset.Record) error {
		if write, _, err := d.mapper.Map(r); err == nil && write != nil { // Records reports the others
			d.stored.reset(write)
			for _, c := range d.indexes {
				c.check(&d.stored, func() string { return d.describe(d.positionOf(index, r)) })
			}
		}
		return nil
	})
	if err == nil && f.pipe != nil {
		_, err = io.Copy(io.Discard, pipe)
		f.pipe = io.LimitReader(f.saved, copied.n)
	}
	return cmp.Or(copied.err, err)
}

// collectIndexFailures sets d.IndexFailures after the last record, and fails unless the user has
// accepted them.
func (d *Dataset) collectIndexFailures() error {
	for _, c := range d.indexes {
		known := c.before
		for _, f := range c.fields {
			if known += f.failure.Records; f.failure.Records > 0 {
				d.IndexFailures = append(d.IndexFailures, f.failure)
			}
		}
		if !c.sawLarge || d.counter.dryRun {
			continue
		}
		info, err := d.counter.l.callFirst("FT.INFO", c.name)
		if err != nil {
			return err
		}
		if info.IsError() {
			const cause = "failed to check that the index %s accepts the large records: %s"
			if err := d.options.Format.Loss.Check(loss.Partial, cause, quoted(c.name), printable(info.Text)); err != nil {
				return err
			}
		} else if n, last := failureCount(info)-known, info.Field("Index Errors"); n > 0 {
			example := fmt.Sprintf("the last error in FT.INFO, key %s: %s", quoted(last.Field("last indexing error key").Text), cmp.Or(last.Field("last indexing error").Text, "unknown"))
			d.IndexFailures = append(d.IndexFailures, IndexFailure{Index: c.name, Records: n, Examples: []string{printable(example)}})
		}
	}
	for _, f := range d.IndexFailures {
		if err := f.check(d.options.Format.Loss); err != nil {
			return err
		}
	}
	return nil
}
