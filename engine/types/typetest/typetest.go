// Package typetest checks that a data type works with the code that handles all types. It is not a
// stable API.
package typetest

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

// Write creates a value at k through the type's own operations. It must create the same value each
// time. If k already holds the value of an earlier call, Write modifies it, so that its digest
// changes.
type Write func(t *engine.Txn, k engine.Key) error

// Run checks a registered type with each of the named values, which must differ from each other.
// They should cover every way in which the type stores a value. Every check ends with
// engine.Store.Check on the stores that it has used.
func Run(t *testing.T, code keys.Type, values map[string]Write) {
	if _, ok := types.Lookup(code); !ok {
		t.Fatalf("type %d is not registered", code)
	}
	digests := make(map[types.Digest]string)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		t.Run(name, func(t *testing.T) {
			for _, c := range checks {
				t.Run(c.name, func(t *testing.T) {
					v := newValue(t, code, values[name])
					if other, seen := digests[v.digest]; seen && other != name {
						t.Fatalf("the value has the same digest as %q", other)
					}
					digests[v.digest] = name
					c.run(v)
				})
			}
		})
	}
}

var checks = []struct {
	name string
	run  func(v *value)
}{
	{"copy", checkCopy},
	{"rename", checkRename},
	{"expiry", checkExpiry},
	{"reopen", checkReopen},
	{"slot export", checkSlotExport},
	{"change feed", checkFeed},
	{"dump", checkDump},
	{"malformed payloads", checkMalformed},
	{"RDB file", checkFile},
	{"verify", checkVerify},
}

// value is a store with one key, whose value is under test.
type value struct {
	*store
	write  Write
	key    engine.Key
	digest types.Digest
	// neighbor is another key in the same slot, and otherSlot a key in another slot.
	neighbor, otherSlot engine.Key
}

func newValue(t *testing.T, code keys.Type, write Write) *value {
	s := newStore(t)
	v := &value{store: s, write: write, key: s.Key("{a}key"), neighbor: s.Key("{a}neighbor"), otherSlot: s.Key("{b}distant")}
	v.writeAt(v.key)
	if got := v.record(v.key).Type; got != code {
		t.Fatalf("the value has type %d, want %d", got, code)
	}
	if v.digest = v.digestOf(v.key); v.digest == (types.Digest{}) {
		t.Fatal("the value has the digest of a missing key")
	}
	return v
}

func (v *value) writeAt(k engine.Key) {
	v.t.Helper()
	v.update(func(t *engine.Txn) error { return v.write(t, k) }, k)
}

// checkCopy checks that a copy is equal to the original and independent of it.
func checkCopy(v *value) {
	for _, to := range []engine.Key{v.neighbor, v.otherSlot} {
		v.update(func(t *engine.Txn) error { return errorOf(types.Copy(t, v.key, to)) }, v.key, to)
		v.expect(to, v.digest)
		if v.writeAt(to); v.digestOf(to) == v.digest {
			v.t.Error("a write did not change the digest")
		}
		v.expect(v.key, v.digest)
	}
}

func checkRename(v *value) {
	from := v.key
	for _, to := range []engine.Key{v.neighbor, v.otherSlot} {
		v.update(func(t *engine.Txn) error { return errorOf(types.Rename(t, from, to)) }, from, to)
		v.expect(to, v.digest)
		v.expect(from, types.Digest{})
		from = to
	}
	v.writeAt(from)
}

// checkFeed checks the log invariants of the change feed: a write names its key, and a spread value
// that arrives at a name follows a deletion.
func checkFeed(v *value) {
	logged := func(k engine.Key, change func()) (deleted, written bool) {
		from := v.End()
		change()
		cursor, err := v.Log().Read(from)
		v.must(err)
		defer cursor.Close()
		for cursor.Offset() < v.End() {
			v.must(errorOf(v.Log().Flush()))
			rec, err := cursor.Next()
			v.must(err)
			v.must(engine.EachLogChange(&rec, func(c engine.LogChange) error {
				if c.Kind == engine.KeyChanged && bytes.Equal(c.Name, k.Name) {
					deleted, written = deleted || c.IsDeletion(), !c.IsDeletion()
				}
				return nil
			}))
		}
		return deleted, written
	}
	if _, written := logged(v.key, func() { v.writeAt(v.key) }); !written {
		v.t.Error("a write has not logged the meta record")
	}
	deleted, written := logged(v.neighbor, func() {
		v.update(func(t *engine.Txn) error { return errorOf(types.Rename(t, v.key, v.neighbor)) }, v.key)
	})
	if spread := v.record(v.neighbor).ID != 0; !written || deleted != spread {
		v.t.Errorf("a rename has logged a write: %v, and a deletion: %v; the value is spread: %v", written, deleted, spread)
	}
}

// checkExpiry checks that a write preserves the expiry, that a write to an expired key starts with
// an empty value, and that active expiry deletes the key.
func checkExpiry(v *value) {
	at := v.expireSoon()
	if v.writeAt(v.key); v.record(v.key).ExpireAt != at {
		v.t.Fatal("a write changed the key's expiry")
	}
	v.now.Store(at + 1)
	v.expect(v.key, types.Digest{})
	v.writeAt(v.key)
	v.expect(v.key, v.digest)

	v.now.Store(v.expireSoon() + 1)
	v.SetActiveExpire(true)
	poll.Until(v.t, "the key is deleted", func() bool { return v.DBCounts(v.key.DB).Keys == 0 })
}

// expireSoon gives the key an expiry, and returns it.
func (v *value) expireSoon() int64 {
	v.t.Helper()
	at := v.now.Load() + 1000
	v.update(func(t *engine.Txn) error { return errorOf(types.SetExpiry(t, v.key, at, types.Always)) }, v.key)
	return at
}

func checkReopen(v *value) {
	v.reopen()
	v.expect(v.key, v.digest)
	v.writeAt(v.key)
}

func checkSlotExport(v *value) {
	target, slots := newStore(v.t), []uint16{v.key.Slot}
	v.must(errorOf(target.BeginImport(slots)))
	v.must(errorOf(v.ExportSlot(v.t.Context(), v.key.Slot, func(b engine.SlotBatch) error {
		return errorOf(target.Import(v.t.Context(), b))
	})))
	v.must(errorOf(target.EndImport(slots)))
	target.expect(v.key, v.digest)
	target.update(func(t *engine.Txn) error { return v.write(t, v.key) }, v.key)
}

// dump returns the payload of the value.
func (v *value) dump(limit int64) (payload []byte, err error) {
	rec := v.record(v.key)
	err = v.View(func(t *engine.Txn) error {
		payload, err = rdb.Dump(nil, t, v.key, rec, limit)
		return err
	}, v.key)
	return payload, err
}

// checkDump restores a payload to a new key, over an existing value, and with an expiry.
func checkDump(v *value) {
	payload, err := v.dump(math.MaxInt64)
	v.must(err)
	if _, err := v.dump(int64(len(payload) - 1)); !errors.Is(err, rdb.ErrTooLarge) {
		v.t.Errorf("a payload above the limit: got %v, want ErrTooLarge", err)
	}
	restore := func(expireAt int64) {
		loaded, err := rdb.Load(payload, math.MaxInt32)
		v.must(err)
		v.update(func(t *engine.Txn) error { return rdb.Store(t, v.otherSlot, &loaded, expireAt) }, v.otherSlot)
	}
	for range 2 {
		restore(0)
		v.expect(v.otherSlot, v.digest)
		v.writeAt(v.otherSlot)
	}
	if restore(math.MaxInt64); v.record(v.otherSlot).ExpireAt != math.MaxInt64 {
		v.t.Error("the restored key has no expiry")
	}
}

// checkMalformed checks that a truncated payload is rejected, and that one with a changed byte is
// either rejected or stored as a valid value. It uses bare values, which have no checksum.
func checkMalformed(v *value) {
	const footerLen = 10
	payload, err := v.dump(math.MaxInt64)
	v.must(err)
	body, footer := payload[:len(payload)-footerLen], payload[len(payload)-footerLen:]
	restore := func(body []byte) error {
		loaded, _, err := rdb.OpenBare(slices.Concat(body, footer), 1<<20)
		if err == nil {
			err = v.Update(func(t *engine.Txn) error { return rdb.Store(t, v.otherSlot, &loaded, 0) }, v.otherSlot)
		}
		if err != nil && !errors.Is(err, rdb.ErrFormat) {
			v.t.Fatalf("got %v, want ErrFormat", err)
		}
		return err
	}
	// Headers and counts are at the start, so later positions are tested more sparsely.
	for i, slope := 1, soak.Size(4, 8); i < len(body); i += 1 + i/slope {
		if restore(body[:i]) == nil {
			v.t.Fatalf("accepted a value that is truncated to %d of its %d bytes", i, len(body))
		}
		for _, flip := range []byte{0x01, 0x80} {
			changed := bytes.Clone(body)
			if changed[i] ^= flip; restore(changed) == nil {
				v.verify(v.otherSlot)
			}
		}
	}
}

// checkFile writes an RDB file and loads it as cairn load does.
func checkFile(v *value) {
	at := v.expireSoon()
	var file bytes.Buffer
	stats, err := rdb.WriteFile(v.t.Context(), &file, v.Store)
	if d, _ := types.Lookup(v.record(v.key).Type); d.RDB.CairnOnly {
		if !errors.Is(err, rdb.ErrOmits) || file.Len() > 0 || stats.Omitted != 1 || stats.OmittedNames != strconv.Quote(string(v.key.Name)) {
			v.t.Errorf("the file for Redis was not rejected because of the key: %+v, %v", stats, err)
		}
		_, err = rdb.WriteFileAs(v.t.Context(), &file, v.Store, rdb.FormatCairn)
	}
	v.must(err)
	f, err := rdb.OpenFile(&file, math.MaxInt32)
	v.must(err)
	e, err := f.Next()
	v.must(err)
	if e.Part != rdb.PartValue && e.Part != rdb.PartString || e.Key != string(v.key.Name) || e.ExpireAt != at {
		v.t.Fatalf("the file has an entry of part %d for %q, which expires at %d", e.Part, e.Key, e.ExpireAt)
	}
	var bare strings.Builder
	e.Bare(&bare)
	loaded, _, err := rdb.OpenBare([]byte(bare.String()), math.MaxInt32)
	v.must(err)
	v.update(func(t *engine.Txn) error { return rdb.Store(t, v.otherSlot, &loaded, 0) }, v.otherSlot)
	v.expect(v.otherSlot, v.digest)
	if _, err := f.Next(); !errors.Is(err, io.EOF) {
		v.t.Errorf("after the value: got %v, want the end of the file", err)
	}
}

// checkVerify checks that the type's verifier detects an unexpected sub-key.
func checkVerify(v *value) {
	rec := v.record(v.key)
	if rec.ID == 0 {
		return
	}
	verifier, err := types.Verify(rec)
	v.must(err)
	if verifier == nil {
		v.t.Fatal("a spread value has no verifier")
	}
	if cmp.Or(verifier.Sub(bytes.Repeat([]byte{0xFF}, 99), []byte{0xFF}), verifier.End()) == nil {
		v.t.Error("the verifier accepts a value whose only sub-key is garbage")
	}
}

// errorOf discards the first result of a call.
func errorOf[T any](_ T, err error) error { return err }
