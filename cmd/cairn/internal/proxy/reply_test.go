package proxy

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/cairndb/cairn/server/wire"
)

// FuzzCopyValues checks that a reply ends where package wire says, however it is split into reads.
func FuzzCopyValues(f *testing.F) {
	for _, seed := range []string{
		"+OK", "$-1", "*-1", "_", "$0\r\n", "$4\r\na\r\nb", "=7\r\ntxt:abc", "*0", ",1.5", "$5\r\nab", "*2\r\n:1", "$-2",
		"%1\r\n+k\r\n~2\r\n#t\r\n(1", ">2\r\n*1\r\n*0\r\n!1\r\nx", "-" + strings.Repeat("e", 200), "*99999999999999999999",
	} {
		f.Add([]byte(seed + "\r\n+next\r\n"))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		var whole, pieces bytes.Buffer
		err := copyValues(&whole, bufio.NewReader(bytes.NewReader(input)), 1)
		piecesErr := copyValues(&pieces, bufio.NewReaderSize(iotest.OneByteReader(bytes.NewReader(input)), 32), 1)
		if (err == nil) != (piecesErr == nil) || err == nil && whole.String() != pieces.String() {
			t.Fatalf("whole: %q, %v; in pieces: %q, %v", &whole, err, &pieces, piecesErr)
		}
		if err != nil {
			return
		}
		elements := value(whole.Bytes()).elements()
		r := bufio.NewReader(bytes.NewReader(input))
		if want, err := wire.ReadValue(r); err == nil && !bytes.Contains(input, []byte("|")) { // wire separates attributes
			if rest, _ := io.ReadAll(r); whole.String()+string(rest) != string(input) || len(elements) != len(want.Elems) {
				t.Fatalf("copied %q with %d elements, want %v", &whole, len(elements), want)
			}
		}
	})
}
