package nodesconf

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// No other node can supply this node's ID or its promises, so a corrupt nodes.conf cannot be
// discarded. The file holds everything twice instead, in a form that older releases ignore. The
// vars line ends with:
//
//	checksum <CRC-32 of the preceding bytes> copy <the table, gzip, base64>
//
// Each appended mark is written twice, with the CRC-32 of the plain line:
//
//	[<mark>] crc=<CRC-32> [<marksEpoch>]
//
// Both copies are in one file, so that they are replaced atomically and are never out of step.

var (
	varsLine    = regexp.MustCompile(`(?m)^vars .*`)
	checksumVar = regexp.MustCompile(` checksum ([0-9a-f]{8})`)
	copyVar     = regexp.MustCompile(`\scopy\s+([A-Za-z0-9+/]+)`)
	// markLine matches a sealed mark anywhere, because the preceding newline may be corrupt, or a
	// complete line without a checksum.
	markLine = regexp.MustCompile(`(?m)(\[[-<>0-9a-f]+\]) crc=([0-9a-f]{8})( \d+)?|^\[[-<>0-9a-f]+\](?: \d+)?\n`)
	// nodeAddress matches a node's ID, and then ip:port@busport.
	nodeAddress = regexp.MustCompile(`(?m)^([0-9a-f]{40} )[-.:\w]*:\d+@\d+`)
)

var errCorrupt = errors.New("the file and the copy in it are both corrupt: keep this data directory, " +
	"and replace the node with cairn cluster replace")

// maxTableSize limits the decompressed copy.
const maxTableSize = 16 << 20

// compressors are reused, because each allocates about 1 MB.
var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

func checksum(b []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(b)) }

// sealTable adds the checksum and the copy to a table.
func sealTable(text []byte) []byte {
	vars := varsLine.FindIndex(text)
	if vars == nil {
		return bytes.Clone(text)
	}
	table, rest := text[:vars[1]], text[vars[1]:]
	var compressed bytes.Buffer
	w := compressors.Get().(*gzip.Writer)
	defer compressors.Put(w)
	w.Reset(&compressed)
	_, _ = w.Write(table) // writes to memory do not fail
	_ = w.Close()
	return fmt.Appendf(nil, "%s checksum %s copy %s%s", table, checksum(table), base64.RawStdEncoding.EncodeToString(compressed.Bytes()), rest)
}

// sealMark returns the lines to append for a mark.
func sealMark(line string) string {
	return strings.Repeat(strings.Replace(line, "]", "] crc="+checksum([]byte(line)), 1), 2)
}

// unseal returns the verified table and marks in a file. repaired is set if one of the table's two
// copies was corrupt. A file that an older release or Redis wrote is returned as it is.
func unseal(file []byte) (text []byte, repaired bool, err error) {
	sum, backup := checksumVar.FindSubmatchIndex(file), copyVar.FindSubmatchIndex(file)
	if sum == nil && backup == nil {
		return file, false, nil
	}
	var table, original, marks []byte
	if backup != nil {
		original, marks = decodeCopy(file[backup[2]:backup[3]]), file[backup[1]:]
	}
	if sum != nil {
		table, marks = file[:sum[0]], file[sum[1]:]
	}
	switch {
	case sum != nil && checksum(table) == string(file[sum[2]:sum[3]]):
		repaired = original == nil
	case original == nil:
		return nil, false, errCorrupt
	case !addressesEdited(table, original):
		table, repaired = original, true
	}
	return slices.Concat(table, []byte("\n"), intactMarks(marks)), repaired, nil
}

// decodeCopy returns nil if the copy is corrupt, which gzip's own checksum detects.
func decodeCopy(encoded []byte) []byte {
	r, err := gzip.NewReader(base64.NewDecoder(base64.RawStdEncoding, bytes.NewReader(encoded)))
	if err != nil {
		return nil
	}
	table, err := io.ReadAll(io.LimitReader(r, maxTableSize))
	if err != nil || len(table) == maxTableSize {
		return nil
	}
	return table
}

// addressesEdited reports whether table differs from original only in the nodes' addresses, which
// deployment scripts rewrite, and in white space. A single flipped bit is not an edit.
func addressesEdited(table, original []byte) bool {
	if len(table) == len(original) {
		flipped := 0
		for i := range table {
			flipped += bits.OnesCount8(table[i] ^ original[i])
		}
		if flipped <= 1 {
			return false
		}
	}
	otherFields := func(b []byte) (lines []string) {
		for line := range strings.Lines(string(nodeAddress.ReplaceAll(b, []byte("$1")))) {
			lines = append(lines, strings.Join(strings.Fields(line), " "))
		}
		return lines
	}
	return slices.Equal(otherFields(table), otherFields(original))
}

// intactMarks returns the plain lines of the marks that match their checksums. Applying a mark
// twice has no further effect. Marks after a gap that a power failure has left are ignored.
func intactMarks(b []byte) (lines []byte) {
	b, _, _ = bytes.Cut(b, make([]byte, 2))
	for _, m := range markLine.FindAllSubmatch(b, -1) {
		if m[2] == nil {
			lines = append(lines, m[0]...)
		} else if line := fmt.Appendf(nil, "%s%s\n", m[1], m[3]); checksum(line) == string(m[2]) {
			lines = append(lines, line...)
		}
	}
	return lines
}
