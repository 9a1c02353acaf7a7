package series

import (
	"slices"

	"github.com/cairndb/cairn/engine"
)

// Labels holds alternating label names and values. A name may occur more than once.
type Labels = [][]byte

// LabelFingerprint returns a hash of the labels, from the meta record alone. ok is false unless rec
// is a series with labels.
func LabelFingerprint(rec engine.Record) (fingerprint uint64, ok bool) {
	var s state
	if rec.Type != Code || s.decode(rec.Value) != nil {
		return 0, false
	}
	return s.fingerprint, s.labeled
}

// Label returns the first value of a label.
func Label(labels Labels, name string) (value []byte, ok bool) {
	for i := 0; i+1 < len(labels); i += 2 {
		if string(labels[i]) == name {
			return labels[i+1], true
		}
	}
	return nil, false
}

// Filter is a condition on one label.
type Filter struct {
	Label string
	// The label must have one of Values, which are sorted. If AnyValue is set, it only has to
	// exist.
	Values   []string
	AnyValue bool
	// Not inverts the condition, so that it also holds for a series without the label.
	Not bool
}

// Selects reports whether f requires the label to have one of the listed values, so that an index
// can look up the matching series.
func (f *Filter) Selects() bool { return !f.Not && !f.AnyValue }

// Matches reports whether labels satisfy f.
func (f *Filter) Matches(labels Labels) bool {
	for i := 0; i+1 < len(labels); i += 2 {
		if string(labels[i]) != f.Label {
			continue
		}
		if _, listed := slices.BinarySearch(f.Values, string(labels[i+1])); listed || f.AnyValue {
			return !f.Not
		}
	}
	return f.Not
}
