package rdb

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/cairndb/cairn/engine/types/example"
)

func TestModuleID(t *testing.T) {
	t.Parallel()
	id := encodeModuleID("ReJSON-RL", 3)
	if got := string(appendLength(nil, id)); got != moduleID || moduleName(id) != "ReJSON-RL" {
		t.Errorf("got %x for %s, want %x", got, moduleName(id), moduleID)
	}
}

func TestFields(t *testing.T) {
	t.Parallel()
	for kind, want := range map[byte]string{
		kindModule2: moduleID + "\x02\x07" + "\x02\x81\xff\xff\xff\xff\xff\xff\xff\xfe" + "\x03\x00\x00\x80\x3f" + "\x04" + double(1.5) + "\x05\x03abc" + "\x00",
		kindArray:   "\x07" + little(8, 1<<64-2) + "\x00\x00\x80\x3f" + double(1.5) + "\x03abc",
	} {
		w := fieldWriter{w: &writer{limit: 100}, tagged: kind == kindModule2}
		if w.tagged {
			w.w.raw([]byte(moduleID))
		}
		w.Uint(7)
		w.Int(-2)
		w.Float32(1)
		w.Float64(1.5)
		w.Bytes([]byte("abc"))
		if w.begin(moduleEnd, 0); string(w.w.buf) != want || w.Err() != nil {
			t.Errorf("kind %d: wrote %x, want %x: %v", kind, w.w.buf, want, w.Err())
		}
		read := func(body string) (string, error) {
			r := newFieldReader(&Value{kind: kind, version: 3, body: []byte(body), maxLen: 100}, nil)
			return fmt.Sprint(r.Version(), r.Uint(), r.Int(), r.Float32(), r.Float64(), r.Bytes()), r.finish(nil)
		}
		if got, err := read(want); got != "3 7 -2 1 1.5 [97 98 99]" || err != nil {
			t.Errorf("kind %d: read %s, %v", kind, got, err)
		}
		for _, body := range []string{want[:len(want)-1], want + "\x00"} {
			if _, err := read(body); !errors.Is(err, ErrFormat) {
				t.Errorf("kind %d: %x: got %v, want ErrFormat", kind, body, err)
			}
		}
	}
}

// TestLongModuleValue checks that a long value of a registered type is converted to commands, or
// skipped, regardless of where its parts end.
func TestLongModuleValue(t *testing.T) {
	t.Parallel()
	tally := fieldCodec(example.Code)
	value := string(appendLength(nil, encodeModuleID(tally.Module, tally.Version))) + "\x02\x05"
	want := []string{"DEL a"}
	for i := 1; i <= 5; i++ {
		value += fmt.Sprintf("\x05\x02n%d\x02%c", i, i)
		want = append(want, fmt.Sprintf("TALLY.ADD a n%d %d", i, i))
	}
	want = append(want, "PEXPIREAT a 77")
	file := fileOf("REDIS0011", "\xfc"+little(8, 77)+"\x07\x01a"+value+"\x00", "\x07\x01b"+value+"\x00", "\x00\x01c\x01v")
	open := func(limit int) *File {
		f, err := OpenFile(iotest.OneByteReader(strings.NewReader(file)), limit)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	expect := func(f *File, key string, part Part) {
		t.Helper()
		if e, err := f.Next(); err != nil || e.Key != key || e.Part != part {
			t.Fatalf("parts of %d bytes: got %q as part %d, %v; want %q as part %d", f.maxPayload, e.Key, e.Part, err, key, part)
		}
	}
	for size := 1; size < len(value); size++ {
		f := open(1 << 20)
		f.maxPayload = size
		expect(f, "a", PartLong)
		var got []string
		err := f.Commands(func(args []string) error {
			got = append(got, strings.Join(args, " "))
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("parts of %d bytes: got %q, %v", size, got, err)
		}
		expect(f, "b", PartLong)
		expect(f, "c", PartString)
		if _, err := f.Next(); !errors.Is(err, io.EOF) {
			t.Fatalf("parts of %d bytes: %v", size, err)
		}
	}
	f := open(len(value))
	expect(f, "a", PartTooLong)
	expect(f, "b", PartTooLong)
	expect(f, "c", PartString)
}
