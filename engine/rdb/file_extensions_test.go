package rdb

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// none is Valkey's encoding of "no expiry".
var none = little(8, ^uint64(0))

// stream5 is a Redis 8.8 stream with an entry that a consumer has released.
var stream5 = "\x01" + blob(streamIDText(5, 1)) + blob(listpackOfTexts("2", "0", "1", "f", "0", "2", "0", "0", "v1", "4", "2", "1", "0", "v2", "4")) +
	"\x02\x06\x01\x05\x01\x00\x00\x02\x01\x05group\x06\x01\x02" +
	"\x02" + streamIDText(5, 1) + little(8, 1000) + "\x03" + streamIDText(6, 1) + little(8, 0) + "\x01" +
	"\x01\x05alice" + little(8, 2000) + little(8, 2500) + "\x01" + streamIDText(5, 1) +
	"\x01" + streamIDText(6, 1) + // released
	"\x40\x64\x32\x01\x02p1\x01\x03iid\x05\x01\x07\x02" // producers

const stream5Text = "5-1 [\"f\" \"v1\"]\n6-1 [\"f\" \"v2\"]\nlength 2 last 6-1 deleted 0-0 added 2\ngroup \"group\" 6-1 read 2\n" +
	"consumer \"alice\" seen 2000\npending 5-1 1000 3\nconsumer \"\" seen 0\npending 6-1 -1125899906842624 1\nidmp 100 s, 50\niid \"p1\" \"iid\" 5-1"

// newerForms are the encodings added since Redis 7.4, constructed from their descriptions.
var newerForms = []struct {
	name    string
	version int
	body    string
	want    string // "" if it is rejected as a payload
	inFile  string // the expected result in a file, if different
}{
	{"draft hash with expiring fields", 12, "\x16\x02\x00\x01a\x01x\x80\x00\x01\x00\x00\x01b\x01y", "\"a\" \"x\"\n\"b\" \"y\" until 65536", ""},
	{"draft packed hash with expiring fields", 12, "\x17" + blob(listpackOfTexts("a", "x", "0", "b", "y", "65536")), "\"a\" \"x\"\n\"b\" \"y\" until 65536", ""},
	{"stream of Redis 8.6", 13, "\x1a" + strings.Replace(stream5, "\x01"+streamIDText(6, 1)+"\x40\x64", "\x40\x64", 1), "", "damaged"},
	{"stream of Redis 8.8", 14, "\x1b" + stream5, stream5Text, ""},
	{"hash of a template, packed", 15, "\x1d\x00" + blob(listpackOfTexts("id", "name")) + blob(listpackOfTexts("7", "1", "ann")), "\"id\" \"1\"\n\"name\" \"ann\"", ""},
	{"hash of a template", 15, "\x1f\x01\x02\x02id\x04name\xc0\x01\x03ann", "\"id\" \"1\"\n\"name\" \"ann\"", ""},
	{"set with members that expire", 17, "\x23" + little(8, 1000) + "\x02\x00\x01a\x05\x01b", "\"a\"\n\"b\" until 1004", ""},
	{"packed set with members that expire", 17, "\x22" + little(8, 1000) + blob(listpackOfTexts("a", "0", "b", "1005", "3", "0")), "\"3\"\n\"a\"\n\"b\" until 1005", ""},
	{"Valkey hash", 80, "\x16\x02\x01a\x01x" + none + "\x01b\x01y" + little(8, 65536), "\"a\" \"x\"\n\"b\" \"y\" until 65536", ""},
	{"Valkey set with expiring members", 82, "\x18\x02\x01a" + none + "\x01b" + little(8, 65536), "\"a\"\n\"b\" until 65536", ""},
	{"Valkey set", 82, "\x18\x02\x01a" + none + "\x01b" + none, "\"a\"\n\"b\"", ""},
	{"array", 14, "\x1c\x03\x01\x05\x00\x00\x02hi\x01\x01" + little(8, 7) + "\x40\xff\x02" + double(1.5), "", "arrays"},
	{"roaring bitmap", 16, "\x21\x05\x03abc", "", "Roaring bitmaps"},
	{"rate limiter", 17, "\x24\x80\x00\x00\x00\x07", "", "rate limiters"},
	{"path hash", 81, "\x17\x01\x02/a\x02\x01f\x01v\x01g\x01w", "", "path hashes"},
}

// TestNewerPayloads checks that RESTORE accepts the payloads of newer releases for the supported
// types.
func TestNewerPayloads(t *testing.T) {
	t.Parallel()
	for _, c := range newerForms {
		v, err := Load(appendFooter([]byte(c.body), 0, uint16(c.version)), maxLen)
		if c.want == "" {
			if !errors.Is(err, ErrUnsupported) && !errors.Is(err, ErrFormat) {
				t.Errorf("%s: %v", c.name, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		} else if got, err := render(&v); err != nil || got != c.want {
			t.Errorf("%s: %v\n%s\nwant\n%s", c.name, err, got, c.want)
		}
	}
}

// TestNewerFiles checks that files of each version are read to the end, including all values of
// supported types.
func TestNewerFiles(t *testing.T) {
	t.Parallel()
	for _, c := range newerForms {
		if c.inFile == "damaged" || strings.HasPrefix(c.name, "hash of a template") { // these are encoded differently in files
			continue
		}
		head, others := fmt.Sprintf("REDIS%04d", c.version), "\xf1\xf2\x05\x02\x01a\x02bb\xf3\x01kmet\x02\x05\x00\xf4\x01\x02\x03"
		if isValkey(c.version) {
			head, others = fmt.Sprintf("VALKEY%03d", c.version), "\xf3\x03job\x01\x05\x40\xff\xf2*2\r\n$3\r\nDEL\r\n$2\r\nk2\r\n\xf4\x01\x02\x03"
		}
		f, err := OpenFile(strings.NewReader(fileOf(head, others, c.body[:1]+"\x01k"+c.body[1:], "\x00\x03end\x01v")), maxLen)
		if err != nil {
			t.Fatal(c.name, err)
		}
		want := c.want
		if c.inFile != "" {
			want = c.inFile
		}
		ended := false
		for {
			e, err := f.Next()
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Errorf("%s: %v", c.name, err)
				break
			}
			got := e.Unsupported
			switch {
			case e.Part == PartCommand:
				got, want = fmt.Sprint(e.Command), "[DEL k2]"
			case e.Key == "end":
				ended = true
				continue
			case e.Part == PartValue:
				v, err := Load([]byte(payloadOf(&e)), maxLen)
				if err != nil {
					t.Errorf("%s: %v", c.name, err)
				}
				if got, err = render(&v); err != nil {
					t.Errorf("%s: %v", c.name, err)
				}
			}
			if got != want {
				t.Errorf("%s: part %d\n%s\nwant\n%s", c.name, e.Part, got, want)
			}
			if want = c.want; c.inFile != "" {
				want = c.inFile
			}
		}
		if !ended {
			t.Errorf("%s: the last key is missing", c.name)
		}
	}
}

// TestTemplates reads hashes whose field names are stored in a template in the file.
func TestTemplates(t *testing.T) {
	t.Parallel()
	templates := "\xf2\x05\x02\x02id\x04name"
	file := fileOf("REDIS0015", templates, "\x1e\x01p"+blob(listpackOfTexts("5", "1", "ann")), "\x20\x01a\x05\xc0\x01\x03ann")
	f, err := OpenFile(strings.NewReader(file), maxLen)
	for range 2 {
		var e Entry
		if err == nil {
			e, err = f.Next()
		}
		if err != nil {
			t.Fatal(err)
		}
		v, err := Load([]byte(payloadOf(&e)), maxLen)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := render(&v); err != nil || got != "\"id\" \"1\"\n\"name\" \"ann\"" {
			t.Errorf("%s: %s, %v", e.Key, got, err)
		}
	}
	unknown := fileOf("REDIS0015", templates, "\x20\x01a\x06\xc0\x01\x03ann")
	if _, err := readParts(strings.NewReader(unknown), maxLen); err == nil || !strings.Contains(err.Error(), "unknown hash template 6") {
		t.Error(err)
	}
}

// TestLongValues checks that a value too large for a payload is returned as commands that recreate
// it, and that a caller can skip it.
func TestLongValues(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	n := soak.Size(5000, 300_000)
	element := func(i int) string { return fmt.Sprintf("element %08d", i) }
	var list, set, hash, zset, packed strings.Builder
	for i := range n {
		list.WriteString("\x01" + blob(element(i)))
		set.WriteString(blob(element(i)))
		hash.WriteString("\x00" + blob(element(i)) + "\x01v")
		zset.WriteString(blob(element(i)) + double(float64(i)))
	}
	var w listpackWriter
	w.reset()
	for i := range n {
		w.string([]byte(element(i)))
	}
	packed.Write(w.finish())
	count := string(appendLength(nil, uint64(n)))
	values := []string{
		"\x12\x01l" + count + list.String(), "\x02\x01s" + count + set.String(), "\x18\x01h" + little(8, 1000) + count + hash.String(),
		"\x05\x01z" + count + zset.String(), "\x12\x01p\x01\x02" + blob(packed.String()), "\x00\x03end\x01v",
	}
	names := map[string]string{"l": "RPUSH", "s": "SADD", "h": "HSET", "z": "ZADD", "p": "RPUSH"}
	width := map[string]int{"l": 1, "s": 1, "h": 2, "z": 2, "p": 1}
	for _, wanted := range []bool{true, false} {
		f, err := OpenFile(strings.NewReader(fileOf("REDIS0012", "\xfc"+little(8, 1<<42)+values[0], values[1], values[2], values[3], values[4], values[5])), 1<<29)
		if err != nil {
			t.Fatal(err)
		}
		f.maxPayload = soak.Size(64<<10, maxPayload)
		for {
			e, err := f.Next()
			if err == io.EOF {
				t.Fatal("the last key is missing")
			}
			if err != nil {
				t.Fatal(err)
			}
			if e.Key == "end" {
				break
			}
			if e.Part != PartLong {
				t.Fatalf("%s: got part %d, want PartLong", e.Key, e.Part)
			}
			if !wanted {
				continue
			}
			elements, first, last := 0, "", ""
			err = f.Commands(func(args []string) error {
				if first == "" {
					first = args[0]
				}
				last = args[0]
				if args[0] == names[e.Key] {
					if args[len(args)-width[e.Key]] == "" || len(args) > maxCommandArgs+2 {
						return fmt.Errorf("%d arguments", len(args))
					}
					elements += (len(args) - 2) / width[e.Key]
				}
				return nil
			})
			if err != nil || first != "DEL" || elements != n || (last == "PEXPIREAT") != (e.Key == "l") {
				t.Errorf("%s: %d elements, from %s to %s, %v", e.Key, elements, first, last, err)
			}
		}
		if _, err := f.Next(); err != io.EOF {
			t.Error(err)
		}
	}
}

// TestStoreRejects checks that Store rejects malformed values that were not validated earlier.
func TestStoreRejects(t *testing.T) {
	t.Parallel()
	p := newScratchStore(t)
	for _, c := range append(oldForms, newForms...) {
		if c.body[0] == kindString || len(c.body) > shortPayload {
			continue
		}
		for n := 1; n < len(c.body); n = n + 1 + n/64 {
			v, err := LoadToStore(nil, appendFooter([]byte(c.body[:n]), 0, Version), maxLen)
			if err == nil {
				err = p.store(&v)
			}
			if !errors.Is(err, ErrFormat) {
				t.Errorf("%s truncated to %d bytes: got %v, want ErrFormat", c.name, n, err)
			}
		}
	}
	for name, body := range map[string]string{"list": "\x01\x00", "set": "\x02\x00", "hash": "\x04\x00", "sorted set": "\x05\x00", "quicklist": "\x12\x00"} {
		v, err := LoadToStore(nil, appendFooter([]byte(body), 0, Version), maxLen)
		if err == nil {
			err = p.store(&v)
		}
		if !errors.Is(err, ErrFormat) {
			t.Errorf("empty %s: %v", name, err)
		}
	}
}

// TestLongStrings checks that a long string, compressed or not, is sent in small parts.
func TestLongStrings(t *testing.T) {
	t.Parallel()
	const size = 5 << 20
	rng := rand.New(rand.NewPCG(1, 2))
	var text, packed []byte
	for len(text) < size {
		if n := 1 + rng.IntN(32); len(text) < 300 || rng.IntN(3) > 0 { // literal bytes
			packed = append(packed, byte(n-1))
			for range n {
				text = append(text, byte(rng.Uint32()))
				packed = append(packed, text[len(text)-1])
			}
			continue
		}
		n, back := 9+rng.IntN(256), rng.IntN(min(len(text), 1<<13))
		packed = append(packed, 7<<5|byte(back>>8), byte(n-9), byte(back))
		for range n {
			text = append(text, text[len(text)-1-back])
		}
	}
	long := func(n int) string { return string(appendLength(nil, uint64(n))) }
	plain, compressed := long(len(text))+string(text), "\xc3"+long(len(packed))+long(len(text))+string(packed)
	for name, value := range map[string]string{"plain": plain, "compressed": compressed, "skipped": compressed} {
		file := fileOf("REDIS0011", "\xfc"+little(8, 1<<42)+"\x00\x01k"+value, "\x00\x03end\x01v")
		f, err := OpenFile(iotest.HalfReader(strings.NewReader(file)), 1<<29)
		if err != nil {
			t.Fatal(err)
		}
		e, err := f.Next()
		if err != nil || e.Part != PartLong || e.Length != int64(len(text)) {
			t.Fatalf("%s: part %d of %d bytes, %v", name, e.Part, e.Length, err)
		}
		var got, names []string
		if name != "skipped" {
			err = f.Commands(func(args []string) error {
				if names = append(names, args[0]); args[0] == "APPEND" {
					got = append(got, args[2])
				}
				return nil
			})
			if err != nil || strings.Join(got, "") != string(text) || names[0] != "DEL" || names[len(names)-1] != "PEXPIREAT" || len(got) < 3 {
				t.Errorf("%s: commands %q produce a different string: %v", name, names, err)
			}
		}
		if e, err = f.Next(); err != nil || e.Key != "end" {
			t.Errorf("%s: followed by %q, %v", name, e.Key, err)
		}
	}
}
