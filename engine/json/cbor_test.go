package json

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"github.com/cairndb/cairn/tools/seeds"
)

// cborCases maps hexadecimal CBOR to its text.
var cborCases = map[string]string{
	"17": `23`, "190100": `256`, "1bffffffffffffffff": `18446744073709551615`, "3b7fffffffffffffff": `-9223372036854775808`,
	"83f4f5f6": `[false,true,null]`, "f98000": `-0.0`, "f92e66": `0.0999755859375`, "fa3dcccccd": `0.10000000149011612`,
	"fb3fb999999999999a": `0.1`, "60": `""`, "652200c3a95c": `"\"\u0000é\\"`, "a26162806161a0": `{"b":[],"a":{}}`,
	"bf7f6161606162ff9f0102ffff": `{"ab":[1,2]}`,

	"d84040": `[]`, "d84042ff01": `[255,1]`, "d84842ff01": `[-1,1]`, "d84542feff": `[65534]`, "d84d42feff": `[-2]`,
	"d84644feffffff": `[4294967294]`, "d84e44feffffff": `[-2]`,
	"d84748feffffffffffffff": `[18446744073709551614]`, "d84f48feffffffffffffff": `[-2]`,
	"d85444662e00bc": `[0.1,-1.0]`, "da0001000042cd3d": `[0.1]`, "d85544cdcccc3d": `[0.1]`, "d856489a9999999999b93f": `[0.1]`,
}

func fromHex(t testing.TB, s string) []byte {
	t.Helper()
	data, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// convertCBOR returns the text for data, and checks that the result is either JSON or ErrCBOR.
func convertCBOR(t *testing.T, data []byte) (string, error) {
	t.Helper()
	text, err := io.ReadAll(NewCBORReader(iotest.HalfReader(bytes.NewReader(data))))
	if err == nil && utf8.Valid(text) {
		_, err = Parse(text)
	}
	if err != nil && !errors.Is(err, ErrCBOR) {
		t.Fatalf("%x: %v", data, err)
	}
	return string(text), err
}

func TestCBOR(t *testing.T) {
	t.Parallel()
	cases := maps.Clone(cborCases)
	cases[strings.Repeat("81", MaxDepth)+"60"] = strings.Repeat("[", MaxDepth) + `""` + strings.Repeat("]", MaxDepth)
	for data, want := range cases {
		if got, err := convertCBOR(t, fromHex(t, data)); got != want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", data, got, err, want)
		}
	}
	for cause, cases := range map[string][]string{
		"unexpected end":  {"", "7bffffffffffffffff61", "9bffffffffffffffff01", "bb8000000000000000", "d8405bffffffffffffffff"},
		"unexpected byte": {"1c", "1f", "f7", "ff", "81ff", "bf60ff", "d8405f"},
		"nesting":         {strings.Repeat("81", 1e5), strings.Repeat("a160", MaxDepth) + "d84040"},
		"not finite":      {"f97c00", "fa7fc00000", "d85442007c", "d855440000807f"},
		"malformed":       {"d8454101", "d84001", "7f01ff", "7f7fffff"},
		"tag":             {"4101", "c660"},
		"not a string":    {"a10101"},
		"out of range":    {"3b8000000000000000"},
		"data follows":    {"0101"},
	} {
		for _, data := range cases {
			if _, err := convertCBOR(t, fromHex(t, data)); err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%.40s: got %v, want %s", data, err, cause)
			}
		}
	}
}

// randomCBOR appends an item that nests the given cases, and returns its text.
func randomCBOR(t *testing.T, rng *rand.Rand, data []byte, cases []string, depth int) (_ []byte, text string) {
	if depth == 0 {
		c := cases[rng.IntN(len(cases))]
		return append(data, fromHex(t, c)...), cborCases[c]
	}
	major, items := byte(cborArray+rng.IntN(2)), make([]string, rng.IntN(6))
	data = append(data, major<<5|byte(len(items)))
	for i := range items {
		if major == cborMap {
			name := bytes.Repeat([]byte("€\n."), rng.IntN(1<<rng.IntN(10)))
			data = append(binary.BigEndian.AppendUint16(append(data, 0x79), uint16(len(name))), name...)
			items[i] = string(AppendQuoted(nil, name)) + ":"
		}
		data, text = randomCBOR(t, rng, data, cases, rng.IntN(depth))
		items[i] += text
	}
	return data, cborDelimiters[major][:1] + strings.Join(items, ",") + cborDelimiters[major][1:]
}

func TestRandomCBOR(t *testing.T) {
	t.Parallel()
	rng, cases := rand.New(rand.NewPCG(seeds.Next(t), 0)), slices.Sorted(maps.Keys(cborCases))
	for range seeds.Cases(500) {
		data, want := randomCBOR(t, rng, nil, cases, rng.IntN(5))
		if got, err := convertCBOR(t, data); got != want || err != nil {
			t.Fatalf("%x: got %s, %v, want %s", data, got, err, want)
		}
		i := rng.IntN(len(data))
		if _, err := convertCBOR(t, data[:i]); err == nil {
			t.Fatalf("%x is truncated, but was accepted", data[:i])
		}
		data[i] = byte(rng.Uint32())
		_, _ = convertCBOR(t, data)
	}
}

func FuzzCBOR(f *testing.F) {
	for data := range cborCases {
		f.Add(fromHex(f, data))
	}
	f.Fuzz(func(t *testing.T, data []byte) { _, _ = convertCBOR(t, data) })
}
