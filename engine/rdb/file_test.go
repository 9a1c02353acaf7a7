package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/cairndb/cairn/tools/seeds"
)

// fileOf builds a file from parts and appends its checksum.
func fileOf(head string, parts ...string) string {
	p := []byte(head + strings.Join(parts, "") + "\xff")
	return string(binary.LittleEndian.AppendUint64(p, checksum(p)))
}

// readParts formats the contents of a file, showing only the length of each payload.
func readParts(in io.Reader, limit int) (string, error) {
	f, err := OpenFile(in, limit)
	var b strings.Builder
	for err == nil {
		var e Entry
		if e, err = f.Next(); err != nil {
			break
		}
		fmt.Fprintf(&b, "%d %s db%d %q %d: %d\n", e.Part, e.Module, e.Database, e.Key, e.ExpireAt, len(e.value))
	}
	if err == io.EOF {
		rest, _ := io.ReadAll(f.Rest())
		return fmt.Sprintf("%s%d bytes, then %q", b.String(), f.Offset(), rest), nil
	}
	return b.String(), err
}

// TestFileForms checks that for each kind of value, the payload read matches the one written to the
// file.
func TestFileForms(t *testing.T) {
	t.Parallel()
	forms := append(oldForms, newForms...)
	var parts []string
	for _, c := range forms {
		parts = append(parts, c.body[:1]+blob(c.name)+c.body[1:])
	}
	in := strings.NewReader(fileOf("REDIS0012", parts...))
	f, err := OpenFile(iotest.HalfReader(in), maxLen)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range forms {
		e, err := f.Next()
		if err != nil || e.Key != c.name {
			t.Fatalf("%s: %q, %v", c.name, e.Key, err)
		}
		if want := appendFooter([]byte(c.body), 0, payloadVersion(c.body[0])); payloadOf(&e) != string(want) {
			t.Errorf("%s: got payload %.200q, want %.200q", c.name, payloadOf(&e), want)
		}
	}
	if _, err := f.Next(); err != io.EOF {
		t.Error(err)
	}
}

// partsFile has a record for each opcode.
var partsFile = fileOf("REDIS0011", "\xfa\x09redis-ver\x057.2.4", "\xfa\x0aredis-bits\xc0\x40",
	"\xf5\x0d#!lua name=ab", // a library
	"\xf7"+moduleID+"\x02\x02\x02\x07\x05\x03abc\x03\x00\x00\x80\x3f\x04"+little(8, 1)+"\x00",
	"\xfe\x00\xfb\x03\x02\xf4\x01\x03\x02",
	"\x00\x01a\x01x",
	"\xfc"+little(8, 1<<42)+"\xf8\x05\x00\xc1\x39\x30\x01y",
	"\xfd"+little(4, 1<<31)+"\xf9\xff\x00\xc3\x05\x0a\x00a\xe0\x00\x00\x01z",
	"\xfe\x0f",
	"\x07\x01m"+moduleID+"\x01\x07\x05\x03abc\x00",
	"\x02\x01s\x01\x40\xc8"+strings.Repeat("v", 200),
)

// moduleID is the ID of "ReJSON-RL", version 3.
var moduleID = func() string {
	id := uint64(0)
	for _, c := range "ReJSON-RL" {
		id = id<<6 | uint64(strings.IndexRune("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_", c))
	}
	return string(appendLength(nil, id<<10|3))
}()

func TestFileParts(t *testing.T) {
	t.Parallel()
	want := fmt.Sprintf(`4  db0 "" 0: 0
3 ReJSON-RL db0 "" 0: 22
6  db0 "a" 0: 2
6  db0 "12345" 4398046511104: 2
6  db0 "aaaaaaaaaa" 2147483648000: 2
2 ReJSON-RL db15 "m" 0: 0
1  db15 "s" 0: 0
%d bytes, then "*1"`, len(partsFile))
	for name, in := range map[string]io.Reader{
		"whole":        strings.NewReader(partsFile + "*1"),
		"byte by byte": iotest.OneByteReader(strings.NewReader(partsFile + "*1")),
	} {
		if got, err := readParts(in, 200); err != nil || got != want {
			t.Errorf("%s: %v\n%s\nwant\n%s", name, err, got, want)
		}
	}
}

// TestFileTruncated checks that truncation at any offset is reported, with the offset.
func TestFileTruncated(t *testing.T) {
	t.Parallel()
	for n := range len(partsFile) {
		got, err := readParts(strings.NewReader(partsFile[:n]), maxLen)
		if !errors.Is(err, ErrTruncated) || !strings.Contains(err.Error(), fmt.Sprintf("byte %d, after %d keys", n, strings.Count(got, ": ")-min(strings.Count(got, "db0 \"\""), 2))) {
			t.Errorf("truncated at %d: got %v after\n%s", n, err, got)
		}
	}
	broken := errors.New("broken")
	if _, err := readParts(io.MultiReader(strings.NewReader(partsFile[:200]), iotest.ErrReader(broken)), maxLen); !errors.Is(err, broken) {
		t.Error(err)
	}
}

// TestFileCorruption checks that a change to any byte is detected, at the latest by the checksum.
func TestFileCorruption(t *testing.T) {
	t.Parallel()
	for i := range partsFile {
		bad := []byte(partsFile)
		bad[i] ^= 0x40
		if got, err := readParts(bytes.NewReader(bad), maxLen); err == nil {
			t.Errorf("byte %d is %#x: no error after\n%s", i, bad[i], got)
		}
	}
	for name, c := range map[string]struct{ file, want string }{
		"newer":                {"REDIS0099\xff", "version 99"},
		"between":              {"REDIS0079\xff", "version 79"},
		"compressed":           {"VCS\x01\x01\x00\x01....", "whole-file RDB compression is not supported"},
		"no digits":            {"REDIS00x1\xff", "not an RDB file header"},
		"unknown kind":         {"REDIS0011\x62\x01a\x01b", "byte 10, after 0 keys: 98 is neither"},
		"old module value":     {"REDIS0008\x06\x01a\x01b", "release candidates"},
		"invalid encoding":     {"REDIS0011\x00\x01a\xc7", `in the value of "a": invalid string encoding 0xc7`},
		"missing length":       {"REDIS0011\x01\x01a\xc0" + strings.Repeat("x", 9), "expected a length, found 0xc0"},
		"unknown length":       {"REDIS0011\xfe\x82", "invalid length encoding 0x82"},
		"invalid module field": {"REDIS0011\x07\x01a" + moduleID + "\x09", "invalid module field type 9"},
	} {
		if _, err := readParts(strings.NewReader(c.file), maxLen); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestFileWithoutChecksum reads files older than version 5, and files written with rdbchecksum off.
func TestFileWithoutChecksum(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"REDIS0004\x00\x01a\x01x\xff", "REDIS0009\x00\x01a\x01x\xff" + little(8, 0)} {
		if got, err := readParts(strings.NewReader(file), maxLen); err != nil || !strings.HasPrefix(got, `6  db0 "a" 0: 2`) {
			t.Errorf("%q: %v\n%s", file, err, got)
		}
	}
}

// FuzzFile checks that reading any input terminates, with payloads no longer than the file and no
// more commands than it can encode.
func FuzzFile(f *testing.F) {
	f.Add([]byte(partsFile), false)
	for _, c := range append(oldForms, newForms...) {
		f.Add([]byte(fileOf("REDIS0012", c.body[:1]+"\x01k"+c.body[1:])), true)
	}
	for _, c := range newerForms {
		head := fmt.Sprintf("REDIS%04d", c.version)
		if isValkey(c.version) {
			head = fmt.Sprintf("VALKEY%03d", c.version)
		}
		f.Add([]byte(fileOf(head, "\xf2\x05\x01\x01f", c.body[:1]+"\x01k"+c.body[1:])), true)
	}
	f.Fuzz(checkFile)
}

// TestFileMutations runs the checks of FuzzFile on files with deterministic pseudo-random
// corruption.
func TestFileMutations(t *testing.T) {
	t.Parallel()
	var redis, valkey []string
	for _, c := range append(oldForms, newForms...) {
		redis = append(redis, c.body[:1]+"\x01k"+c.body[1:])
	}
	for _, c := range newerForms {
		if part := c.body[:1] + "\x01k" + c.body[1:]; isValkey(c.version) {
			valkey = append(valkey, part)
		} else if c.want != "" || c.inFile != "damaged" {
			redis = append(redis, part)
		}
	}
	r := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for n := range 3000 {
		head, parts := "REDIS0017", redis
		if n%4 == 0 {
			head, parts = "VALKEY082", valkey
		}
		file := []byte(fileOf(head, "\xf2\x05\x01\x01f", parts[r.IntN(len(parts))], parts[r.IntN(len(parts))]))
		for range 1 + r.IntN(4) {
			at := 9 + r.IntN(len(file)-9)
			switch r.IntN(3) {
			case 0:
				file[at] = byte(r.Uint32())
			case 1:
				file[at] ^= 1 << r.IntN(8)
			default:
				file = append(file[:at], file[min(at+r.IntN(9), len(file)):]...)
			}
			if len(file) < 10 {
				break
			}
		}
		checkFile(t, file, n%2 == 0)
	}
}

// payloadOf returns the RESTORE payload of an entry, or "" if it has no value.
func payloadOf(e *Entry) string {
	if e.Part != PartValue && e.Part != PartString {
		return ""
	}
	var bare strings.Builder
	e.Bare(&bare)
	payload, _ := PayloadOf(bare.String())
	return payload
}

func checkFile(t *testing.T, file []byte, long bool) {
	in, err := OpenFile(bytes.NewReader(file), maxLen)
	if in != nil && long {
		in.maxPayload = 16
	}
	for err == nil {
		var e Entry
		if e, err = in.Next(); len(payloadOf(&e)) > len(file)*lzfRatio+footerLen {
			t.Fatalf("decoded %d bytes from %q", len(payloadOf(&e)), file)
		}
		if err == nil && e.Part == PartValue {
			_, _ = Load([]byte(payloadOf(&e)), maxLen)
		}
		if err != nil || e.Part != PartLong {
			continue
		}
		commands := 0
		err = in.Commands(func([]string) error {
			commands++
			return nil
		})
		if commands > len(file)+4 {
			t.Fatalf("generated %d commands from %q", commands, file)
		}
	}
	if in != nil && in.Offset() > int64(len(file)) {
		t.Fatalf("offset %d is beyond the end of %q", in.Offset(), file)
	}
}
