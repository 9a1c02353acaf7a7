package record

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/tools/seeds"
)

var errCommands = errors.New("not an export")

func read(text string) (records []*Record, err error) {
	isCommand := func(word string) bool { return strings.EqualFold(word, "set") || strings.EqualFold(word, "keys") }
	r, _, err := Open(bufio.NewReader(strings.NewReader(text)), Syntax{IsCommand: isCommand, IsWrite: isCommand})
	if err != nil {
		return nil, err
	}
	if r == nil {
		return nil, errCommands
	}
	r.Now = func() time.Time { return time.UnixMilli(2e12) }
	for {
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			return records, nil
		}
		if err != nil {
			return records, err
		}
		records = append(records, rec)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func encode(t *testing.T, format Format, records []*Record) string {
	t.Helper()
	var out bytes.Buffer
	w := NewWriter(&out, format)
	for _, r := range records {
		check(t, w.Write(r))
	}
	check(t, w.Close())
	return out.String()
}

var fragments = []string{
	"a", "key", "value", "base64", "=", "+", "-1", "@", "'", `"`, `\`, ",", ";", "\t", "\n", "\r", " ", "\x00", "\xff",
	"\x1b", "\x1a", "é", "😀", "\uFEFF", "\u2028", "\uFFFD", "＝", "{", "}", "#",
}

func randomText(rng *rand.Rand) (text []byte) {
	for range rng.IntN(4) {
		text = append(text, fragments[rng.IntN(len(fragments))]...)
	}
	return text
}

// randomDocument appends compact JSON.
func randomDocument(rng *rand.Rand, dst []byte, depth int) []byte {
	text := func() string { return strings.ToValidUTF8(string(randomText(rng)), ":]") }
	switch kind := rng.IntN(2 + 2*min(depth, 2)); kind {
	case 0:
		return append(dst, []string{"null", "true", "-1", "1.0", "1e-7", "18446744073709551615"}[rng.IntN(6)]...)
	case 1:
		return appendString(dst, text())
	default:
		brackets := []string{"[]", "{}"}[kind%2]
		dst = append(dst, brackets[0])
		for i := range rng.IntN(4) {
			if i > 0 {
				dst = append(dst, ',')
			}
			if brackets == "{}" {
				dst = append(appendString(dst, fmt.Sprint(text(), i)), ':')
			}
			dst = randomDocument(rng, dst, depth-1)
		}
		return append(dst, brackets[1])
	}
}

// randomRecords returns a value of each type, in parts that are small enough to split most.
func randomRecords(t *testing.T, rng *rand.Rand) (records []*Record) {
	t.Helper()
	expiry := func() int64 { return []int64{0, 0, 2e12 + rng.Int64N(1e9), math.MaxInt64}[rng.IntN(4)] }
	for _, typ := range []string{TypeString, TypeList, TypeSet, TypeZSet, TypeHash, TypeStream, TypeJSON, TypeSeries, TypeArray, "tally"} {
		head := Record{DB: rng.IntN(3), Key: string(randomText(rng)), Type: typ, ExpireAt: expiry()}
		b := NewBuilder(head, 8<<rng.IntN(8), func(r *Record) error {
			records = append(records, r)
			return nil
		})
		if typ == TypeStream {
			id := types.StreamID{Ms: rng.Uint64(), Seq: rng.Uint64()}
			check(t, errors.Join(b.Stream(id, id, rng.Uint64()), b.Group(randomText(rng), id, rng.Int64N(3)-1),
				b.Consumer(randomText(rng), 2e12, -1), b.Pending(id, -1<<50, 1), b.Pending(id, 2e12, 2)))
		}
		switch typ {
		case TypeJSON:
			check(t, b.Document(randomDocument(rng, nil, 3)))
		case TypeSeries:
			b.Series(&Series{
				Retention: rng.Int64(), Encoding: "compressed", IgnoreValue: 0.5, Labels: []string{string(randomText(rng)), "x"},
				Links: series.Links{Rules: []series.Rule{series.Rule{Dest: []byte("\xff"), Aggregator: chunk.Avg}.WithSince(7)}},
			})
		case TypeArray:
			b.NextIndex(rng.Uint64() >> rng.IntN(65))
		}
		for i := range 1 + rng.IntN(4) {
			name := fmt.Appendf(randomText(rng), "%d", i)
			switch typ {
			case TypeString:
				check(t, b.Text(randomText(rng)))
			case TypeList:
				check(t, b.Element(randomText(rng), nil, 0, 0))
			case TypeSet:
				check(t, b.Element(name, nil, 0, expiry()))
			case TypeZSet:
				scores := []float64{0, math.Inf(1), math.Inf(-1), rng.NormFloat64(), 5e-324, math.MaxFloat64}
				check(t, b.Element(name, nil, scores[rng.IntN(len(scores))], 0))
			case TypeHash:
				check(t, b.Element(name, randomText(rng), 0, expiry()))
			case TypeSeries:
				check(t, b.Sample(int64(i)<<60, rng.NormFloat64()))
			case TypeArray:
				check(t, b.Indexed(rng.Uint64()>>rng.IntN(64), randomText(rng)))
			case "tally":
				_, err := b.Write(name)
				check(t, err)
			case TypeStream:
				check(t, b.Entry(types.StreamID{Ms: uint64(i)}, [][]byte{randomText(rng), name, randomText(rng), name}))
			}
		}
		check(t, b.End())
	}
	return records
}

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range seeds.Cases(150) {
		want := randomRecords(t, rng)
		lines, table := encode(t, JSONL, want), encode(t, CSV, want)
		for _, text := range []string{lines, table, strings.ReplaceAll(table, "\n", "\r\n")} {
			if got, err := read(text); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("error %v; wrote\n%s\nread\n%s", err, text, encode(t, JSONL, got))
			}
		}
		for line := range strings.Lines(lines) {
			if !json.Valid([]byte(line)) || strings.ContainsFunc(line[:len(line)-1], isControl) {
				t.Fatalf("%q is not printable JSON", line)
			}
		}
		rows, err := csv.NewReader(strings.NewReader(table)).ReadAll()
		check(t, err)
		for _, row := range rows {
			for _, cell := range row {
				if strings.IndexAny(strings.TrimLeft(cell, " "), "=+-@\t\r") == 0 {
					t.Fatalf("a spreadsheet would run %q", cell)
				}
			}
		}
	}
}

// TestMutatedInput checks that the parsers never panic, and that whatever they accept survives
// another round trip.
func TestMutatedInput(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for i := range seeds.Cases(800) {
		text := encode(t, []Format{JSONL, CSV}[i%2], randomRecords(t, rng))
		for range 1 + rng.IntN(2) {
			at := rng.IntN(len(text))
			text = text[:at] + string(randomText(rng)) + text[min(at+rng.IntN(4), len(text)):]
		}
		records, err := read(text)
		if err != nil || len(records) == 0 {
			continue
		}
		first := encode(t, JSONL, records)
		if again, err := read(first); err != nil || encode(t, JSONL, again) != first {
			t.Fatalf("error %v after accepting %q", err, text)
		}
	}
}

func TestTruncation(t *testing.T) {
	t.Parallel()
	records := randomRecords(t, rand.New(rand.NewPCG(seeds.Next(t), 0)))
	text := encode(t, JSONL, records)
	for n := 1; n < len(text)-1; n += 1 + n%5 {
		if _, err := read(text[:n]); err == nil {
			t.Fatalf("accepted %q", text[:n])
		}
	}
	for _, format := range []Format{JSONL, CSV} {
		var out bytes.Buffer
		w := NewWriter(&out, format)
		check(t, errors.Join(w.Write(&Record{Key: "a", Type: TypeString}), w.Abort()))
		if _, err := read(out.String()); err == nil || !strings.Contains(err.Error(), "truncated") {
			t.Errorf("%q: got error %v", &out, err)
		}
	}
}

func utf16LE(text string) string {
	var p []byte
	for _, u := range utf16.Encode([]rune(text)) {
		p = append(p, byte(u), byte(u>>8))
	}
	return string(p)
}

func TestDialects(t *testing.T) {
	t.Parallel()
	want := []*Record{{Key: "a", Type: TypeString, Text: "1,5 €"}, {Key: "café", Type: TypeString, Text: "=2"}}
	for _, text := range []string{
		"key,value\na,\"1,5 €\"\ncafé,'=2\n",
		"\uFEFFKey;Value\r\na;1,5 €\r\n;\r\ncafé;=2",
		"sep=|\rkey|value\ra|1,5 €\r\rcafé|=2\r\x1a",
		"March;;\n;;\n VALUE ;Note;\"key\"\n1,5 €;x;a\n=2;;café\n",
		"Keys of March\n\nkey\tvalue\na\t1,5 €\ncafé\t=2\n",
		",key,value,ttl,\n0,a,\"1,5 €\",-1,\n,key,value,ttl,\n1,café,=2\n",
		"key, value\na, \"1,5 €\"\ncafé, =2\n",
		utf16LE("\uFEFFkey\tvalue\r\na\t1,5 €\r\ncafé\t=2\r\n"),
		"\uFEFF" + `{"Key":"a","value":"1,5 \u20ac","ttl":null}` + "\r\n\r\n{\n  \"value\": \"=2\",\n  \"key\": \"café\"\n}\n",
	} {
		if got, err := read(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: error %v, read\n%s", text, err, encode(t, JSONL, got))
		}
	}
	got, err := read("key,value,TTL,Expires At\na,1,60,\nb,2,,2033-05-18 05:34:20 +02:00\n")
	if err != nil || got[0].ExpireAt != 2e12+60_000 || got[1].ExpireAt != got[0].ExpireAt {
		t.Errorf("error %v, read\n%s", err, encode(t, JSONL, got))
	}
}

func TestRejectedInput(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"SET\tkey\tvalue\n":                                  errCommands.Error(),
		"*1\r\n$9\r\nkey,value\r\n":                          errCommands.Error(),
		"name,email\na,b\n":                                  `line 1: "name,email" is neither a command nor the header`,
		"key,value\na,1,5\n":                                 `line 2: the row has more cells than the header, from "5"`,
		"key,value\na,\"1\nb,2\n":                            "line 2: the quote before",
		"key,value\na,\"1\"2\n":                              `line 2: "2" follows the closing quote`,
		"key,value\na;1\n":                                   `line 2: the row "a;1" lacks a key or a value`,
		"key,value\n,1\n":                                    "line 2: the row has no key",
		"key,value\nkey,value\n":                             "line 2: \"key\" may be a key or a repeated header",
		"key,value,db\na,1":                                  "line 2: the file is truncated",
		"key,value,Value\n":                                  `line 1: the column "Value" appears twice`,
		"key,value,ttl\na,1,1900000000000\n":                 `line 2: "ttl" is in seconds`,
		"key,value,ttl_ms\n":                                 `line 1: the column "ttl_ms" is not a known name`,
		"key;value;ttl\na;1;3.000\n":                         `line 2: "ttl": expected a whole number`,
		"key,value,expires_at\na,1,01/02/2030\n":             `found "01/02/2030"`,
		"key,value,expires_at\na,1,47000\n":                  `found "47000"`,
		"key,value\né,1\n\xe9,2\n":                           `line 3: "\xe9" is not UTF-8`,
		"key,value\na,\xcf\xf0\xe8\xe2\xe5\xf2\n":            "pass --encoding",
		utf16LE("key,value\na,1\n"):                          "pass --encoding utf-16le",
		"key,type,value\na,list,x\n":                         "line 2: the value of a list must be JSON",
		`[{"key":"a"}]`:                                      "expected one object",
		`{"key":"a"}`:                                        `"value": expected a string`,
		`{"key":"a","value":"\ud800"}`:                       "half of a character",
		`{"key":"a","key":"b","value":""}`:                   "appears twice",
		`{"key":"a","type":"set","value":[]}`:                "cannot be empty",
		`{"key":"a","value":"","part":2,"more":false}`:       "lacks the parts before it",
		`{"key":"a","value":"","part":1,"more":true}`:        "truncated after part 1",
		`{"key":"a","type":"zset","value":{"member":"nan"}}`: "expected a score",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", text, err, want)
		}
	}
}
