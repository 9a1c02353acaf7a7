package document

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	write := func(text string) typetest.Write {
		v := parse(t, text)
		return func(t *engine.Txn, k engine.Key) error {
			d, err := Open(t, k)
			switch {
			case err != nil:
				return err
			case d.Exists():
				err = d.Insert(nil, 0, v)
			default:
				err = d.Set(nil, v)
			}
			return cmp.Or(err, d.Save())
		}
	}
	typetest.Run(t, Code, map[string]typetest.Write{
		"inline": write(`[1,{"a":"é"},[0.5],null]`),
		"spread": write(`[{` + repeated(`"%d":"`+strings.Repeat("x", 60)+`"`, 300) + `}]`),
	})
}

// stored returns the meta record's value and the sub-keys.
func (f *fixture) stored() (rec engine.Record, subs [][2][]byte) {
	f.view(func(d *Document) {
		var err error
		rec, _, err = d.txn.Get(f.key)
		must(f.t, err)
		rec.Value = slices.Clone(rec.Value)
		must(f.t, d.txn.ScanSub(f.key.Slot, rec.ID, nil, func(sub, value []byte) bool {
			subs = append(subs, [2][]byte{slices.Clone(sub), slices.Clone(value)})
			return true
		}))
	})
	return rec, subs
}

func newSmallTree(t testing.TB) *fixture {
	f := newFixture(t, &limits{inline: 8, page: 20, child: 8, root: 4, fanout: 4})
	f.set(`{"a":1,"b":"0123456789","c":[true]}`)
	return f
}

func TestStoredLayout(t *testing.T) {
	t.Parallel()
	f := newSmallTree(t)
	rec, subs := f.stored()
	got := fmt.Sprintf("%x\n", rec.Value)
	for _, s := range subs {
		got += fmt.Sprintf("%x %x\n", s[0], s[1])
	}
	const want = `04120301
6e000000000000000161 0000000000000000
6e000000000000000162 0000000000000001
6e000000000000000163 0000000000000002
700000000000000000 008a30313233343536373839
700000000000000001 0208020200010302
700000000000000002 01090902016103020162100a00
700000000000000003 01090601016307010102
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	f.set(`[1]`)
	if rec, _ = f.stored(); rec.ID != 0 || string(rec.Value) != "\x07\x02\x01\x03\x02" {
		t.Errorf("an inline document has the id %d and the value %x", rec.ID, rec.Value)
	}
}

func TestVerifyFindsMissingSubKeys(t *testing.T) {
	t.Parallel()
	rec, subs := newSmallTree(t).stored()
	rec.Count--
	for missing := range subs {
		v, err := verify(rec)
		for _, s := range slices.Concat(subs[:missing], subs[missing+1:]) {
			err = cmp.Or(err, v.Sub(s[0], s[1]))
		}
		if cmp.Or(err, v.End()) == nil {
			t.Errorf("accepted a document without %x", subs[missing][0])
		}
	}
}

func TestMissingPage(t *testing.T) {
	t.Parallel()
	f := newSmallTree(t)
	f.update(func(d *Document) error { return d.txn.DeleteSub(f.key.Slot, d.header.ID, subKey(pagePrefix, 3)) })
	for name, fn := range map[string]func(d *Document) error{
		"read":   func(d *Document) error { d.Root().At(at("c")); return d.Err() },
		"append": func(d *Document) error { return d.Set(at("d"), json.NullValue()) },
		"delete": func(d *Document) error { return d.Delete(at("c")) },
	} {
		err := f.Update(func(t *engine.Txn) error {
			d, err := Open(t, f.key)
			if err != nil {
				return err
			}
			return fn(d)
		}, f.key)
		if !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("%s: got %v, want ErrCorrupt", name, err)
		}
	}
}

func TestRejectedEdits(t *testing.T) {
	t.Parallel()
	f := newFixture(t, &tinyLimits)
	nested := func(depth int) json.Value { return parse(t, strings.Repeat("[", depth)+strings.Repeat("]", depth)) }
	const text = `{"a":[1],"s":"x"}`
	f.set(text)
	writes, _ := f.update(func(d *Document) error {
		for i, err := range []error{
			d.Set(at("b", "c"), nested(1)), d.Set(at("a", 1), nested(1)), d.Delete(at("b")), d.Clear(at("s")),
			d.Insert(at("a"), 2, nested(1)), d.DeleteRange(at("a"), 0, 2), d.AppendString(at("a"), nil),
		} {
			if !errors.Is(err, ErrNotFound) {
				t.Errorf("edit %d: got %v, want ErrNotFound", i, err)
			}
		}
		for i, err := range []error{d.Set(at("b"), nested(128)), d.Merge(at("b"), nested(128)), d.Insert(at("a"), 0, nested(127))} {
			if !errors.Is(err, json.ErrDepth) {
				t.Errorf("edit %d: got %v, want ErrDepth", i, err)
			}
		}
		return nil
	})
	if writes != 0 || f.text() != text {
		t.Errorf("%d writes left %s", writes, f.text())
	}
	f.update(func(d *Document) error { return d.Insert(at("a"), 0, nested(126)) })
	f.check()
	f.update(func(d *Document) error { return cmp.Or(d.Delete(at("a")), d.Delete(nil)) })
	if rec, _ := f.stored(); rec.Type != keys.TypeNone {
		t.Error("the key exists after its root was deleted")
	}
}

// largeText returns a document with about 2 MB in an array, an object, an array of floats and a
// string.
func largeText() string {
	return fmt.Sprintf(`{"array":[%s],"object":{%s},"floats":[%s],"string":"%s"}`,
		repeated(`{"id":%d,"text":"`+strings.Repeat("x", 100)+`"}`, 10_000), repeated(`"%d":1`, 5000),
		repeated("%d.5", 5000), strings.Repeat("é", 300_000))
}

func TestCosts(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	f := newFixture(t, &defaultLimits)
	text := largeText()
	if writes, _ := f.update(func(d *Document) error { return d.Set(nil, parse(t, text)) }); writes > 1000 {
		t.Errorf("the document was not written in parts: %d writes remain", writes)
	}
	f.view(func(d *Document) {
		steps, detached := 0, false
		d.txn.OnStep(func() {
			steps, detached = steps+1, detached || d.txn.Detach()
			d.txn.Pause()
		})
		defer d.txn.Attach()
		defer d.txn.OnStep(nil)
		if d.Root().String() != text || !detached || steps < 400 || len(d.clean) > cachedPages+readBlock {
			t.Errorf("a streamed read took %d steps, cached %d pages, or has the wrong text", steps, len(d.clean))
		}
	})

	number := json.FloatValue(0.1)
	for name, edit := range map[string]func(d *Document) error{
		"element":       func(d *Document) error { return d.Set(at("array", 5000, "id"), number) },
		"member":        func(d *Document) error { return d.Set(at("object", "2500"), number) },
		"float":         func(d *Document) error { return d.Set(at("floats", 2500), number) },
		"insert":        func(d *Document) error { return d.Insert(at("array"), 100, number) },
		"new member":    func(d *Document) error { return d.Set(at("object", "new"), number) },
		"delete member": func(d *Document) error { return d.Delete(at("object", "100")) },
		"append":        func(d *Document) error { return d.AppendString(at("string"), []byte("x")) },
	} {
		if _, bytes := f.update(edit); bytes > 6<<10 {
			t.Errorf("%s: wrote %d bytes", name, bytes)
		}
	}
	for _, name := range []string{"array", "object", "string"} {
		if writes, _ := f.update(func(d *Document) error { return d.Delete(at(name)) }); writes > 30 {
			t.Errorf("deleting the %s took %d writes", name, writes)
		}
		f.check()
	}
	f.update(func(d *Document) error { return d.DeleteRange(at("floats"), 1, 4999) })
	if rec, _ := f.stored(); rec.ID != 0 || f.text() != `{"floats":[0.5,4999.5]}` {
		t.Errorf("the rest of the document is %.100s, with the id %d", f.text(), rec.ID)
	}
	f.check()
}

// FuzzPage replaces one sub-key. If the verifier accepts the result, the document must be readable,
// and an edit must succeed or report corruption.
func FuzzPage(f *testing.F) {
	store := newSmallTree(f)
	rec, subs := store.stored()
	for i, s := range subs {
		f.Add(uint(i), s[1])
	}
	f.Fuzz(func(t *testing.T, replaced uint, value []byte) {
		replaced %= uint(len(subs))
		v, err := verify(rec)
		for i, s := range subs {
			if uint(i) == replaced {
				s[1] = value
			}
			err = cmp.Or(err, v.Sub(s[0], s[1]))
		}
		if cmp.Or(err, v.End()) != nil {
			return
		}
		txn := store.NewTxn()
		defer txn.Discard()
		txn.Lock([]uint16{store.key.Slot}, true)
		must(t, txn.PutSub(store.key.Slot, rec.ID, subs[replaced][0], value))
		d, err := Open(txn, store.key)
		must(t, err)
		parse(t, d.Root().String())
		if err := d.Set(at("b"), json.NullValue()); err != nil && !errors.Is(err, engine.ErrCorrupt) {
			t.Fatal(err)
		}
	})
}
