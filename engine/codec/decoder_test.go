package codec

import (
	"bytes"
	"encoding/binary"
	"testing"
)

func TestDecoder(t *testing.T) {
	t.Parallel()
	uvarint := (*Decoder).Uvarint
	count := func(d *Decoder) uint64 { return d.Count(3, 2) }
	uvarint32 := func(d *Decoder) uint64 { return uint64(d.Uvarint32()) }
	for name, tc := range map[string]struct {
		input  string
		read   func(*Decoder) uint64
		want   uint64
		failed bool
	}{
		"zero":                   {"\x00", uvarint, 0, false},
		"two bytes":              {"\x80\x01", uvarint, 128, false},
		"empty":                  {"", uvarint, 0, true},
		"truncated":              {"\x80", uvarint, 0, true},
		"overlong":               {"\x81\x00\x01", uvarint, 0, true},
		"more than 64 bits":      {"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02", uvarint, 0, true},
		"32 bits":                {"\xff\xff\xff\xff\x0f", uvarint32, 1<<32 - 1, false},
		"more than 32 bits":      {"\x81\x80\x80\x80\x10", uvarint32, 0, true},
		"count":                  {"\x03aabbcc", count, 3, false},
		"count beyond the limit": {"\x04aabbccdd", count, 0, true},
		"count beyond the input": {"\x03aabbc", count, 0, true},
		"too few bytes":          {"ab", func(d *Decoder) uint64 { return uint64(len(d.Bytes(3))) }, 0, true},
	} {
		d := NewDecoder([]byte(tc.input))
		if got := tc.read(&d); got != tc.want || d.Failed() != tc.failed {
			t.Errorf("%s: got %d, failed %v", name, got, d.Failed())
		}
		if tc.failed && (d.Byte() != 0 || d.Len() != 0 || d.Complete()) {
			t.Errorf("%s: reading continues after the failure", name)
		}
	}
}

// FuzzDecoder applies any sequence of reads to any input. Encoding the results again must yield
// exactly the bytes that were consumed, and a failure must be permanent.
func FuzzDecoder(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 4}, []byte("a\x80\x01\x07\x01bcdef"))
	f.Add([]byte{1, 0}, []byte("\x81\x00a"))
	f.Fuzz(func(t *testing.T, reads, input []byte) {
		d := NewDecoder(input)
		var again []byte
		for _, read := range reads {
			failed, arg := d.Failed(), uint64(read/5)
			switch read % 5 {
			case 0:
				again = append(again, d.Byte())
			case 1:
				again = binary.AppendUvarint(again, d.Uvarint())
			case 2:
				again = binary.AppendUvarint(again, uint64(d.Uvarint32()))
			case 3:
				n := d.Count(100, arg+1)
				if n > 100 || n*(arg+1) > uint64(d.Len()) {
					t.Fatalf("%d items of %d bytes in %d bytes", n, arg+1, d.Len())
				}
				again = binary.AppendUvarint(again, n)
			case 4:
				again = append(again, d.Bytes(arg)...)
			}
			if failed && !d.Failed() {
				t.Fatal("the failure was cleared")
			}
		}
		if again = append(again, d.Rest()...); !d.Failed() && (!d.Complete() || !bytes.Equal(again, input)) {
			t.Fatalf("%x was decoded as %x", input, again)
		}
	})
}
