package document

import (
	"crypto/sha1"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
)

// typeName is the name of Redis's module type.
const typeName = "ReJSON-RL"

func init() {
	types.Register(types.Descriptor{
		Code:   Code,
		Name:   typeName,
		Verify: verify,
		Digest: digest,
		Spread: spread,
		RDB: types.RDBCodec{
			Module: typeName, Version: rdbText,
			Encode: encode, Decode: decode, Commands: commands, Streams: true,
		},
	})
}

// spread moves an inline document to pages.
func spread(t *engine.Txn, k engine.Key, _ engine.Record) error {
	d, err := Open(t, k)
	if err != nil {
		return err
	}
	d.setRoot(d.fit(d.root, d.limits.root))
	d.changed = true
	return d.Save()
}

// digest hashes the document's text, which does not depend on its pages.
func digest(sum *types.Digest, t *engine.Txn, k engine.Key) error {
	d, err := Open(t, k)
	if err != nil {
		return err
	}
	h := sha1.New()
	json.Format{}.Write(d.root, 0, func(piece []byte) bool {
		h.Write(piece)
		return true
	})
	sum.Mix([]byte(typeName))
	sum.Mix(h.Sum(nil))
	return d.err
}
