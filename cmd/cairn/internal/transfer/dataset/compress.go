package dataset

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/cairndb/cairn/engine/rdb"
)

// maxWindow is the memory that a zstd file may require. The zstd program has the same default.
const maxWindow = 128 << 20

var unsupportedFormats = []struct{ magic, description string }{
	{"\xfd7zXZ", "compressed with xz: unpack it with unxz"},
	{"BZh", "compressed with bzip2: unpack it with bunzip2"},
	{"\x04\x22\x4d\x18", "compressed with lz4: unpack it with unlz4"},
	{"\xd0\xcf\x11\xe0", "an .xls or encrypted Excel workbook: save it as .xlsx without a password, or as CSV"},
}

// Decompress returns the content of a file that may be compressed with gzip or zstd. It rejects
// other compression formats and tar archives.
func Decompress(in *bufio.Reader) (content *bufio.Reader, compressed bool, err error) {
	var d decompressor
	switch p, _ := in.Peek(4); {
	case bytes.HasPrefix(p, []byte("\x1f\x8b")):
		d.format = "gzip"
		d.in, err = gzip.NewReader(in)
	// Parallel compressors start with a skippable frame.
	case string(p) == "\x28\xb5\x2f\xfd", len(p) == 4 && p[0]>>4 == 5 && string(p[1:]) == "\x2a\x4d\x18":
		d.format = "zstd" // without concurrency, the decoder need not be closed
		d.in, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	}
	if err != nil {
		return nil, false, d.explain(err)
	}
	if compressed = d.in != nil; compressed {
		in = bufio.NewReaderSize(&d, in.Size())
	}
	if _, err := in.Peek(5); err != nil && !errors.Is(err, io.EOF) {
		return nil, false, err
	}
	head, _ := in.Peek(in.Buffered())
	for _, f := range unsupportedFormats {
		if bytes.HasPrefix(head, []byte(f.magic)) {
			return nil, false, errors.New("the file is " + f.description)
		}
	}
	if isTar(head) {
		return nil, false, errors.New("the file is a tar archive: unpack it with tar")
	}
	return in, compressed, nil
}

// isTar checks the first entry's name too, because the magic alone can be part of a binary value.
func isTar(head []byte) bool {
	const nameLen, magicAt = 100, 257
	return len(head) > magicAt && bytes.HasPrefix(head[magicAt:], []byte("ustar")) &&
		head[nameLen-1] == 0 && head[nameLen] == '0' && !rdb.IsFile(head)
}

// decompressor names the cause of an error. It also repeats the error, which a Peek may discard.
type decompressor struct {
	in     io.Reader
	format string
	err    error
}

func (d *decompressor) Read(p []byte) (n int, _ error) {
	if d.err == nil {
		n, d.err = d.in.Read(p)
		d.err = d.explain(d.err)
	}
	return n, d.err
}

func (d *decompressor) explain(err error) error {
	switch {
	case err == nil, errors.Is(err, io.EOF):
		return err
	case errors.Is(err, io.ErrUnexpectedEOF): // not wrapped, because some formats tolerate it
		return fmt.Errorf("the %s data is truncated", d.format)
	case errors.Is(err, zstd.ErrWindowSizeExceeded):
		return fmt.Errorf("the zstd data needs a window above %d MiB: unpack it with unzstd --long=31", maxWindow>>20)
	}
	return fmt.Errorf("failed to decompress the %s data: %w", d.format, err)
}

// Ext returns the extension of a file's content in lower case, such as ".csv" for a.CSV.gz.
func Ext(name string) string {
	name = strings.ToLower(name)
	if ext := filepath.Ext(name); slices.Contains([]string{".gz", ".gzip", ".zst", ".zstd"}, ext) {
		name = strings.TrimSuffix(name, ext)
	}
	return filepath.Ext(name)
}
