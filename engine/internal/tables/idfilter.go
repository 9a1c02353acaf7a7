package tables

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"github.com/cairndb/cairn/engine/keys"
)

// Without a filter, a range read needs a block of every run, although few runs have sub-keys of its
// id. A table's Bloom filter therefore also holds the prefix of each id. Additional entries are
// harmless to any reader, so this is no change of the format. Such a filter is recognized by its
// markers, which are too many for false positives to imitate.

const filterMarkers = 32

// idPrefixLen is the length of the prefix that the sub-keys of an id share.
var idPrefixLen = len(keys.AppendSub(nil, 0, 0, nil))

func filterMarker(i int) []byte { return []byte{0xff, byte(i), 'i', 'd', byte(i), 's', 'e', 't'} }

// FilterPolicy returns a Bloom filter policy whose filters also hold ids.
func FilterPolicy(bitsPerKey int) pebble.FilterPolicy {
	return idPolicy{bloom.FilterPolicy(bitsPerKey)}
}

type idPolicy struct{ pebble.FilterPolicy }

func (p idPolicy) NewWriter(t pebble.FilterType) pebble.FilterWriter {
	return &idWriter{FilterWriter: p.FilterPolicy.NewWriter(t)}
}

type idWriter struct {
	pebble.FilterWriter
	id []byte // the prefix that was added last
}

func (w *idWriter) AddKey(key []byte) {
	if len(key) >= idPrefixLen && isSub(key) && !bytes.Equal(key[:idPrefixLen], w.id) {
		w.id = append(w.id[:0], key[:idPrefixLen]...)
		w.FilterWriter.AddKey(w.id)
	}
	w.FilterWriter.AddKey(key)
}

func (w *idWriter) Finish(dst []byte) []byte {
	for i := range filterMarkers {
		w.FilterWriter.AddKey(filterMarker(i))
	}
	w.id = w.id[:0]
	return w.FilterWriter.Finish(dst)
}

// hasMarkers reports whether FilterPolicy has written the filter.
func (f *filter) hasMarkers() bool {
	for i := range filterMarkers {
		if hash := filterHash(filterMarker(i)); !f.probe(f.line(hash), hash) {
			return false
		}
	}
	return true
}

// mayHaveID reports whether the table may have sub-keys of the id whose prefix has this hash.
func (f *filter) mayHaveID(hash uint32) bool { return !f.holdsIDs || f.probe(f.line(hash), hash) }
