package index

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
)

// hasSameLabels reports whether ix indexes labels, and the fingerprint of a key's labels still
// equals that of its document. It reads only the meta record, which makes appending samples cheap
// for the indexer.
func (d *difference) hasSameLabels(t *engine.Txn, ix *index, key []byte, fingerprint uint64) bool {
	if ix.schema.On != schema.OnSeries {
		return false
	}
	k := engine.Key{Slot: keys.Slot(key), DB: ix.physical, Name: key}
	t.Lock([]uint16{k.Slot}, false)
	defer t.Discard()
	d.expiry = expiryOf(t, k)
	current, ok, err := source.LabelFingerprint(t, k)
	return err == nil && ok && current == fingerprint // extract reports the error
}
