package example

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

func init() {
	types.Register(types.Descriptor{
		Code:   Code,
		Name:   "tally",
		Verify: verify,
		Digest: digest,
		RDB:    types.RDBCodec{Module: "ex-tally0", Version: rdbVersion, Encode: encode, Decode: decode, Commands: commands},
	})
}

func verify(rec engine.Record) (engine.Verifier, error) {
	total, err := decodeCount(rec.Value)
	switch {
	case err != nil:
		return nil, err
	case rec.ID == 0:
		return nil, errors.New("tally is not spread")
	}
	return &verifier{names: int64(rec.Count), total: total}, nil
}

// verifier checks the sub-keys by subtracting them from the name count and the total in the meta
// record.
type verifier struct{ names, total int64 }

func (v *verifier) Sub(_, stored []byte) error {
	count, err := decodeCount(stored)
	v.names, v.total = v.names-1, v.total-count
	return err
}

func (v *verifier) End() error {
	if v.names != 0 || v.total != 0 {
		return fmt.Errorf("tally's meta record is off by %d names and a total of %d", v.names, v.total)
	}
	return nil
}

func digest(d *types.Digest, t *engine.Txn, k engine.Key) error {
	y, err := Open(t, k)
	if err != nil {
		return err
	}
	return y.Each(func(name []byte, count int64) bool {
		d.Mix(name)
		d.Mix(encodeCount(count))
		return true
	})
}

// rdbVersion is the version of the serialized form: the number of names, then each name and count.
const rdbVersion = 1

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	y, err := Open(t, k)
	if err != nil {
		return err
	}
	w.Uint(y.Len())
	return y.Each(func(name []byte, count int64) bool {
		w.Bytes(name)
		w.Int(count)
		return w.Err() == nil
	})
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	y, err := Open(t, k)
	if err != nil {
		return err
	}
	err = eachSerialized(r, func(name string, count int64) error {
		_, err := y.Add([]byte(name), count)
		return err
	})
	switch {
	case errors.Is(err, types.ErrOverflow):
		return types.ErrRDBFormat
	case err != nil:
		return err
	}
	return y.Save()
}

func commands(r types.RDBReader, key string, emit func(args ...string) error) error {
	return eachSerialized(r, func(name string, count int64) error {
		return emit("TALLY.ADD", key, name, strconv.FormatInt(count, 10))
	})
}

// eachSerialized reads the fields that encode has written.
func eachSerialized(r types.RDBReader, fn func(name string, count int64) error) error {
	n := r.Uint()
	if r.Version() != rdbVersion || n == 0 {
		return types.ErrRDBFormat
	}
	for ; n > 0; n-- {
		name := string(r.Bytes()) // a copy, because the next read invalidates the bytes
		count := r.Int()
		if r.Err() != nil {
			return r.Err()
		}
		if err := fn(name, count); err != nil {
			return err
		}
	}
	return nil
}
