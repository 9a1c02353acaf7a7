package array

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
)

// fromRedis is an array as Redis 8.8 serializes it, with a cursor and every tag.
const fromRedis = "\x1c\x04\x01\x04" + "\x00\x03\x02hi" + "\x01\x01\xf9\xff\xff\xff\xff\xff\xff\xff" +
	"\x02\x02\x00\x00\x00\x00\x00\x00\x59\x40" + "\x40\xff\x00\x08eight888"

// restore stores a payload that lacks its footer.
func (s *store) restore(body []byte) error {
	v, _, err := rdb.OpenBare(append(bytes.Clone(body), rdbVersion, 0, 0, 0, 0, 0, 0, 0, 0, 0), 1<<20)
	if err != nil {
		return err
	}
	return s.Update(func(t *engine.Txn) error { return rdb.Store(t, s.key, &v, 0) }, s.key)
}

func TestRestore(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	s.must(s.restore([]byte(fromRedis)))
	s.update(func(a *Array) error {
		got := strconv.FormatUint(a.Next(), 10)
		s.must(a.Each(All, func(index uint64, value []byte) bool {
			got += " " + strconv.FormatUint(index, 10) + "=" + string(value)
			return true
		}))
		if want := "5 0=hi 1=-7 2=100.0 255=eight888"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		return nil
	})
	highest := "\x81" + strings.Repeat("\xff", 8)
	for name, body := range map[string]string{
		"empty":            "\x00\x00",
		"cursor flag":      "\x01\x02\x00\x00\x01a",
		"cursor overflow":  "\x01\x01" + highest + "\x00\x00\x01a",
		"index overflow":   "\x01\x00" + highest + "\x00\x01a",
		"repeated index":   "\x02\x00\x05\x00\x01a\x05\x00\x01b",
		"unknown tag":      "\x01\x00\x00\x04",
		"long short value": "\x01\x00\x00\x03\x08eight888",
		"absurd count":     highest + "\x00\x00\x00\x01a",
	} {
		if err := s.restore([]byte("\x1c" + body)); !errors.Is(err, rdb.ErrFormat) {
			t.Errorf("%s: got %v, want ErrFormat", name, err)
		}
	}
}

// TestDecimalsKeepTheirText uses elements that Redis 8.8 keeps as doubles, although their text is
// not the shortest or the closest one.
func TestDecimalsKeepTheirText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"71795244071066.13", "-113843601538208.87", "2054272130806389760.0"} {
		f, stored := storedAsDouble([]byte(text))
		if !stored {
			t.Errorf("%s is not aggregated as a double", text)
		}
		s := newStore(t)
		s.must(s.restore(binary.LittleEndian.AppendUint64([]byte("\x1c\x01\x00\x00\x02"), math.Float64bits(f))))
		s.update(func(a *Array) error {
			var got string
			err := a.Each(All, func(_ uint64, value []byte) bool { got = string(value); return true })
			if got != text {
				t.Errorf("%s is restored as %s", text, got)
			}
			return err
		})
	}
	for _, text := range []string{"71795244071066.12", "2054272130806389800.0", "1.5e+300", "0.0000152587890625"} {
		if _, stored := storedAsDouble([]byte(text)); stored {
			t.Errorf("%s is aggregated as a double", text)
		}
	}
}

// TestLongValueInFile checks that an array is read in parts if it exceeds the reader's limit.
func TestLongValueInFile(t *testing.T) {
	t.Parallel()
	const n, size = 100, 100 << 10
	s := newStore(t)
	value := bytes.Repeat([]byte("x"), size)
	s.update(func(a *Array) (err error) {
		for range n {
			err = cmp.Or(err, errorOf(a.Insert([][]byte{value})))
		}
		return err
	})
	var file bytes.Buffer
	s.must(errorOf(rdb.WriteFile(t.Context(), &file, s.Store)))
	if !bytes.HasPrefix(file.Bytes(), []byte("REDIS0014")) {
		t.Errorf("the file starts with %q", file.Bytes()[:9])
	}
	for _, skip := range []bool{false, true} {
		f, err := rdb.OpenFile(bytes.NewReader(file.Bytes()), n*size/2)
		s.must(err)
		if e, err := f.Next(); err != nil || e.Part != rdb.PartLong {
			t.Fatalf("got part %d, %v", e.Part, err)
		}
		if !skip {
			var last []string
			next := 0
			s.must(f.Commands(func(args []string) error {
				for i := 2; args[0] == "ARMSET" && i < len(args); i += 2 {
					if args[i] == strconv.Itoa(next) && args[i+1] == string(value) {
						next++
					}
				}
				last = args
				return nil
			}))
			if next != n || strings.Join(last, " ") != "ARSEEK array 100" {
				t.Errorf("got %d elements, followed by %.20q", next, last)
			}
		}
		if _, err := f.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("got %v, want EOF", err)
		}
	}
}

// FuzzRestore checks that an accepted payload can be dumped again. The store is checked at the end.
func FuzzRestore(f *testing.F) {
	f.Add([]byte(fromRedis[1:]))
	s := newStore(f)
	f.Fuzz(func(t *testing.T, body []byte) {
		if err := s.restore(append([]byte{rdbKind}, body...)); err != nil {
			if !errors.Is(err, rdb.ErrFormat) {
				t.Fatal(err)
			}
			return
		}
		err := s.View(func(txn *engine.Txn) error {
			rec, _, err := txn.Get(s.key)
			return cmp.Or(err, errorOf(verify(rec)), errorOf(rdb.Dump(nil, txn, s.key, rec, math.MaxInt64)))
		}, s.key)
		if err != nil {
			t.Fatal(err)
		}
	})
}
