package typetest

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
)

// Store returns an in-memory store that is checked and closed at the end of the test.
func Store(t testing.TB) *engine.Store { return newStore(t).Store }

// CachedStore is like Store, but the store has a record cache. reopen closes the store, and returns
// a new one with the same data and empty caches.
func CachedStore(t testing.TB) (first *engine.Store, reopen func() *engine.Store) {
	s := openStore(t, 0)
	return s.Store, func() *engine.Store {
		s.reopen()
		return s.Store
	}
}

// Layout returns the stored form of a value for a golden test: the bytes of its meta record, and
// then one line for each sub-key. They are in hexadecimal, without long runs of trailing zeros.
func Layout(t testing.TB, write Write) string {
	s := newStore(t)
	k := s.Key("key")
	s.update(func(t *engine.Txn) error { return write(t, k) }, k)
	rec := s.record(k)
	var out strings.Builder
	fmt.Fprintf(&out, "%x\n", rec.Value)
	if rec.ID != 0 {
		s.must(s.View(func(t *engine.Txn) error {
			return t.ScanSub(k.Slot, rec.ID, nil, func(sub, value []byte) bool {
				fmt.Fprintf(&out, "%x: %x\n", sub, value)
				return true
			})
		}, k))
	}
	return regexp.MustCompile(`(?m)(00){16,}$`).ReplaceAllString(out.String(), "...")
}

// Fuzz fuzzes a type's RDB decoder, starting from the payloads of the values. A payload must be
// rejected, or stored as a value that passes the type's verifier.
func Fuzz(f *testing.F, values map[string]Write) {
	const footerLen = 10
	s := newStore(f)
	v := &value{store: s, key: s.Key("key")}
	var footer []byte
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v.write = values[name]
		v.writeAt(v.key)
		payload, err := v.dump(math.MaxInt64)
		v.must(err)
		f.Add(payload[:len(payload)-footerLen])
		footer = payload[len(payload)-footerLen:]
		v.update(func(t *engine.Txn) error { return errorOf(t.Delete(v.key)) }, v.key)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		s.t = t
		defer func() { s.t = f }()
		loaded, _, err := rdb.OpenBare(slices.Concat(body, footer), 1<<20)
		if err != nil {
			return
		}
		err = s.Update(func(t *engine.Txn) error { return rdb.Store(t, v.key, &loaded, 0) }, v.key)
		switch {
		case errors.Is(err, engine.ErrCorrupt):
			t.Fatal(err)
		case err == nil && s.record(v.key).Type != 0:
			s.verify(v.key)
			s.digestOf(v.key)
		}
	})
}

// ColdReads stores a value, reopens the store, and probes the value. It returns the probe's result
// and the number of sub-keys that the probe reports as not in memory.
func ColdReads(t testing.TB, write Write, probe func(*engine.Txn, engine.Key, *engine.Record, func(sub []byte)) bool) (n int, ok bool) {
	s := newStore(t)
	k := s.Key("key")
	s.update(func(t *engine.Txn) error { return write(t, k) }, k)
	s.must(s.Close())
	s.open()
	rec := s.record(k)
	s.must(s.View(func(t *engine.Txn) error {
		ok = probe(t, k, &rec, func([]byte) { n++ })
		return nil
	}, k))
	return n, ok
}

// StaysCached creates a value in one transaction and fills it in another. It then checks that a
// third transaction, which runs fill again after a flush, finds every sub-key in memory.
func StaysCached(t testing.TB, create, fill Write) {
	s := openStore(t, 0)
	k := s.Key("key")
	run := func(write Write) { s.update(func(t *engine.Txn) error { return write(t, k) }, k) }
	run(create)
	run(fill)
	s.must(s.Flush(t.Context()))
	before := s.Stats().RecordCacheMisses
	run(fill)
	if misses := s.Stats().RecordCacheMisses - before; misses > 0 {
		t.Errorf("got %d cache misses, want none", misses)
	}
	s.reopen()
	s.verify(k)
}
