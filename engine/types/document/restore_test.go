package document

import (
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/seeds"
)

// restore replaces the document with the text that input returns for it.
func (f *fixture) restore(window int, input func(d *Document) io.Reader) error {
	return f.Update(func(t *engine.Txn) error {
		t.WriteInParts(16 * f.limits.page)
		_, err := t.Delete(f.key)
		must(f.t, err)
		d, err := Open(t, f.key)
		must(f.t, err)
		d.limits = f.limits
		if err := d.restore(input(d), window); err != nil {
			return err
		}
		return d.Save()
	}, f.key)
}

func (f *fixture) restoreText(text string, window int) error {
	return f.restore(window, func(*Document) io.Reader { return strings.NewReader(text) })
}

func TestRestore(t *testing.T) {
	t.Parallel()
	g := generator{rand.New(rand.NewPCG(seeds.Next(t), 0))}
	f := newFixture(t, &tinyLimits)
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	texts := []string{
		nested(json.MaxDepth), `{"` + strings.Repeat(`é\n`, 99) + `":[` + repeated("%d.5", 99) + `,"x"]}`,
		"[" + strings.Repeat(" ", 200) + "]", `{"":{"":"` + strings.Repeat("x", 300) + `"}}`,
	}
	for range seeds.Cases(60) {
		texts = append(texts, strings.NewReplacer("😀", `\ud83d\ude00`, ",", " ,\n").Replace(g.value(g.IntN(200)).String()))
	}
	for _, text := range texts {
		must(t, f.restoreText(text, 32+g.IntN(100)))
		if got, want := f.text(), parse(t, text).String(); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
		f.check()
	}
	members := repeated(`"%d":0`, 99)
	for _, text := range []string{
		nested(json.MaxDepth + 1), "{" + members, "{" + members + ",}", "{" + members + "}1", "[" + members + "]",
		"{" + members + `,"0":1}`, "{" + members + ",1:" + nested(99) + "}", `"` + strings.Repeat("x", 99) + "\xff\"",
	} {
		if err := f.restoreText(text, 32); !errors.Is(err, types.ErrRDBFormat) {
			t.Errorf("%s: got %v", text, err)
		}
	}
	f.check()
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestRestoreStoresWhileItReads(t *testing.T) {
	t.Parallel()
	const window, limit = 4 << 10, 256 << 10
	f := newFixture(t, &defaultLimits)
	text := `{"a":"` + strings.Repeat("x", 2*limit) + `","b":{` + repeated(`"%0100d":1`, 5000) + `},"c":[` + repeated(`"%0100d"`, 5000) + "]}"
	in, unstored := strings.NewReader(text), 0
	must(t, f.restore(window, func(d *Document) io.Reader {
		stored, read := d.header.Bytes, 0
		return readerFunc(func(p []byte) (int, error) {
			if d.header.Bytes != stored {
				stored, read = d.header.Bytes, 0
			}
			read += len(p)
			unstored = max(unstored, read)
			return in.Read(p)
		})
	}))
	if got := f.text(); got != text || unstored > 8*window {
		t.Errorf("got %d of %d bytes, and read %d bytes without storing any", len(got), len(text), unstored)
	}
}

// limitMeter is an engine.Meter that never refunds.
type limitMeter struct{ left int }

var errNoMemory = errors.New("no memory")

func (m *limitMeter) Charge(n int) error   { m.left -= n; return m.Err() }
func (m *limitMeter) TryCharge(n int) bool { return n <= m.left && m.Charge(n) == nil }
func (m *limitMeter) Refund(int)           {}

func (m *limitMeter) Err() error {
	if m.left < 0 {
		return errNoMemory
	}
	return nil
}

// A compressed payload can have a name that is far longer than the request.
func TestRestoreStopsReadingALongName(t *testing.T) {
	t.Parallel()
	f := newFixture(t, &defaultLimits)
	for _, c := range []struct {
		memory, maxRead int
		want            error
	}{{1 << 20, 1 << 20, errNoMemory}, {1 << 30, engine.MaxElement + 1<<20, engine.ErrElement}} {
		read := 0
		err := f.restore(4<<10, func(d *Document) io.Reader {
			d.txn.StartMeter(&limitMeter{c.memory})
			return io.MultiReader(strings.NewReader(`{"`), readerFunc(func(p []byte) (int, error) {
				if read += len(p); read > c.maxRead {
					return 0, io.ErrUnexpectedEOF
				}
				return copy(p, strings.Repeat("x", len(p))), nil
			}))
		})
		if !errors.Is(err, c.want) {
			t.Errorf("got %v after %d bytes, want %v", err, read, c.want)
		}
	}
}

// FuzzRestore checks that only valid text is restored, and that the result is well formed.
func FuzzRestore(f *testing.F) {
	f.Add(`{"a":[1,2.5,"\ud83d\ude00 and é\n",{"b":null}], "0123456789abcdefgh" : "0123456789abcdefgh"} `)
	store := newFixture(f, &tinyLimits)
	f.Fuzz(func(t *testing.T, text string) {
		store.t = t
		if err := store.restoreText(text, 16); err == nil && store.text() != parse(t, text).String() {
			t.Fatalf("got %s", store.text())
		}
		store.check()
	})
}
