package epoch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

// bbolt must not see these pages. Some would make it allocate gigabytes, or recurse indefinitely.
func TestCorruptPagesAreRejectedUnread(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind uint16
		edit func(page []byte)
	}{
		"element count": {boltLeaf, func(p []byte) { p[11] ^= 0x40 }},
		"key position":  {boltLeaf, func(p []byte) { p[22] ^= 1 }},
		"value size":    {boltLeaf, func(p []byte) { p[30] ^= 1 }},
		"overflow":      {boltLeaf, func(p []byte) { p[15] ^= 0x40 }},
		"free page":     {boltFreeList, func(p []byte) { p[20] ^= 1 }},
		"used and free": {boltFreeList, func(p []byte) { copy(p[16:], p[:8]) }},
		"cycle": {boltLeaf, func(p []byte) {
			p[8], p[10], p[16], p[20] = boltBranch, 1, 16, 1
			copy(p[24:], p[:8])
		}},
	} {
		dir := t.TempDir()
		s := openRaw(t, dir)
		writeTerm(t, s, 1)
		alter(t, dir, "log/wal-meta.db", func(b []byte) []byte {
			for page := range slices.Chunk(b, os.Getpagesize()) {
				if binary.NativeEndian.Uint16(page[8:]) == c.kind {
					c.edit(page)
				}
			}
			return b
		})
		errWrite := s.SetUint64([]byte(currentTerm), 2)
		noError(t, s.Close())
		_, errOpen := openVerified(dir)
		for _, err := range []error{errWrite, errOpen} {
			if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "wal-meta.db: page") {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
}

func TestBranchAndOverflowPagesAreAccepted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openRaw(t, dir)
	for i := range 20 {
		noError(t, s.Set([]byte{byte(i)}, bytes.Repeat([]byte{1}, 1000*i)))
	}
	noError(t, s.Close(), openRaw(t, dir).Close())
}
