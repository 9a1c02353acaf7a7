package types

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/cairndb/cairn/engine"
)

// sentKey is an idempotency key that the stream should retain.
type sentKey struct {
	name string
	id   StreamID
	at   int64
}

// TestIdempotencyKeys checks that a stream finds exactly the keys within the age and count limits,
// and removes inactive producers.
func TestIdempotencyKeys(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		h := newStreamTest(t, engine.DefaultPacking())
		seconds, maxKeys := int64(100), 100
		model := map[string][]sentKey{} // by producer, oldest first
		h.begin()
		h.must(h.s.Create(0))
		h.must(h.s.Save())
		h.end()
		for range rapid.IntRange(1, 150).Draw(rt, "steps") {
			h.ms += rapid.Int64Range(0, 400).Draw(rt, "passes")
			h.begin()
			table, _, err := h.s.OpenIdempotency()
			h.must(err)
			if rapid.IntRange(0, 40).Draw(rt, "limits") == 0 {
				s, m := rapid.Int64Range(1, 5).Draw(rt, "seconds"), rapid.IntRange(1, 5).Draw(rt, "maxKeys")
				if s != seconds || m != maxKeys {
					clear(model)
				}
				seconds, maxKeys = s, m
				h.must(table.SetLimits(uint64(s), uint64(m)))
			}
			producer := fmt.Sprint("producer ", rapid.IntRange(0, 5).Draw(rt, "producer"))
			name := fmt.Sprint(rapid.IntRange(0, 8).Draw(rt, "name"))
			sent := model[producer]
			sent = slices.DeleteFunc(sent, func(m sentKey) bool { return m.at+seconds*1000 <= h.ms })
			i := slices.IndexFunc(sent, func(m sentKey) bool { return m.name == name })
			idmpKey := NewIdempotencyKey([]byte(producer), []byte(name))
			id, ok, err := table.Find(idmpKey, h.ms)
			h.must(err)
			switch {
			case ok != (i >= 0) || ok && id != sent[i].id:
				h.t.Discard()
				rt.Fatalf("%s %s: got %v, %v; want %v", producer, name, id, ok, sent)
			case !ok:
				id, err = h.s.NextID(h.ms)
				h.must(err)
				h.must(h.s.Add(id, [][]byte{[]byte("f"), []byte("v")}))
				h.must(table.Add(idmpKey, id, h.ms))
				sent = append(sent, sentKey{name, id, h.ms})
				sent = sent[max(0, len(sent)-maxKeys):]
			}
			model[producer] = sent
			h.must(table.Save())
			h.must(h.s.Save())
			h.end()
		}
	})
}

// TestInactiveProducers checks that producers that each send a single entry do not accumulate.
func TestInactiveProducers(t *testing.T) {
	t.Parallel()
	h := newStreamTest(t, engine.DefaultPacking())
	for i := range 2000 {
		h.ms += 1000
		h.begin()
		if !h.s.Exists() {
			h.must(h.s.Create(0))
		}
		table, _, err := h.s.OpenIdempotency()
		h.must(err)
		h.must(table.Add(NewIdempotencyKey(fmt.Append(nil, i), []byte("once")), StreamID{Ms: 1}, h.ms))
		h.must(table.Save())
		h.must(h.s.Save())
		if table.Producers > 250 || table.Producers != table.Kept {
			h.t.Discard()
			t.Fatalf("%d producers with %d keys after %d", table.Producers, table.Kept, i+1)
		}
		if i%500 == 0 {
			h.verify()
		}
		h.t.EndCommand()
		h.must(h.t.Commit())
	}
}

func TestContentIdempotencyKey(t *testing.T) {
	t.Parallel()
	idmpKey := func(fields ...string) IdempotencyKey {
		var b [][]byte
		for _, f := range fields {
			b = append(b, []byte(f))
		}
		return ContentIdempotencyKey([]byte("p"), b)
	}
	one := idmpKey("a", "1", "b", "2")
	if idmpKey("b", "2", "a", "1") != one {
		t.Error("the key depends on the order of the fields")
	}
	for _, other := range []IdempotencyKey{idmpKey("a", "1"), idmpKey("a1", "", "b", "2"), idmpKey("a", "2", "b", "1"), idmpKey("a", "1", "b", "2", "b", "2")} {
		if other == one {
			t.Errorf("%v is the key of two different entries", one)
		}
	}
}
