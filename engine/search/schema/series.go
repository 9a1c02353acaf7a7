package schema

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// The first field of an OnSeries schema is a tag field with one term for each label. Its raw values
// are the fingerprint of the labels, followed by their names and values. That fingerprint is also
// used as the document's, so the indexer can determine from the meta record alone that a write only
// appended samples.

// LabelArgs returns the definition of the built-in index of labels.
func LabelArgs() []string {
	return []string{"ON", OnSeries.String(), "SCHEMA", "labels", "TAG", "CASESENSITIVE"}
}

// LabelInput returns the raw values of the labels, which are alternating names and values.
func LabelInput(fingerprint uint64, labels [][]byte) [][]byte {
	values := append(make([][]byte, 0, 1+len(labels)), binary.BigEndian.AppendUint64(nil, fingerprint))
	for _, p := range labels {
		values = append(values, bytes.Clone(p))
	}
	return values
}

// AppendLabelTerm appends the term of a label. Different labels can share a term, so a query must
// check the labels of the series that it finds.
func AppendLabelTerm[T string | []byte](dst []byte, name, value T) []byte {
	const maxBytes = 256 // of each part
	dst = append(append(dst, name[:min(len(name), maxBytes)]...), '=')
	return append(dst, value[:min(len(value), maxBytes)]...)
}

func (a *analyzer) addLabels(values [][]byte) error {
	if len(values)%2 != 1 || len(values[0]) != 8 {
		return errors.New("malformed labels")
	}
	a.doc.Fingerprint = binary.BigEndian.Uint64(values[0])
	a.resetTerms()
	for i := 1; i < len(values); i += 2 {
		a.scratch = AppendLabelTerm(a.scratch[:0], values[i], values[i+1])
		if a.intern(a.scratch); a.exhausted() {
			return ErrTooLarge
		}
	}
	a.doc.Fields[0] = Values{Present: true, Terms: a.finishTerms()}
	return nil
}
