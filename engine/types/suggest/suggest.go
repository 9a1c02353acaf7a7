// Package suggest implements dictionaries of weighted strings for auto-completion. It is not a
// stable API.
//
// A dictionary is never empty and is always spread. Header.Count is the number of strings, and the
// meta record has no further bytes.
//
//	sub-keys  folded 0x00 string → score(4) length of folded(2) payload
//
// folded is the string in lower case, so the completions of a prefix are a range of sub-keys. The
// score is a float32. Numbers are big-endian.
package suggest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"unicode"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// Code is the type code of a dictionary.
const Code keys.Type = 21

// MaxString is the maximum length of a string, in bytes.
const MaxString = 1024

const valueHeadLen = 6

// Errors returned by Add.
var (
	ErrLongString = fmt.Errorf("the suggestion exceeds %d bytes", MaxString)
	ErrScore      = errors.New("invalid score")

	errCorrupt = fmt.Errorf("%w: malformed suggestion dictionary", engine.ErrCorrupt)
)

// Suggestion is an entry of a dictionary.
type Suggestion struct {
	String, Payload []byte
	Score           float32

	folded []byte
}

// fold converts s to lower case, and replaces invalid UTF-8. The result is stored, so it must not
// depend on Go's Unicode version: only the alphabets up to Armenian, and the Latin and Greek
// extensions, are converted. The case mappings of those letters are stable.
func fold(s []byte) []byte {
	return bytes.Map(func(r rune) rune {
		if r < 0x0590 || r >= 0x1e00 && r < 0x2000 {
			return unicode.ToLower(r)
		}
		return r
	}, s)
}

func subKey(folded, s []byte) []byte {
	return append(append(append(make([]byte, 0, len(folded)+1+len(s)), folded...), 0), s...)
}

func (s *Suggestion) encode() []byte {
	p := binary.BigEndian.AppendUint32(make([]byte, 0, valueHeadLen+len(s.Payload)), math.Float32bits(s.Score))
	return append(binary.BigEndian.AppendUint16(p, uint16(len(s.folded))), s.Payload...)
}

func decodeEntry(sub, stored []byte) (Suggestion, error) {
	if len(stored) < valueHeadLen {
		return Suggestion{}, errCorrupt
	}
	n := int(binary.BigEndian.Uint16(stored[4:]))
	if n >= len(sub) {
		return Suggestion{}, errCorrupt
	}
	return Suggestion{sub[n+1:], stored[valueHeadLen:], math.Float32frombits(binary.BigEndian.Uint32(stored)), sub[:n]}, nil
}

// Dictionary is a handle for the value at one key. It is valid until its transaction ends.
type Dictionary struct {
	txn    *engine.Txn
	key    engine.Key
	header keys.Header // ID is 0 until the first Add to a missing key
}

// Open returns the dictionary at k, which is empty if k does not exist.
func Open(t *engine.Txn, k engine.Key) (*Dictionary, error) {
	rec, found, err := types.ReadRecord(t, k, Code)
	if !found {
		rec.Header = keys.Header{Type: Code, Encoding: keys.EncodingSpread}
	}
	return &Dictionary{t, k, rec.Header}, err
}

// Len returns the number of strings.
func (d *Dictionary) Len() int64 { return int64(d.header.Count) }

// Save implements engine.Handle. It deletes the key if the dictionary is empty.
func (d *Dictionary) Save() error {
	d.txn.MarkClean(d.key)
	if d.header.Count == 0 {
		_, err := d.txn.Delete(d.key)
		return err
	}
	return d.txn.Put(d.key, d.header, nil)
}

// take subtracts a sub-key from the totals if it exists, and returns its entry, which is valid
// until the next read or write.
func (d *Dictionary) take(sub []byte) (old Suggestion, found bool, err error) {
	if d.header.ID == 0 {
		return old, false, nil
	}
	stored, found, err := d.txn.GetSub(d.key.Slot, d.header.ID, sub)
	if !found {
		return old, false, err
	}
	d.txn.MarkDirty(d.key, d)
	d.header.Count--
	d.header.Bytes -= keys.SubBytes(sub, stored)
	old, err = decodeEntry(sub, stored)
	return old, true, err
}

// Add stores a suggestion, and reports whether it did. It replaces the payload of an existing
// string, and replaces or increments its score. An increment without a payload keeps the old one.
// As in Redis, it ignores an empty string and a score of 0. After an error the handle must not be
// used.
func (d *Dictionary) Add(s Suggestion, increment bool) (stored bool, err error) {
	switch {
	case len(s.String) > MaxString:
		return false, ErrLongString
	case len(s.Payload) > engine.MaxElement:
		return false, engine.ErrElement
	case len(s.String) == 0 || s.Score == 0:
		return false, nil
	}
	s.folded = fold(s.String)
	sub := subKey(s.folded, s.String)
	old, _, err := d.take(sub)
	if increment {
		if s.Score += old.Score; len(s.Payload) == 0 {
			s.Payload = old.Payload
		}
	}
	if err == nil && math.IsNaN(float64(s.Score)) {
		err = ErrScore
	}
	if err != nil {
		return false, err
	}
	return true, d.put(sub, s)
}

func (d *Dictionary) put(sub []byte, s Suggestion) (err error) {
	if d.header.ID == 0 {
		if d.header.ID, err = d.txn.NewID(d.key.Slot); err != nil {
			return err
		}
	}
	stored := s.encode()
	d.txn.MarkDirty(d.key, d)
	d.header.Count++
	d.header.Bytes += keys.SubBytes(sub, stored)
	return d.txn.PutSub(d.key.Slot, d.header.ID, sub, stored)
}

// Delete removes a string, and reports whether it existed.
func (d *Dictionary) Delete(s []byte) (found bool, err error) {
	if len(s) > MaxString {
		return false, nil
	}
	sub := subKey(fold(s), s)
	if _, found, err = d.take(sub); !found || err != nil {
		return false, err
	}
	return true, d.txn.DeleteSub(d.key.Slot, d.header.ID, sub)
}

// scan calls fn for the suggestions whose sub-keys are at or after from, until fn returns false.
// The suggestion is valid during the call.
func (d *Dictionary) scan(from []byte, fn func(Suggestion) bool) error {
	if d.header.ID == 0 {
		return nil
	}
	var corrupt error
	err := d.txn.ScanSub(d.key.Slot, d.header.ID, from, func(sub, stored []byte) bool {
		var s Suggestion
		s, corrupt = decodeEntry(sub, stored)
		return corrupt == nil && fn(s)
	})
	return cmp.Or(err, corrupt)
}
