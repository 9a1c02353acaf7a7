package record

import (
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// The value of an array, a time series or a filter is an array of pairs that start with an integer.

// Series has the settings of a time series.
type Series struct {
	Retention, ChunkSize int64
	Encoding             string
	DuplicatePolicy      string // empty for the node's default
	IgnoreTime           int64
	IgnoreValue          float64
	Labels               []string // alternating names and values
	Links                series.Links
}

// Series sets the settings of a time series. It must precede the samples.
func (b *Builder) Series(s *Series) { b.r.Series = s }

// NextIndex sets the index of an array's next ARINSERT, in the current part.
func (b *Builder) NextIndex(index uint64) {
	if index != 0 {
		b.r.NextIndex = strconv.FormatUint(index, 10)
	}
}

// Indexed receives an element of an array, or a chunk of a filter with its iterator.
func (b *Builder) Indexed(index uint64, value []byte) error {
	return b.Element(strconv.AppendUint(nil, index, 10), value, 0, 0)
}

// Sample receives a sample of a time series.
func (b *Builder) Sample(at int64, value float64) error {
	return b.Element(strconv.AppendInt(nil, at, 10), nil, value, 0)
}

// appendIndex appends a decimal number. It quotes one that may be above 2^53, which jq would round.
func appendIndex(dst []byte, index string) []byte {
	const maxDigits = 15
	if len(index) > maxDigits {
		return appendString(dst, index)
	}
	return append(dst, index...)
}

func appendIndexed(dst []byte, e Element) []byte {
	return append(appendBytes(append(appendIndex(append(dst, '['), e.Name), ','), e.Value), ']')
}

func appendSample(dst []byte, e Element) []byte {
	return append(appendScore(append(appendIndex(append(dst, '['), e.Name), ','), e.Score), ']')
}

func (s *Series) appendJSON(dst []byte) []byte {
	dst = fmt.Appendf(dst, `{"retention":%d,"chunk_size":%d,"chunk_encoding":`, s.Retention, s.ChunkSize)
	dst = appendString(dst, s.Encoding)
	if s.DuplicatePolicy != "" {
		dst = appendString(append(dst, `,"duplicate_policy":`...), s.DuplicatePolicy)
	}
	if s.IgnoreTime != 0 || s.IgnoreValue != 0 {
		dst = appendScore(fmt.Appendf(dst, `,"ignore_max_time_diff":%d,"ignore_max_value_diff":`, s.IgnoreTime), s.IgnoreValue)
	}
	if len(s.Labels) > 0 {
		dst = appendMap(append(dst, `,"labels":`...), len(s.Labels)/2, func(i int) string { return s.Labels[2*i] },
			func(dst []byte, i int) []byte { return appendBytes(dst, s.Labels[2*i+1]) })
	}
	if s.Links.Source != nil {
		dst = appendBytes(append(dst, `,"source":`...), string(s.Links.Source))
	}
	if len(s.Links.Rules) > 0 {
		dst = appendArray(append(dst, `,"rules":`...), s.Links.Rules, appendRule)
	}
	return append(dst, '}')
}

func appendRule(dst []byte, r series.Rule) []byte {
	dst = appendBytes(append(dst, `{"destination":`...), string(r.Dest))
	dst = appendString(append(dst, `,"aggregator":`...), strings.ToLower(r.Aggregator.String()))
	if carry := r.Carry(); carry != nil {
		dst = fmt.Appendf(dst, `,"open_bucket":"%x"`, carry)
	}
	return fmt.Appendf(dst, `,"bucket":%d,"alignment":%d,"since":%d}`, r.Duration, r.Align, r.Since())
}

// String returns the settings as JSON.
func (s *Series) String() string { return string(s.appendJSON(nil)) }

// Commands returns the command that creates an empty series, and the commands to run after its
// samples are added. IGNORE and the rules are set afterwards, because IGNORE could drop samples
// that were stored before it was set, and the rules would aggregate the samples again.
func (s *Series) Commands(key string) (create []string, after [][]string) {
	itoa := func(n int64) string { return strconv.FormatInt(n, 10) }
	retention := s.Retention
	if len(s.Links.Rules) > 0 { // open buckets may need expired samples
		retention = 0
	}
	create = []string{"TS.CREATE", key, "RETENTION", itoa(retention), "IGNORE", "0", "0"}
	if s.ChunkSize != 0 {
		create = append(create, "CHUNK_SIZE", itoa(s.ChunkSize))
	}
	if s.Encoding != "" {
		create = append(create, "ENCODING", s.Encoding)
	}
	if s.DuplicatePolicy != "" {
		create = append(create, "DUPLICATE_POLICY", s.DuplicatePolicy)
	}
	if len(s.Labels) > 0 {
		create = append(append(create, "LABELS"), s.Labels...)
	}
	if s.IgnoreTime != 0 || s.IgnoreValue != 0 {
		after = append(after, []string{"TS.ALTER", key, "IGNORE", itoa(s.IgnoreTime), strconv.FormatFloat(s.IgnoreValue, 'g', -1, 64)})
	}
	if links := s.Links.Stored(); len(links) > 0 {
		after = append(after, []string{"CAIRN.TSLINK", key, string(links)})
	}
	if retention != s.Retention {
		after = append(after, []string{"TS.ALTER", key, "RETENTION", itoa(s.Retention)})
	}
	return create, after
}

// index returns the canonical text of a whole number up to high.
func (d *decoder) index(text string, high uint64) string {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n > high {
		d.fail("expected a whole number from 0 to %d, found %s", high, textfile.Quote(text))
	}
	return strconv.FormatUint(n, 10)
}

func (d *decoder) float(n *node) float64 {
	f, err := strconv.ParseFloat(n.text, 64)
	if err != nil && n.kind != kindNull {
		d.expected(n, "a number")
	}
	return f
}

func (d *decoder) indexed(r *Record, o object) {
	d.pairs(o.get("value"), func(index string, n *node) {
		r.Elements = append(r.Elements, Element{Name: d.index(index, math.MaxUint64-1), Value: d.bytes(n)})
	})
	if o.has("next_index") {
		r.NextIndex = d.index(o.get("next_index").text, math.MaxUint64)
	}
}

// series requires ascending times. Otherwise the duplicate policy or the retention would decide
// which samples are loaded.
func (d *decoder) series(r *Record, o object) {
	previous := int64(-1)
	d.pairs(o.get("value"), func(at string, n *node) {
		if n.kind == kindNull {
			d.expected(n, "a number")
		}
		e := Element{Name: d.index(at, math.MaxInt64), Score: d.float(n)}
		ms, _ := strconv.ParseInt(e.Name, 10, 64)
		if ms <= previous {
			d.fail("the sample at %d follows the one at %d: sort the samples by time, without duplicates", ms, previous)
		}
		r.Elements, previous = append(r.Elements, e), ms
	})
	if r.Part > 1 {
		return
	}
	r.Series = &Series{}
	if o.has("series") {
		d.settings(r.Series, o.get("series"))
	}
}

func (d *decoder) settings(s *Series, n *node) {
	o := d.object(n, "retention", "chunk_size", "chunk_encoding", "duplicate_policy", "ignore_max_time_diff",
		"ignore_max_value_diff", "labels", "source", "rules")
	number := func(o object, name string) int64 { return d.integer(o.get(name), 0, math.MaxInt64) }
	s.Retention, s.ChunkSize = number(o, "retention"), number(o, "chunk_size")
	// These are checked here, because a load deletes the old key before TS.CREATE could reject them.
	word := func(name string) string { return strings.ToLower(strings.TrimSpace(o.get(name).text)) }
	s.Encoding, s.DuplicatePolicy = word("chunk_encoding"), word("duplicate_policy")
	if s.Encoding != "" && s.Encoding != "compressed" && s.Encoding != "uncompressed" {
		d.expected(o.get("chunk_encoding"), `"compressed" or "uncompressed"`)
	}
	if _, ok := series.ParsePolicy(s.DuplicatePolicy); !ok && s.DuplicatePolicy != "" {
		d.expected(o.get("duplicate_policy"), `a duplicate policy such as "last"`)
	}
	if s.ChunkSize != 0 && !series.ValidChunkSize(s.ChunkSize) {
		d.expected(o.get("chunk_size"), "a multiple of 8 from 48 to 1048576")
	}
	s.IgnoreTime, s.IgnoreValue = number(o, "ignore_max_time_diff"), d.float(o.get("ignore_max_value_diff"))
	if o.has("labels") {
		d.pairs(o.get("labels"), func(name string, n *node) { s.Labels = append(s.Labels, name, d.bytes(n)) })
	}
	if o.has("source") {
		s.Links.Source = append([]byte{}, d.bytes(o.get("source"))...)
	}
	for _, item := range d.optional(o.get("rules")) {
		r := d.object(&item, "destination", "aggregator", "bucket", "alignment", "since", "open_bucket")
		aggregator, ok := chunk.ParseAggregator(r.get("aggregator").text)
		if !ok {
			d.expected(r.get("aggregator"), `an aggregator such as "avg"`)
		}
		rule := series.Rule{Dest: []byte(d.bytes(r.get("destination"))), Aggregator: aggregator}
		rule.Duration, rule.Align = number(r, "bucket"), number(r, "alignment")
		carry, err := hex.DecodeString(r.get("open_bucket").text)
		if rule, ok = rule.WithCarry(carry); !ok || err != nil {
			d.expected(r.get("open_bucket"), "the text that the export wrote")
		}
		s.Links.Rules = append(s.Links.Rules, rule.WithSince(number(r, "since")))
	}
}
