package dataset

import (
	"bufio"
	"strings"
	"testing"
)

func TestScanAcrossBlocks(t *testing.T) {
	const value = "{\"a b\\\\\": [1,\r\n2,\r3\n],\t\"\\\"}\\n\": NaN}"
	for size := 16; size < 16+len(value); size++ {
		r := jsonReader{in: bufio.NewReaderSize(strings.NewReader(strings.Repeat(value, size)), size)}
		for i := range size {
			if err := r.scan(); err != nil || string(r.text) != value || string(r.compact) != `{"a b\\":[1,2,3],"\"}\n":NaN}` || r.line != 3*(i+1) {
				t.Fatalf("blocks of %d bytes: got %q and %q in line %d: %v", size, r.text, r.compact, r.line, err)
			}
		}
	}
}
