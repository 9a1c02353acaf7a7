package rdb

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// codec converts the values of one data type to and from payloads.
type codec struct {
	dump func(w *writer, t *engine.Txn, k engine.Key, rec engine.Record) error
	// walk validates a value and calls count for each element.
	walk func(v *Value, count func() error) error
	// store stores a value at a key that does not exist.
	store func(t *engine.Txn, k engine.Key, v *Value) error
	// commands emits commands that add the elements of a value too large for store. For strings,
	// see file_long_string.go.
	commands func(c *emitter, v *Value) error
	// empty is true if a value may have no elements.
	empty bool
}

// isCore reports whether t has an entry in codecs. All other types are registered.
func isCore(t keys.Type) bool { return int(t) < len(codecs) }

func codecOf(t keys.Type) *codec {
	if isCore(t) {
		return &codecs[t]
	}
	return &registeredCodec
}

// codecs has an entry for each core type.
var codecs = [...]codec{
	keys.TypeString: {
		dump: (*writer).stringAt,
		walk: func(v *Value, _ func() error) (err error) {
			r := v.reader()
			v.String, err = r.string()
			return err
		},
		store: func(t *engine.Txn, k engine.Key, v *Value) error { return types.SetString(t, k, v.String, 0) },
		empty: true,
	},
	keys.TypeList: {
		dump: (*writer).list,
		walk: func(v *Value, count func() error) error {
			return v.eachListElement(func([]byte) error { return count() })
		},
		store:    storeList,
		commands: (*emitter).list,
	},
	keys.TypeSet: {
		dump: (*writer).set,
		walk: func(v *Value, count func() error) error {
			return v.eachMember(func([]byte, int64) error { return count() })
		},
		store:    storeSet,
		commands: (*emitter).set,
	},
	keys.TypeZSet: {
		dump: (*writer).zset,
		walk: func(v *Value, count func() error) error {
			return v.eachScored(func([]byte, float64) error { return count() })
		},
		store:    storeZSet,
		commands: (*emitter).zset,
	},
	keys.TypeHash: {
		dump: (*writer).hash,
		walk: func(v *Value, count func() error) error {
			return v.eachField(func([]byte, []byte, int64) error { return count() })
		},
		store:    storeHash,
		commands: (*emitter).hash,
	},
	keys.TypeStream: {
		dump: (*writer).stream,
		walk: func(v *Value, count func() error) error {
			return v.eachOfStream(&streamVisitor{
				entry:    func(streamID, [][]byte) error { return count() },
				state:    func(streamState) error { return nil },
				group:    func([]byte, streamID, int64) error { return count() },
				consumer: func([]byte, int64, int64) error { return count() },
				pending:  func(delivery) error { return count() },

				idempotency:       func(Idempotency) error { return nil },
				idempotencyKey:    func([]byte, []byte, streamID) error { return count() },
				idempotencyRecord: func(types.IdempotencyRecord) error { return count() },
			})
		},
		store:    storeStream,
		commands: (*emitter).stream,
		empty:    true,
	},
}
