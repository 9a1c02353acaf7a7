// Package secret reads passwords and keys from files that change while a process runs.
//
// The processes of a cluster see a change at different times. Each one therefore keeps a history:
// the values that it has seen, newest first. Two processes can communicate as long as their
// histories have a value in common.
package secret

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxHistory is the maximum length of a history, including the current value.
const MaxHistory = 4

// maxSize is the size of the longest argument that a node accepts before a login, in bytes.
const maxSize = 16 << 10

// Push returns a copy of history in which value is the newest entry.
func Push(history []string, value string) []string {
	earlier := slices.DeleteFunc(slices.Clone(history), func(v string) bool { return v == value || v == "" })
	return append([]string{value}, earlier[:min(len(earlier), MaxHistory-1)]...)
}

// File is a file that holds one secret. It is safe for concurrent use.
type File struct {
	path string

	mu    sync.Mutex
	value string
	pipe  bool // the value came from a pipe or a device, which cannot be read again
}

// NewFile returns a File that has not been read yet.
func NewFile(path string) *File { return &File{path: path} }

// Read returns the content of the file without a byte-order mark and one trailing line break. It
// never returns "" without an error, because an empty secret would disable authentication.
func (f *File) Read() (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pipe {
		return f.value, nil
	}
	info, err := os.Stat(f.path)
	if err != nil {
		return "", err
	}
	pipe := !info.Mode().IsRegular()
	if pipe && f.value != "" { // opening it could block indefinitely
		return "", fmt.Errorf("%s is no longer a regular file", f.path)
	}
	value, err := read(f.path)
	if err == nil {
		f.value, f.pipe = value, pipe
	}
	return value, err
}

func read(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return Read(f, path)
}

// Read is like File.Read, for a stream. name identifies it in errors.
func Read(r io.Reader, name string) (string, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxSize+1))
	if err != nil {
		return "", err
	}
	if len(b) > maxSize {
		return "", fmt.Errorf("%s is larger than %d KiB", name, maxSize>>10)
	}
	if b, _, err = transform.Bytes(unicode.BOMOverride(encoding.Nop.NewDecoder()), b); err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	if len(bytes.TrimSpace(b)) == 0 {
		return "", fmt.Errorf("%s is empty", name)
	}
	return string(bytes.TrimSuffix(bytes.TrimSuffix(b, []byte("\n")), []byte("\r"))), nil
}
