// Package mapping converts the records of a data file to keys.
//
// The type of a column depends on all of its values, so a Mapper sees the records twice: Examine
// collects the evidence, Prepare chooses the types and derives a search index, and Map returns the
// write for each record.
package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/search/text"
)

// The types of keys.
const (
	AsHash   = "hash"
	AsJSON   = "json"
	AsString = "string" // the text of the JSON document
)

// SampleRecords is the number of records that Examine must see unless NeedsAll.
const SampleRecords = 1000

// Options describe a mapping. Errors refer to them by the flags of cairn load.
type Options struct {
	Key   string   // a template such as product:#{id}
	As    string   // by default AsHash for tables and AsJSON for documents
	Types []string // items such as price=number
	Index string   // the name of the search index to derive, if any
	// Language is the LANGUAGE of that index. By default, it depends on the script of the text.
	Language string
}

// Mapper converts records to keys.
type Mapper struct {
	template template
	as       string
	index    string
	profile  profile
	language string
	indexes  []*searchIndex // in the order of their precedence
	kept     *searchIndex   // the existing index that has the name of Options.Index
	bound    bindingTree
	inFile   bool // the current file has had records
	table    bool // the last record was a row
	sampled  bool // the evidence may lack some records

	examined, mapped int64
	skipped          int64  // the malformed records before the one that is examined
	key              []byte // see ExaminedKey
	create           []string
	notes            []string
	buf              []byte
}

// New validates the options.
func New(o Options) (m *Mapper, err error) {
	m = &Mapper{as: strings.ToLower(o.As), index: o.Index, language: strings.ToLower(o.Language)}
	m.profile.forIndex = o.Index != ""
	switch {
	case !slices.Contains([]string{"", AsHash, AsJSON, AsString}, m.as):
		return nil, fmt.Errorf("--as %s: expected hash, json or string", textfile.Quote(o.As))
	case m.as == AsString && o.Index != "":
		return nil, errors.New("--index requires --as hash or --as json, because strings cannot be indexed")
	case o.Language != "" && text.FindLanguage(o.Language) == nil:
		return nil, fmt.Errorf("--language %s: expected a name such as english, german, chinese or japanese", textfile.Quote(o.Language))
	case o.Language != "" && o.Index == "":
		return nil, errors.New("--language requires --index")
	}
	if m.template, err = parseTemplate(o.Key); err != nil {
		return nil, fmt.Errorf("--key %s: %w", textfile.Quote(o.Key), err)
	}
	for _, item := range o.Types {
		err = cmp.Or(err, m.profile.addOverride(item))
	}
	return m, err
}

// KeyFields returns the fields that the key's template refers to.
func (m *Mapper) KeyFields() []string { return m.template.fields() }

// Numbered reports whether the keys contain the number of their record.
func (m *Mapper) Numbered() bool { return len(m.template.fields()) < len(m.template.parts) }

// ExaminedKey returns the key of the last record that Examine has seen, or nil if it has none. The
// key is valid until the next call of Examine.
func (m *Mapper) ExaminedKey() []byte { return m.key }

// As returns the type of the keys. It is known after the first call of Examine.
func (m *Mapper) As() string { return m.as }

// NeedsAll reports whether Examine must see more than SampleRecords records.
func (m *Mapper) NeedsAll() bool {
	return m.needsTypes() || !m.profile.hasCells && m.template.unknownField() != ""
}

func (m *Mapper) needsTypes() bool {
	return m.index != "" || len(m.profile.overrides) > 0 || m.profile.hasCells && m.as != AsHash
}

// Examine checks a record, and adds it to the evidence.
func (m *Mapper) Examine(r *dataset.Record) error {
	if m.as == "" {
		m.as = defaultAs(r)
	}
	if m.key = nil; r.NotData != "" {
		return nil
	}
	m.examined++
	m.inFile, m.table = true, r.Table
	m.profile.hasCells = m.profile.hasCells || slices.ContainsFunc(r.Fields, func(f dataset.Field) bool { return f.Kind == dataset.Cell })
	m.sampled = m.sampled || !m.needsTypes()
	key, complete, err := m.template.expand(m.buf[:0], r, m.examined+m.skipped)
	if m.buf = key; complete {
		m.key = key
	}
	switch {
	case err != nil:
		return err
	case m.examined > SampleRecords && !m.needsTypes() && (m.as != AsJSON || !slices.ContainsFunc(r.Fields, mayBeRounded)):
		return nil
	// A record that is left out is no evidence, except that a first document may enclose the records.
	case !complete && (r.Table || m.examined > 1):
		m.profile.addNames(r)
		return nil
	}
	return m.profile.add(r)
}

func defaultAs(r *dataset.Record) string {
	if r.Table {
		return AsHash
	}
	return AsJSON
}

// Descriptions of the records that Map cannot store.
const (
	withEmptyKey  = "records with an empty key"
	withoutValues = "records without values"
)

// LeavesOut returns the description that Map will return for the record that Examine has just seen,
// or "" if Map stores it.
func (m *Mapper) LeavesOut(r *dataset.Record) string {
	isStored := func(f dataset.Field) bool {
		if c := m.profile.root.members[f.Name]; c != nil && c.explicit {
			var err error
			if f, err = c.apply(f); err != nil { // its notation is not known yet
				return true
			}
		}
		return f.Kind != dataset.Null
	}
	switch {
	case r.NotData != "":
		return r.NotData
	case m.key == nil:
		return withEmptyKey
	case m.as == AsHash && len(m.profile.points) == 0 && !slices.ContainsFunc(r.Fields, isStored):
		return withoutValues
	}
	return ""
}

// ErrNoRecords means that a file has at most a header.
var ErrNoRecords = errors.New("the file has no records")

// EndFile is called after Examine has seen a file. It fails if that file lacks a field of the key.
func (m *Mapper) EndFile() error {
	if name := m.template.unknownField(); m.inFile && name != "" {
		err := m.profile.unknown("--key", name)
		if path := m.enclosedRecords(); path != "" {
			err = fmt.Errorf("%w (to load the elements of the array, pass --records %s)", err, shell.Quote(path))
		}
		return err
	}
	m.inFile = false
	m.template.forget()
	return nil
}

// enclosedRecords returns the path of an array of records if the input is one document around it.
func (m *Mapper) enclosedRecords() string {
	if m.examined != 1 || m.table {
		return ""
	}
	return m.profile.longestArray()
}

// Prepare ends the examination. It fails if the options do not fit the records.
func (m *Mapper) Prepare() error {
	if m.examined == 0 {
		return ErrNoRecords
	}
	if path := m.enclosedRecords(); path != "" {
		m.note("the file is one record; to load the elements of its array, pass --records %s", shell.Quote(path))
	}
	if err := m.profile.resolve(m.as, m.index != ""); err != nil {
		return err
	}
	if err := m.prepareIndexes(); err != nil {
		return err
	}
	for _, c := range m.profile.columns {
		if c.kinds.is(dataset.Cell) && c.typ == typeNumber && c.nan.text == "" && m.as != AsHash && len(c.bindings) == 0 {
			c.convert()
		}
		if remark := c.remark(m.create != nil); remark != "" && (m.as != AsHash || m.needsTypes() || c.isAdopted()) {
			m.note("%s", remark)
		}
	}
	return nil
}

func (m *Mapper) note(format string, args ...any) {
	m.notes = append(m.notes, "note: "+fmt.Sprintf(format, args...))
}

// Notes returns remarks on the choices of Prepare and Map.
func (m *Mapper) Notes() []string { return m.notes }

// Index returns the FT.CREATE command that Prepare has derived, or nil.
func (m *Mapper) Index() []string { return m.create }

// SkipExamined is SkipNumber for the first pass.
func (m *Mapper) SkipExamined() { m.skipped++ }

// SkipNumber reserves the number of a malformed record, so that its correction shifts no keys.
func (m *Mapper) SkipNumber() { m.mapped++ }

// Map returns the HSET, JSON.SET or SET command that stores a record in a new key. If the record
// cannot be stored, it instead returns a description of such records, in the plural.
func (m *Mapper) Map(r *dataset.Record) (write []string, skipped string, err error) {
	if r.NotData != "" {
		return nil, r.NotData, nil
	}
	m.mapped++
	var complete bool
	if m.buf, complete, err = m.template.expand(m.buf[:0], r, m.mapped); !complete {
		return nil, withEmptyKey, err
	}
	fields, err := m.profile.fieldsOf(r)
	if err != nil {
		return nil, "", err
	}
	for _, x := range m.indexes {
		x.covers = x.Covers(m.buf)
	}
	key := string(m.buf)
	if m.as == AsHash {
		if write, err = m.hash(key, fields); len(write) == 2 {
			return nil, withoutValues, nil
		}
		return write, "", err
	}
	document, err := m.document(fields)
	if m.as == AsString {
		return []string{"SET", key, document}, "", err
	}
	return []string{"JSON.SET", key, "$", document}, "", err
}
