package integrity

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// Digest returns a hash of all stored data except node-local keys.
func Digest(ctx context.Context, snap *pebble.Snapshot) (string, error) {
	it, err := snap.NewIter(nil)
	if err != nil {
		return "", storeerr.Wrap(err)
	}
	defer it.Close()
	h := sha256.New()
	n := 0
	for ok := it.First(); ok; ok = it.Next() {
		if nodeLocal(it.Key()) {
			continue
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return "", storeerr.Wrap(err)
		}
		var size [16]byte
		binary.BigEndian.PutUint64(size[:], uint64(len(it.Key())))
		binary.BigEndian.PutUint64(size[8:], uint64(len(v)))
		h.Write(size[:])
		h.Write(it.Key())
		h.Write(v)
		if n++; n%1024 == 0 && ctx.Err() != nil {
			return "", ctx.Err()
		}
	}
	if err := it.Error(); err != nil {
		return "", storeerr.Wrap(err)
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// nodeLocal reports whether a key is node-local, that is, not replicated.
func nodeLocal(key []byte) bool {
	for _, k := range [][]byte{keys.AppliedKey, keys.ReachedDirectKey, keys.ReachedDrainKey, keys.SummaryKey} {
		if bytes.Equal(key, k) {
			return true
		}
	}
	return false
}
