package suggest

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

func init() {
	types.Register(types.Descriptor{
		Code: Code, Name: "trietype0", Verify: verify, Digest: digest,
		RDB: types.RDBCodec{Module: "trietype0", Version: rdbVersion, Encode: encode, Decode: decode, Commands: commands},
	})
}

func verify(rec engine.Record) (engine.Verifier, error) {
	if rec.ID == 0 || rec.Count == 0 || len(rec.Value) != 0 {
		return nil, errors.New("suggestion dictionary has a malformed meta record")
	}
	return &verifier{int64(rec.Count)}, nil
}

// verifier checks the sub-keys by subtracting them from the count in the meta record.
type verifier struct{ remaining int64 }

func (s *Suggestion) valid() bool {
	return len(s.String) > 0 && len(s.String) <= MaxString && !math.IsNaN(float64(s.Score))
}

func (v *verifier) Sub(sub, stored []byte) error {
	v.remaining--
	if s, err := decodeEntry(sub, stored); err != nil || !s.valid() || !bytes.Equal(sub, subKey(fold(s.String), s.String)) {
		return fmt.Errorf("suggestion dictionary has the malformed entry %.64q", sub)
	}
	return nil
}

func (v *verifier) End() error {
	if v.remaining != 0 {
		return fmt.Errorf("suggestion dictionary's meta record is off by %d strings", v.remaining)
	}
	return nil
}

func digest(sum *types.Digest, t *engine.Txn, k engine.Key) error {
	d, err := Open(t, k)
	if err != nil {
		return err
	}
	return d.scan(nil, func(s Suggestion) bool {
		sum.Mix(s.String)
		sum.Mix(s.encode())
		return true
	})
}

// rdbVersion is the version of Redis's serialized form that Cairn writes. The form is the number of
// strings, then each string, its score and its payload. Strings and payloads end in a zero byte.
// Version 0 has no payloads, and version 2 may add a count after each.
const rdbVersion = 1

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	d, err := Open(t, k)
	if err != nil {
		return err
	}
	w.Uint(d.header.Count)
	var buf []byte
	terminated := func(p []byte) []byte {
		buf = append(append(buf[:0], p...), 0)
		return buf
	}
	return d.scan(nil, func(s Suggestion) bool {
		w.Bytes(terminated(s.String))
		w.Float64(float64(s.Score))
		w.Bytes(terminated(s.Payload))
		return w.Err() == nil
	})
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	d, err := Open(t, k)
	if err != nil {
		return err
	}
	err = eachSerialized(r, func(s Suggestion) error {
		s.folded = fold(s.String)
		sub := subKey(s.folded, s.String)
		if _, _, err := d.take(sub); err != nil {
			return err
		}
		return d.put(sub, s)
	})
	if err != nil {
		return err
	}
	return d.Save()
}

func commands(r types.RDBReader, key string, emit func(args ...string) error) error {
	return eachSerialized(r, func(s Suggestion) error {
		add := func(score float32, options ...string) error {
			text := strconv.FormatFloat(float64(score), 'g', -1, 64)
			return emit(append([]string{"FT.SUGADD", key, string(s.String), text, "PAYLOAD", string(s.Payload)}, options...)...)
		}
		if s.Score != 0 {
			return add(s.Score)
		}
		if err := add(1); err != nil { // only an increment can yield a score of 0
			return err
		}
		return add(-1, "INCR")
	})
}

func eachSerialized(r types.RDBReader, fn func(Suggestion) error) error {
	n := r.Uint()
	if r.Version() > rdbVersion+1 || n == 0 {
		return types.ErrRDBFormat
	}
	terminated := func() []byte {
		p := r.Bytes()
		return bytes.Clone(p[:max(len(p)-1, 0)]) // the next read invalidates the bytes
	}
	for ; n > 0; n-- {
		s := Suggestion{String: terminated(), Score: float32(r.Float64())}
		if r.Version() > 0 {
			s.Payload = terminated()
		}
		if r.Version() > rdbVersion && r.Peek() == types.RDBInteger {
			r.Uint()
		}
		if r.Err() != nil || !s.valid() {
			return types.ErrRDBFormat
		}
		if err := fn(s); err != nil {
			return err
		}
	}
	return nil
}
