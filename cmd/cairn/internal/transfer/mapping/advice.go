package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// Limits of the sample on which advice is based.
const (
	AdviceRecords = 100_000
	AdviceBytes   = 32 << 20
	maxCandidates = 8
)

// Advice describes a file, and suggests options for it.
type Advice struct {
	Columns []Column `json:"columns"`
	Key     string   `json:"key"`
	As      string   `json:"as"`
	Index   string   `json:"index"`
	// Records is set if the file is one object around an array of records. The other fields then
	// describe those records.
	Records string `json:"records,omitempty"`
	// Digest is a short, stable hash of the sampled values. It distinguishes files of the same name.
	Digest string `json:"-"`
}

// Column describes a column of a table, or a path in documents.
type Column struct {
	Name    string `json:"name"`
	Type    string `json:"type"`
	Example string `json:"example"`
}

// candidate is a column whose values may identify the records.
type candidate struct {
	*column
	seen     map[uint64]struct{}
	unusable int // records in which it is empty
	repeats  bool
}

// advisor collects the evidence for Advice.
type advisor struct {
	profile        profile
	first          dataset.Record
	candidates     []*candidate
	seed           maphash.Seed
	digest         uint64
	records, bytes int
}

var errEnough = errors.New("the sample is complete")

// AdviseFrom samples the records that read yields, which may come from several files. If it fails
// after some records, it returns both the advice for those and the error.
func AdviseFrom(name string, o dataset.Options, read func(fn func(*dataset.Record) error) error) (*Advice, error) {
	a := new(advisor)
	err := read(a.add)
	switch {
	case a.records == 0:
		return nil, cmp.Or(err, ErrNoRecords)
	case errors.Is(err, errEnough):
		err = nil
	case a.records == 1 && err == nil && o.Records == "":
		if inner, path := a.unwrap(); inner != nil {
			advice := inner.advice(name)
			advice.Records = path
			return advice, nil
		}
	}
	return a.advice(name), err
}

func (a *advisor) add(r *dataset.Record) error {
	if r.NotData != "" {
		return nil
	}
	if err := a.profile.add(r); err != nil {
		return err
	}
	if a.records++; a.records == 1 {
		a.first, a.seed = dataset.Record{Fields: slices.Clone(r.Fields), Table: r.Table}, maphash.MakeSeed()
		a.chooseCandidates()
	}
	for _, c := range a.candidates {
		if f, _ := r.Lookup(c.label); f.IsEmpty() {
			c.unusable++
		} else if !c.repeats {
			hash := maphash.String(a.seed, f.KeyText())
			_, c.repeats = c.seen[hash]
			c.seen[hash] = struct{}{}
		}
	}
	for _, f := range r.Fields {
		a.bytes += len(f.Text)
		a.digest = xxh3.HashStringSeed(f.Text, a.digest)
	}
	if a.records == AdviceRecords || a.bytes > AdviceBytes {
		return errEnough
	}
	return nil
}

// chooseCandidates selects the columns whose name or position suggests an ID, with the best first.
func (a *advisor) chooseCandidates() {
	var ranks [4][]*candidate
	for i, c := range a.profile.visible() {
		rank, top := 0, c.parent == &a.profile.root
		switch name := c.words(); {
		case strings.ContainsAny(c.label, "{}"), c.label == recordNumber, c.label == "", c.label != strings.TrimSpace(c.label):
			continue
		case top && name == "id":
		case top && idName.MatchString(name):
			rank = 1
		case idName.MatchString(name):
			rank = 2
		case i == 0 && !strings.ContainsAny(c.first, " .…"):
			rank = 3
		default:
			continue
		}
		ranks[rank] = append(ranks[rank], &candidate{column: c, seen: map[uint64]struct{}{}})
	}
	all := slices.Concat(ranks[:]...)
	a.candidates = all[:min(len(all), maxCandidates)]
}

// unwrap examines the longest array of objects in the only record, unless that record has an ID.
func (a *advisor) unwrap() (inner *advisor, path string) {
	if _, hasID := a.first.Lookup("id"); hasID || a.first.Table {
		return nil, ""
	}
	path = a.profile.longestArray()
	array, _ := a.first.Lookup(path)
	inner = new(advisor)
	if err := dataset.Read("", strings.NewReader(array.Text), dataset.Options{}, inner.add); path == "" || err != nil && !errors.Is(err, errEnough) {
		return nil, ""
	}
	return inner, path
}

func (a *advisor) advice(file string) *Advice {
	field := recordNumber
	for _, c := range a.candidates {
		if !c.repeats && c.unusable == 0 && !c.kinds.has(dataset.Array) && !c.kinds.has(dataset.Object) {
			field = c.label
			break
		}
	}
	plural := subjectOf(file)
	advice := &Advice{Key: singular(plural) + ":#{" + field + "}", As: defaultAs(&a.first), Index: plural}
	advice.Digest = fmt.Sprintf("%06x", a.digest>>40)
	for _, c := range a.profile.visible() {
		advice.Columns = append(advice.Columns, Column{c.label, string(c.infer(advice.As)), strings.ToValidUTF8(c.first, "")})
	}
	return advice
}

var (
	extensions = regexp.MustCompile(`(\.(?i:csv|tsv|txt|jsonl?|ndjson|parquet|xlsx|snappy))*(\.[A-Za-z]\w*)?$`)
	nameBreak  = regexp.MustCompile(`[^\pL\pN\pM_-]+`)
)

// subjectOf returns a name for the records of a file, such as "sales-2024" for Sales 2024.csv. It
// keeps all words and numbers, because they distinguish the files of a series.
func subjectOf(file string) string {
	name := filepath.Base(file)
	if filepath.Ext(name) == "" && (strings.Contains(name, " ") || strings.HasPrefix(file, "/dev/")) {
		name = "" // a description such as "standard input", or a pipe
	}
	name = nameBreak.ReplaceAllString(extensions.ReplaceAllString(name, ""), "-")
	return cmp.Or(strings.ToLower(strings.Trim(name, "-")), "records")
}

var regularPlural = regexp.MustCompile(`..([^aeiusw]|[^ishx]e)s$`)

// singular removes the ending of a regular English plural.
func singular(noun string) string {
	if regularPlural.MatchString(noun) {
		return noun[:len(noun)-1]
	}
	return noun
}
