package series

import (
	"cmp"
	"math"

	"github.com/cairndb/cairn/engine/types"
)

// This file supports tools that export a series to another format or recreate it with commands.

// Definition describes a series, excluding its samples.
type Definition struct {
	Options Options
	Labels  [][]byte
	// Links includes links that are not in effect, so that a rule's source and destination can be
	// copied separately.
	Links Links
}

// Exporter receives the definition of a series, and then its samples in ascending order. Expired
// samples are included only if the series has rules, whose open buckets may need them.
type Exporter interface {
	Define(d *Definition)
	Sample(x Sample) error
}

// Since returns the time of the earliest sample that the rule's open bucket may include.
func (r Rule) Since() int64 { return r.since }

// WithSince returns a copy of the rule whose Since method returns at.
func (r Rule) WithSince(at int64) Rule {
	r.since = at
	return r
}

// Stored returns the encoded links, in the form that RestoreLinks accepts.
func (l *Links) Stored() []byte { return l.encode() }

// ParseLinks is the inverse of Stored. ok is false if stored is malformed.
func ParseLinks(stored []byte) (l Links, ok bool) { return decodeLinks(stored) }

// firstExported returns the earliest time that an Exporter receives.
func (d *Definition) firstExported(newest int64) int64 {
	if d.Options.Retention == 0 || len(d.Links.Rules) > 0 {
		return 0
	}
	return max(max(newest, 0)-d.Options.Retention, 0)
}

// Export passes the series to an Exporter.
func (s *Series) Export(to Exporter) error {
	labels, err := s.Labels()
	if err != nil {
		return err
	}
	d := &Definition{s.options, labels, s.decodedLinks()}
	to.Define(d)
	var failed error
	err = s.samples(d.firstExported(s.tail.Last.Time), math.MaxInt64, false, func(x Sample) bool {
		failed = to.Sample(x)
		return failed == nil
	})
	return cmp.Or(failed, err)
}

// ExportSerialized is like Export for a serialized series. It calls open twice and reads the series
// twice, because the exported rules and the retention cutoff depend on the last sample.
func ExportSerialized(open func() types.RDBReader, to Exporter) error {
	read := func(fn func(Sample) error) (*loader, error) {
		l := &loader{RDBReader: open()}
		err := l.readHeader()
		if err == nil {
			_, err = l.readSamples(fn)
		}
		return l, err
	}
	l, err := read(func(Sample) error { return nil })
	if err != nil {
		return err
	}
	d := &Definition{l.options, l.labels, l.links}
	to.Define(d)
	first := d.firstExported(l.newest)
	_, err = read(func(x Sample) error {
		if x.Time < first {
			return nil
		}
		return to.Sample(x)
	})
	return err
}
