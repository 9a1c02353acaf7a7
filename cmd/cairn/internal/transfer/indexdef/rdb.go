package indexdef

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/types"
)

// The module types under which Redis's search module stores data that belongs to no key.
const (
	IndexModule      = "ft_index0"
	DictionaryModule = "scdtype00"
)

// The format is not documented. This layout is derived from files in the encodings 17 to 24, which
// releases 2.0 to 8.0 write. Each item is a module field, [x] is a count and that many x, and
// optional(x) is 0, or 1 and x. Strings end with NUL, except for separators and stop words.
//
//	indexes  [name flags [field] rule [stop word]? [term [group]]? timeout [alias]]
//	field    name optional(identifier; since 18) type options sortIndex, and then by type:
//	  TEXT      number weight
//	  TAG       flags separator
//	  GEOSHAPE  coordinateSystem
//	  VECTOR    bytes algorithm (algorithm threshold)? type dim metric multi(since 21) capacity,
//	            and then blockSize for FLAT, or M efConstruction efRuntime for HNSW
//	rule     keyType [prefix] optional(filter) optional(languageField) optional(scoreField)
//	         optional(payloadField) score language indexAll(since 24)
//
// A later encoding is read as 24. Every field has a tag, so another layout fails a type check.
const (
	firstEncoding      = 17
	identifierEncoding = 18
	multiEncoding      = 21
	indexAllEncoding   = 24
)

// The flags of an index.
const (
	hasOffsets     = 0x1
	hasFieldFlags  = 0x2
	hasStopWords   = 0x8
	hasFrequencies = 0x10
	hasByteOffsets = 0x40
	wideSchema     = 0x80
	hasSynonyms    = 0x100
	temporary      = 0x200
	skipsScan      = 0x1000
)

// The types of a field.
const (
	textField = 1 << iota
	numericField
	geoField
	tagField
	vectorField
	shapeField
)

// coordinateSystems is indexed by the code of a GEOSHAPE field.
var coordinateSystems = []string{"FLAT", "SPHERICAL"}

// The vector algorithms. In the file, tiered is followed by the code of another algorithm.
const (
	flat = iota
	hnsw
	tiered
)

const (
	phonetic      = 0x8 // an option of a field
	caseSensitive = 0x1 // a flag of a TAG field
)

// fieldOptions are in the order that Redis requires.
var fieldOptions = []struct {
	bit  uint64
	name string
}{
	{0x2, "NOSTEM"}, {0x40, "WITHSUFFIXTRIE"}, {0x100, "INDEXEMPTY"}, {0x200, "INDEXMISSING"},
	{0x1, "SORTABLE"}, {0x20, "UNF"}, {0x4, "NOINDEX"},
}

// These lists are indexed by the stored codes.
var (
	languages = strings.Fields(`english arabic basque catalan chinese danish dutch finnish french german
		greek hindi hungarian italian indonesian irish lithuanian nepali norwegian portuguese romanian
		russian spanish swedish tamil turkish`)
	metrics      = []string{"L2", "IP", "COSINE"}
	vectorTypes  = []string{"FLOAT32", "FLOAT64", "BFLOAT16", "FLOAT16", "INT8", "UINT8"}
	vectorWidths = []uint64{4, 8, 2, 2, 1, 1}
)

// FromRDB reads the record of IndexModule. If it cannot read even the names of all indexes, it
// returns an error along with the indexes that it has found.
func FromRDB(fields types.RDBReader) (all []Definition, err error) {
	explain := func(err error) error { return fmt.Errorf("%w (%s, encoding %d)", err, IndexModule, fields.Version()) }
	r := &reader{in: fields}
	count := r.uint()
	if r.err != nil {
		return nil, explain(r.err)
	}
	for ; count > 0; count-- {
		d := Definition{Name: r.text()}
		if r.err != nil {
			return all, explain(errLayout)
		}
		r.index(&d)
		if count == 1 { // further fields would mean that the layout was misread
			r.expect(types.RDBEnd)
		}
		if err := cmp.Or(d.Err, r.err, fields.Err()); err != nil {
			d = Definition{Name: d.Name, Err: explain(err)}
		}
		all = append(all, d)
	}
	return all, nil
}

// Dictionaries reads the record of DictionaryModule, and returns the FT.DICTADD commands that fill
// the dictionaries. Its layout is [name [term score]].
func Dictionaries(fields types.RDBReader) (commands [][]string, err error) {
	if fields.Peek() == types.RDBEnd { // the record before the keys
		return nil, nil
	}
	r := &reader{in: fields}
	r.each(func() {
		name := r.text()
		var terms []string
		r.each(func() {
			terms = append(terms, r.text())
			r.float()
		})
		if r.err == nil {
			for part := range slices.Chunk(terms, termsPerCommand) {
				commands = append(commands, append([]string{"FT.DICTADD", name}, part...))
			}
		}
	})
	return commands, r.err
}

var errLayout = errors.New("unknown format")

// reader reads a field only if it has the expected type, so that it can continue after an error.
type reader struct {
	in  types.RDBReader
	err error
}

func (r *reader) failf(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

func (r *reader) expect(kind types.RDBField) bool {
	if r.err == nil && r.in.Peek() != kind {
		r.err = errLayout
	}
	return r.err == nil
}

func (r *reader) uint() uint64 {
	if !r.expect(types.RDBInteger) {
		return 0
	}
	return r.in.Uint()
}

func (r *reader) decimal() string { return strconv.FormatUint(r.uint(), 10) }

func (r *reader) float() string {
	if !r.expect(types.RDBFloat64) {
		return ""
	}
	f := r.in.Float64()
	if float64(float32(f)) == f { // Redis keeps some numbers in single precision
		return strconv.FormatFloat(f, 'g', -1, 32)
	}
	return strconv.FormatFloat(f, 'g', -1, 64)
}

func (r *reader) text() string {
	if !r.expect(types.RDBString) {
		return ""
	}
	return strings.TrimSuffix(string(r.in.Bytes()), "\x00")
}

func (r *reader) optional() string {
	present := r.uint()
	if present > 1 {
		r.failf("%w", errLayout)
	}
	if present != 1 {
		return ""
	}
	return r.text()
}

// each reads a count, and calls fn that many times or until an error. fn must read a field.
func (r *reader) each(fn func()) {
	for n := r.uint(); n > 0 && r.err == nil; n-- {
		fn()
	}
}

func (r *reader) texts() (all []string) {
	r.each(func() { all = append(all, r.text()) })
	return all
}

// skip reads past a field of any type, and reports whether there was one.
func (r *reader) skip() bool {
	switch r.in.Peek() {
	case types.RDBInteger:
		r.in.Uint()
	case types.RDBFloat32:
		r.in.Float32()
	case types.RDBFloat64:
		r.in.Float64()
	case types.RDBString:
		r.in.Bytes()
	default:
		return false
	}
	return true
}

func isKeyType(word string) bool { return word == "HASH" || word == "JSON" }

// skipToRule clears the error, and reads through the key type that starts the next rule.
func (r *reader) skipToRule() string {
	for r.err = nil; ; {
		if r.in.Peek() == types.RDBString {
			if word := r.text(); isKeyType(word) {
				return word
			}
		} else if !r.skip() {
			return ""
		}
	}
}

// index reads what follows the name of an index. If it sets d.Err but not r.err, the next index can
// still be read.
func (r *reader) index(d *Definition) {
	if r.in.Version() < firstEncoding {
		r.err = errLayout
	}
	flags := r.uint()
	var fields []string
	r.each(func() { fields = append(fields, r.field()...) })
	keyType := r.text()
	if r.err == nil && !isKeyType(keyType) {
		r.err = errLayout
	}
	if d.Err = r.err; d.Err != nil {
		keyType = r.skipToRule()
	}
	d.add("ON", keyType)
	r.rule(d)
	if flags&hasStopWords != 0 {
		words := r.texts()
		slices.Sort(words) // the stored order varies
		d.addList("STOPWORDS", words)
	}
	if flags&hasSynonyms != 0 {
		r.each(func() {
			term := r.text()
			r.each(func() { d.addSynonym(r.text(), term) })
		})
	}
	if timeout := r.uint(); flags&temporary != 0 {
		d.addTemporary(timeout)
	}
	d.Aliases = r.texts()
	d.addFlags(flags)
	d.add("SCHEMA")
	d.add(fields...)
}

func (d *Definition) addFlags(flags uint64) {
	switch {
	case flags&hasOffsets == 0: // which implies NOHL
		d.add("NOOFFSETS")
	case flags&hasByteOffsets == 0:
		d.add("NOHL")
	}
	if flags&hasFieldFlags == 0 {
		d.add("NOFIELDS")
	}
	if flags&hasFrequencies == 0 {
		d.add("NOFREQS")
	}
	if flags&wideSchema != 0 {
		d.add("MAXTEXTFIELDS")
	}
	// The expiry of the copy must not delete the keys that the source has skipped.
	if flags&temporary != 0 && flags&skipsScan != 0 {
		d.add("SKIPINITIALSCAN")
	}
}

func (d *Definition) addTemporary(milliseconds uint64) {
	if milliseconds == 0 || milliseconds > schema.MaxTemporary*1000 {
		d.omit("TEMPORARY with %d ms", milliseconds)
		return
	}
	d.add("TEMPORARY", strconv.FormatUint((milliseconds+999)/1000, 10))
}

// rule reads what follows the key type.
func (r *reader) rule(d *Definition) {
	d.addList("PREFIX", r.texts())
	d.addOption("FILTER", r.optional())
	d.addOption("LANGUAGE_FIELD", r.optional())
	d.addOption("SCORE_FIELD", r.optional())
	d.addPayload(r.optional())
	d.add("SCORE", r.float())
	if code := r.uint(); code < uint64(len(languages)) {
		d.add("LANGUAGE", languages[code])
	} else {
		d.omit("the LANGUAGE with code %d", code)
	}
	if r.in.Version() >= indexAllEncoding {
		r.uint()
	}
}

// field returns the arguments of a field.
func (r *reader) field() []string {
	name := r.text()
	identifier := name
	if r.in.Version() >= identifierEncoding {
		if path := r.optional(); path != "" {
			identifier = path
		}
	}
	args := startField(identifier, name)
	kind, options := r.uint(), r.uint()
	r.uint() // the position among the sortable fields
	switch kind {
	case textField:
		r.uint()
		args = append(args, "TEXT", "WEIGHT", r.float())
	case numericField:
		args = append(args, "NUMERIC")
	case geoField:
		args = append(args, "GEO")
	case tagField:
		flags := r.uint()
		args = append(args, "TAG")
		if separator := r.text(); separator != "" { // NUL is the default for JSON
			args = append(args, "SEPARATOR", separator)
		}
		if flags&caseSensitive != 0 {
			args = append(args, "CASESENSITIVE")
		}
	case vectorField:
		args = append(args, r.vector(name)...)
	case shapeField:
		if system := r.uint(); system < uint64(len(coordinateSystems)) {
			args = append(args, "GEOSHAPE", coordinateSystems[system])
		} else {
			r.failf("the field %.100q has the unknown coordinate system %d", name, system)
		}
	default:
		r.failf("the field %.100q has the unknown type %d", name, kind)
	}
	if options&phonetic != 0 {
		args = append(args, "PHONETIC", "dm:en") // the matcher is not stored, and all are equal
	}
	for _, o := range fieldOptions {
		if options&o.bit != 0 {
			args = append(args, o.name)
		}
	}
	return args
}

func (r *reader) vector(name string) []string {
	size, algorithm := r.uint(), r.uint()
	if algorithm == tiered {
		algorithm = r.uint()
		r.uint()
	}
	if algorithm != flat && algorithm != hnsw {
		r.failf("the field %.100q has the unknown vector algorithm %d", name, algorithm)
	}
	kind, dim, metric := r.uint(), r.uint(), r.uint()
	if kind >= uint64(len(vectorTypes)) || metric >= uint64(len(metrics)) || size != dim*vectorWidths[kind] {
		r.failf("the field %.100q has an unknown vector type or metric", name)
		return nil
	}
	if r.in.Version() >= multiEncoding {
		r.uint()
	}
	r.uint() // INITIAL_CAP has no effect, and neither has BLOCK_SIZE
	attributes := []string{"TYPE", vectorTypes[kind], "DIM", strconv.FormatUint(dim, 10), "DISTANCE_METRIC", metrics[metric]}
	if algorithm == flat {
		r.uint()
		return vectorArgs("FLAT", attributes)
	}
	return vectorArgs("HNSW", append(attributes, "M", r.decimal(), "EF_CONSTRUCTION", r.decimal(), "EF_RUNTIME", r.decimal()))
}

func vectorArgs(algorithm string, attributes []string) []string {
	return append([]string{"VECTOR", algorithm, strconv.Itoa(len(attributes))}, attributes...)
}
