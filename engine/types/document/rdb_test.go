package document

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/seeds"
)

// fields is a types.RDBReader for a list of ints, floats and strings.
type fields struct {
	types.RDBReader // nil: supplies the methods that this package does not call
	version         int
	rest            []any
	err             error
}

func nextField[T any](f *fields) (v T) {
	ok := false
	if f.err == nil && len(f.rest) > 0 {
		v, ok = f.rest[0].(T)
		f.rest = f.rest[1:]
	}
	if !ok {
		f.err = types.ErrRDBFormat
	}
	return v
}

func (f *fields) Version() int     { return f.version }
func (f *fields) Uint() uint64     { return uint64(f.Int()) }
func (f *fields) Int() int64       { return int64(nextField[int](f)) }
func (f *fields) Float64() float64 { return nextField[float64](f) }
func (f *fields) Bytes() []byte    { return []byte(nextField[string](f)) }
func (f *fields) Err() error       { return f.err }

func (f *fields) Stream() (uint64, io.Reader) {
	p := f.Bytes()
	return uint64(len(p)), bytes.NewReader(p)
}

func TestDecodeVersions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, &defaultLimits)
	const malformed = "rdb: bad data format"
	for _, c := range []struct {
		version int
		fields  []any
		want    string
	}{
		{3, []any{`{"a":1.0}`}, `{"a":1.0}`},
		{2, []any{`[1]`, 0}, `[1]`},
		{2, []any{`[2]`, 1, "index", "field"}, `[2]`},
		{0, []any{0x20, 2, 0x80, `"`, 0x40, 4, 1, 4, 2.0, 8, -3, 0x10, "0", 0x80, "b", 2, "é"}, `{"\"":[null,2.0,-3,false],"b":"é"}`},
		{0, []any{4, math.NaN()}, malformed},
		{0, []any{0x40, math.MaxInt, 1}, malformed},
		{0, append(slices.Repeat([]any{0x40, 1}, 129), 1), malformed},
		{3, []any{`[1`}, malformed},
		{4, []any{"\xa2\x61b\xf9\x3c\x00\x61a\xd8\x48\x42\xff\x07"}, `{"b":1.0,"a":[-1,7]}`},
		{4, []any{"\x7a\x00\x03\x00\x00" + strings.Repeat("€", 1<<16)}, `"` + strings.Repeat("€", 1<<16) + `"`},
		{4, []any{"\x82\x01"}, malformed + ": invalid CBOR document: unexpected end of the data"},
		{5, nil, malformed + ": unknown JSON encoding 5"},
	} {
		r := &fields{version: c.version, rest: c.fields}
		err := f.Update(func(t *engine.Txn) error { return decode(r, t, f.key) }, f.key)
		got := f.text()
		if err = cmp.Or(r.err, err); err != nil {
			got = err.Error()
		} else if len(r.rest) > 0 {
			t.Errorf("%v: fields remain", c.fields)
		}
		if got != c.want {
			t.Errorf("%v: got %s, want %s", c.fields, got, c.want)
		}

		r = &fields{version: c.version, rest: c.fields}
		err = commands(r, "k", func(args ...string) error {
			got = args[len(args)-1]
			return nil
		})
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%v as commands: got %s, want %s", c.fields, got, c.want)
		}
	}
}

// parsePath parses the paths that textCommands writes.
func parsePath(t *testing.T, path string) (l json.Location) {
	for rest := []byte(path[1:]); len(rest) > 0; {
		n := valueLen(rest[1:], false)
		v := parse(t, string(rest[1:1+n]))
		l, rest = append(l, json.Step{Name: v.Bytes(), Index: int(v.Int())}), rest[n+2:]
	}
	return l
}

// run executes a command that textCommands has emitted.
func run(t *testing.T, d *Document, args []string) (err error) {
	l := parsePath(t, args[2])
	for i := 3; i < len(args) && err == nil; i++ {
		var v json.Value
		if v, err = json.Parse([]byte(args[i])); err != nil {
			return err
		}
		switch args[0] {
		case "JSON.STRAPPEND":
			err = d.AppendString(l, v.Bytes())
		case "JSON.ARRAPPEND":
			err = d.Insert(l, d.Root().At(l).Len(), v)
		default:
			err = d.Set(parsePath(t, args[i-1]), v)
			i += 2
		}
	}
	return err
}

// replay runs the commands for a text, and returns the resulting text.
func replay(t *testing.T, f *fixture, text string, window int) (string, error) {
	txn := f.NewTxn()
	defer txn.Discard()
	txn.Lock([]uint16{f.key.Slot}, true)
	d, err := Open(txn, f.key)
	must(t, err)
	d.limits = f.limits
	err = textCommands(strings.NewReader(text), window, "k", func(args ...string) error {
		for _, a := range args {
			if len(a) > window+len(`""`) && a[0] != '$' {
				return fmt.Errorf("an argument has %d bytes", len(a))
			}
		}
		return run(t, d, args)
	})
	return d.Root().String(), err
}

func TestTextCommands(t *testing.T) {
	t.Parallel()
	g := generator{rand.New(rand.NewPCG(seeds.Next(t), 0))}
	f := newFixture(t, &tinyLimits)
	for range seeds.Cases(100) {
		want := g.value(g.IntN(200)).String()
		text := strings.NewReplacer("😀", `\ud83d\ude00`, ",", " ,\n").Replace(want)
		if got, err := replay(t, f, text, 90+g.IntN(30)); got != want || err != nil {
			t.Fatalf("got %s, %v, want %s", got, err, want)
		}
	}
	if _, err := replay(t, f, strings.Repeat("[", 200), 16); !errors.Is(err, types.ErrRDBFormat) {
		t.Errorf("deep nesting: got %v", err)
	}
}

// FuzzTextCommands checks that the commands succeed only for valid text, and then recreate it.
func FuzzTextCommands(f *testing.F) {
	f.Add(`{"a":[1,2.5,"\ud83d\ude00 and é\n",{"b":null}], "c" : "0123456789abcdefgh"} `)
	f.Add(`[[[1,2,3,4,5,6,7,8,9],],"0123456789abcdefgh]`)
	store := newFixture(f, &tinyLimits)
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := replay(t, store, text, 16); err == nil && got != parse(t, text).String() {
			t.Fatalf("got %s", got)
		}
	})
}

// FuzzDecodeTree checks that the conversion of tagged nodes yields valid text. Each byte of the
// input is a field.
func FuzzDecodeTree(f *testing.F) {
	f.Add([]byte{0x20, 2, 0x80, 'a', 0x40, 2, 1, 8, 3, 0x80, 'b', 4, 0xF0})
	f.Fuzz(func(t *testing.T, data []byte) {
		r := &fields{}
		for _, b := range data {
			switch {
			case b >= 0xF0:
				r.rest = append(r.rest, 1/float64(0xFF-b))
			case b > 0x40 && b < 0x80:
				r.rest = append(r.rest, string(rune(b)))
			default:
				r.rest = append(r.rest, int(b))
			}
		}
		if text, err := appendNode(nil, r, 0); err == nil {
			parse(t, string(text))
		}
	})
}
