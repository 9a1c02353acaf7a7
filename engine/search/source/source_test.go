package source

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/document"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// lockedKey returns a key of an empty store, and a transaction that may write it.
func lockedKey(t *testing.T) (*engine.Txn, engine.Key) {
	s, err := engine.Open("data", engine.Options{FS: vfs.NewMem(), CacheBytes: 4 << 20, MemTableBytes: 4 << 20, FreeSpaceReserve: 1})
	must(t, err)
	txn, k := s.NewTxn(), s.Key("k")
	txn.Lock([]uint16{k.Slot}, true)
	t.Cleanup(func() {
		txn.Discard()
		must(t, s.Close())
	})
	return txn, k
}

func setJSON(t *testing.T, txn *engine.Txn, k engine.Key, text string) {
	v, err := json.Parse([]byte(text))
	must(t, err)
	d, err := document.Open(txn, k)
	must(t, err)
	must(t, errors.Join(d.Set(nil, v), d.Save()))
}

func parseSchema(t *testing.T, definition string) *schema.Schema {
	s, err := schema.Parse(strings.Fields(definition))
	must(t, err)
	return s
}

func TestExtractResolvesPages(t *testing.T) {
	t.Parallel()
	txn, k := lockedKey(t)
	long := `"` + strings.Repeat("é", 20_000) + `"`
	nested := `[{"text":` + long + `},[` + strings.Repeat("0.5,", 9000) + `1.5]]`
	setJSON(t, txn, k, `{"text":`+long+`,"nested":`+nested+`}`)
	r, ok, err := Extract(txn, k, parseSchema(t, "ON JSON SCHEMA $..text TEXT $.nested TAG $.absent TAG"))
	if must(t, err); !ok || len(r[0]) != 2 || len(r[1]) != 1 || len(r[2]) != 0 {
		t.Fatalf("got ok %v and %d inputs", ok, len(r))
	}
	for i, c := range []struct {
		encoded []byte
		want    string
	}{{r[0][0], long}, {r[0][1], long}, {r[1][0], nested}} {
		if v, _ := json.Decode(c.encoded, nil); v.String() != c.want {
			t.Errorf("match %d is %.100s", i, v)
		}
	}
	if _, ok, err := Extract(txn, k, parseSchema(t, "SCHEMA text TEXT")); ok || err != nil {
		t.Errorf("a document in an index of hashes: got %v and error %v", ok, err)
	}
}

func TestRepeatedMatchesAreLimited(t *testing.T) {
	t.Parallel()
	txn, k := lockedKey(t)
	setJSON(t, txn, k, strings.Repeat("[", 40)+`"`+strings.Repeat("x", 1<<20)+`"`+strings.Repeat("]", 40))
	s := parseSchema(t, "ON JSON SCHEMA $..*..* AS all TEXT")
	if _, ok, err := Extract(txn, k, s); !ok || !errors.Is(err, ErrTooLarge) {
		t.Errorf("Extract: got %v and error %v", ok, err)
	}
	l, err := NewLoader(s, Selection{Fields: []Projection{{Identifier: "all"}}, Dialect: 3})
	must(t, err)
	if _, err := l.Load(txn, k); !errors.Is(err, ErrTooLarge) {
		t.Errorf("Load: got error %v", err)
	}
}

func TestExpiredFieldsAreAbsent(t *testing.T) {
	t.Parallel()
	txn, k := lockedKey(t)
	h, err := types.OpenHash(txn, k)
	must(t, err)
	now := txn.Now()
	for i, field := range []string{"a", "b"} {
		_, err1 := h.Set([]byte(field), []byte("1"), false)
		_, err2 := h.SetExpiry([]byte(field), now+int64(1000*(i+1)), 0)
		must(t, errors.Join(err1, err2))
	}
	must(t, h.Save())
	s := parseSchema(t, "SCHEMA a TAG b TAG")
	for i, want := range []string{"[[1] [1]] true", "[[] [1]] true", "[] false"} {
		txn.SetNow(now + int64(1000*i+1))
		r, ok, err := Extract(txn, k, s)
		if got := fmt.Sprintf("%s %v", r, ok); err != nil || got != want {
			t.Errorf("with %d expired fields: got %s and error %v, want %s", i, got, err, want)
		}
	}
}
