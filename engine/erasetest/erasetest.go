// Package erasetest searches the files of a data directory for markers, to test erasure. It reads
// the bytes of each file, and also decodes the keys and values of Pebble's tables and blob files,
// including the obsolete ones. The package is not a stable API.
package erasetest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Marker returns a random text of 26 characters.
func Marker() string { return rand.Text() }

// Require fails the test unless each marker is in a file under dir. It is the control for Forbid.
// fs may be nil for the real file system.
func Require(t testing.TB, fs vfs.FS, dir string, markers ...string) {
	t.Helper()
	found := find(t, fs, dir, markers)
	for _, marker := range markers {
		if len(found[marker]) == 0 {
			t.Fatalf("wrong control: no file under %s has %q", dir, marker)
		}
	}
}

// Forbid fails the test if any marker is in a file under dir. fs may be nil for the real file
// system.
func Forbid(t testing.TB, fs vfs.FS, dir string, markers ...string) {
	t.Helper()
	const maxReports = 10
	reports := 0
	for marker, files := range find(t, fs, dir, markers) {
		if reports++; reports <= maxReports {
			t.Errorf("violation: %q is still in %s", marker, strings.Join(files, ", "))
		}
	}
}

func find(t testing.TB, fs vfs.FS, dir string, markers []string) map[string][]string {
	t.Helper()
	found, err := Find(fs, dir, markers...)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// Find returns the paths of the files under dir that contain each marker. Markers must have at
// least 8 bytes. fs may be nil for the real file system. The store may be running: Find starts
// again if a file vanishes, and reads only the bytes of a file that is incomplete.
func Find(fs vfs.FS, dir string, markers ...string) (map[string][]string, error) {
	s := &searcher{fs: cmp.Or(fs, vfs.Default), byPrefix: map[uint64][]string{}}
	for _, m := range markers {
		if len(m) < prefixLen {
			return nil, fmt.Errorf("erasetest: the marker %q is too short", m)
		}
		prefix := binary.LittleEndian.Uint64([]byte(m))
		s.byPrefix[prefix], s.starts[uint16(prefix)] = append(s.byPrefix[prefix], m), true
	}
	if _, err := s.fs.Stat(dir); err != nil {
		return nil, err
	}
	for {
		s.found = map[string][]string{}
		if err := s.walk(dir); !errors.Is(err, iofs.ErrNotExist) {
			return s.found, err
		}
		if _, err := s.fs.Stat(dir); err != nil {
			return nil, err
		}
	}
}

const prefixLen = 8

type searcher struct {
	fs       vfs.FS
	starts   [1 << 16]bool // the first two bytes of the markers
	byPrefix map[uint64][]string
	found    map[string][]string
	path     string // of the current file
}

func (s *searcher) walk(path string) error {
	info, err := s.fs.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		names, err := s.fs.List(path)
		for i := 0; i < len(names) && err == nil; i++ {
			err = s.walk(s.fs.PathJoin(path, names[i]))
		}
		return err
	case !info.Mode().IsRegular() || info.Size() == 0: // closing a lock file would release the lock
		return nil
	}
	f, err := s.fs.Open(path)
	if err != nil {
		return err
	}
	content, err := io.ReadAll(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	s.path = path
	s.search(content)
	switch {
	case bytes.HasSuffix(content, []byte(tableMagic)):
		err = s.searchTable(content)
	case bytes.HasSuffix(content, []byte(blobMagic)):
		err = s.searchBlob(content)
	}
	if err != nil {
		return fmt.Errorf("erasetest: decoding %s: %w", path, err)
	}
	return nil
}

func (s *searcher) search(b []byte) {
	for ; len(b) >= prefixLen; b = b[1:] {
		if !s.starts[binary.LittleEndian.Uint16(b)] {
			continue
		}
		for _, m := range s.byPrefix[binary.LittleEndian.Uint64(b)] {
			if len(b) >= len(m) && string(b[:len(m)]) == m && !slices.Contains(s.found[m], s.path) {
				s.found[m] = append(s.found[m], s.path)
			}
		}
	}
}

const (
	tableMagic = "\xf0\x9f\xaa\xb3\xf0\x9f\xaa\xb3"
	blobMagic  = "\xf0\x9f\xaa\xb3\xf0\x9f\xa6\x80"
	// blobFooter is the size of a blob file's footer. The index's handle follows its checksum.
	blobFooter = 38
)

// searchBlock searches a block after decompressing it, and returns its content.
func (s *searcher) searchBlock(file []byte, h block.Handle) ([]byte, error) {
	content, indicator := file[h.Offset:][:h.Length], block.CompressionIndicator(file[h.Offset+h.Length])
	if indicator != block.NoCompressionIndicator {
		n, err := block.DecompressedLen(indicator, content)
		if err != nil {
			return nil, err
		}
		compressed := content
		content = make([]byte, n)
		if err := block.DecompressInto(indicator, compressed, content); err != nil {
			return nil, err
		}
	}
	s.search(content)
	return slices.Clone(content), nil // aligned, as the decoders require
}

func (s *searcher) searchBlob(file []byte) error {
	footer := file[len(file)-blobFooter:]
	index, err := s.searchBlock(file, block.Handle{Offset: binary.LittleEndian.Uint64(footer[4:]), Length: binary.LittleEndian.Uint64(footer[12:])})
	if err != nil {
		return err
	}
	var columns colblk.BlockDecoder
	columns.Init(index, 4)
	n := columns.Rows() + 1
	starts := colblk.DecodeColumn(&columns, 1, n, colblk.DataTypeUint, colblk.DecodeUnsafeUints)
	for i := 1; i < n && err == nil; i++ {
		_, err = s.searchBlock(file, block.Handle{Offset: starts.At(i - 1), Length: starts.At(i) - starts.At(i-1) - block.TrailerLen})
	}
	return err
}

// readerOptions accept the tables of the store and of the search indexes.
func readerOptions() (o sstable.ReaderOptions) {
	o.Comparers, o.KeySchemas = sstable.Comparers{}, sstable.KeySchemas{}
	for _, name := range []string{pebble.DefaultComparer.Name, "cairn.v1", "cairn.v2"} {
		comparer := *pebble.DefaultComparer
		comparer.Name = name
		schema := colblk.DefaultKeySchema(&comparer, 16)
		o.Comparers[name], o.KeySchemas[schema.Name] = &comparer, &schema
	}
	return o
}

// searchTable searches the blocks, and then the keys, which the blocks hold without shared
// prefixes.
func (s *searcher) searchTable(file []byte) error {
	r, err := sstable.NewMemReader(file, readerOptions())
	if err != nil {
		return err
	}
	defer r.Close()
	layout, err := r.Layout()
	if err != nil {
		return err
	}
	blocks := slices.Concat(layout.Index, layout.ValueBlock, []block.Handle{layout.TopIndex, layout.RangeDel, layout.Properties})
	for _, h := range layout.Data {
		blocks = append(blocks, h.Handle)
	}
	for _, h := range blocks {
		if h.Length == 0 {
			continue
		}
		if _, err := s.searchBlock(file, h); err != nil {
			return err
		}
	}
	it, err := r.NewPointIter(context.Background(), sstable.IterOptions{
		ReaderProvider: sstable.MakeTrivialReaderProvider(r), BlobContext: sstable.DebugHandlesBlobContext,
	})
	if err != nil {
		return err
	}
	for kv := it.First(); kv != nil; kv = it.Next() {
		s.search(kv.K.UserKey)
	}
	return errors.Join(it.Error(), it.Close())
}
