package index

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/document"
)

// The follower learns of a change only from the key's meta record. These edits of large values
// include some that change neither the size nor the number of elements.
func TestEveryChangeWritesTheMetaRecord(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{})
	k := n.key(0, "k")
	run := func(name string, edit func(*engine.Txn) error) {
		from, named := n.s.Published(), false
		n.update(edit)
		n.must(eachChange(n.s, from, n.s.Published(), func(c logrecord.Change) error {
			named = named || c.Kind == logrecord.KeyChanged && string(c.Name) == "k"
			return nil
		}))
		if !named {
			t.Errorf("%s does not write the meta record", name)
		}
	}
	reset := func(write func(*engine.Txn) error) {
		n.update(func(t *engine.Txn) error {
			_, err := t.Delete(k)
			return errors.Join(err, write(t))
		})
	}
	for _, padding := range []string{"", strings.Repeat("x", 40_000)} {
		for name, edit := range hashEdits(n.now.Load()) {
			reset(func(t *engine.Txn) error {
				return errors.Join(setHash(t, k, "f", "1", "e", "1", "padding", padding), editHash(t, k, func(h *types.Hash) error {
					return ignore(h.SetExpiry([]byte("e"), n.now.Load()+1000, 0))
				}))
			})
			run(name, func(t *engine.Txn) error { return editHash(t, k, edit) })
		}
		for name, edit := range documentEdits(n) {
			reset(func(t *engine.Txn) error {
				return setJSON(t, k, fmt.Sprintf(`{"list":[%s1],"text":"a%s"}`, strings.Repeat("1,", 2+len(padding)/4), padding))
			})
			run(name, func(t *engine.Txn) error {
				d, err := document.Open(t, k)
				if err != nil {
					return err
				}
				return errors.Join(edit(d), d.Save())
			})
		}
	}
	reset(func(t *engine.Txn) error {
		return errors.Join(setHash(t, k, "f", "1", "padding", strings.Repeat("x", 40_000)), editHash(t, k, func(h *types.Hash) error {
			return ignore(h.SetExpiry([]byte("f"), n.now.Load()+1, 0))
		}))
	})
	n.now.Add(2)
	run("the expiry of a field", func(t *engine.Txn) error {
		r, _, err := t.Get(k)
		return errors.Join(err, ignore(types.ExpireFields(t, k, r, 1)))
	})
}

func ignore[T any](_ T, err error) error { return err }

func hashEdits(now int64) map[string]func(*types.Hash) error {
	f := []byte("f")
	return map[string]func(*types.Hash) error{
		"Set":         func(h *types.Hash) error { return ignore(h.Set(f, []byte("2"), true)) },
		"SetAll":      func(h *types.Hash) error { return ignore(h.SetAll([][]byte{f, []byte("2")})) },
		"Delete":      func(h *types.Hash) error { return ignore(h.Delete(f)) },
		"DeleteAll":   func(h *types.Hash) error { return ignore(h.DeleteAll([][]byte{f})) },
		"IncrBy":      func(h *types.Hash) error { return ignore(h.IncrBy(f, 1)) },
		"IncrByFloat": func(h *types.Hash) error { return ignore(h.IncrByFloat(f, big.NewFloat(1))) },
		"SetExpiry":   func(h *types.Hash) error { return ignore(h.SetExpiry(f, now+2000, 0)) },
		"Persist":     func(h *types.Hash) error { return ignore(h.Persist([]byte("e"))) },
	}
}

func documentEdits(n *node) map[string]func(*document.Document) error {
	two, err := json.Parse([]byte("2"))
	n.must(err)
	list, text := json.Location{{Name: []byte("list")}}, json.Location{{Name: []byte("text")}}
	element := json.Location{list[0], {Index: 1}}
	return map[string]func(*document.Document) error{
		"Set":          func(d *document.Document) error { return d.Set(element, two) },
		"Merge":        func(d *document.Document) error { return d.Merge(element, two) },
		"Clear":        func(d *document.Document) error { return d.Clear(list) },
		"Delete":       func(d *document.Document) error { return d.Delete(element) },
		"Insert":       func(d *document.Document) error { return d.Insert(list, 1, two) },
		"DeleteRange":  func(d *document.Document) error { return d.DeleteRange(list, 0, 2) },
		"AppendString": func(d *document.Document) error { return d.AppendString(text, []byte("b")) },
	}
}
