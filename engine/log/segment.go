package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	segmentMagic      = "CAIRNLOG"
	segmentVersion    = 1
	segmentHeaderSize = 128
	segmentSuffix     = ".log"
	nextName          = "next.tmp"
	noSegment         = ^uint64(0) // segmentHeader.previous of the first segment
	idSize            = 40         // length of a replication ID
)

const (
	// prewriteBlock is the size of a write of zeros. Linux caches each write in one folio of up to
	// 2 MiB, and a later sync of a few bytes processes their entire folio.
	prewriteBlock = 32 << 10
	// prewriteChunk is the size of the zeros between two syncs, so that the log's own syncs do not
	// wait for the entire segment.
	prewriteChunk = 8 << 20
)

// Reasons why a segment header is invalid.
var (
	errNoHeader       = errors.New("segment header is missing")
	errHeaderChecksum = errors.New("segment header checksum mismatch")
	errHeaderStart    = errors.New("segment header does not match its file name")
)

// segmentHeader is the decoded header of a segment. The package comment shows its layout.
type segmentHeader struct {
	start    uint64
	previous uint64
	synced   uint64
	wall     int64
	link     uint32
	term     Term
	// foreign indicates that the segment's records, and thus their synced offsets, come from
	// another node.
	foreign bool
}

func (h *segmentHeader) encode() []byte {
	b := make([]byte, segmentHeaderSize)
	copy(b, segmentMagic)
	binary.LittleEndian.PutUint32(b[12:], segmentVersion)
	binary.LittleEndian.PutUint64(b[16:], h.start)
	binary.LittleEndian.PutUint64(b[24:], h.previous)
	binary.LittleEndian.PutUint64(b[32:], h.synced)
	binary.LittleEndian.PutUint64(b[40:], uint64(h.wall))
	binary.LittleEndian.PutUint32(b[48:], h.link)
	binary.LittleEndian.PutUint64(b[56:], h.term.Start)
	copy(b[64:64+idSize], h.term.ID)
	binary.LittleEndian.PutUint32(b[104:], h.flags())
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

// decodeSegmentHeader decodes b. It returns ErrVersion for an unsupported version, and another
// error if b is not a valid header.
func decodeSegmentHeader(b []byte) (h segmentHeader, err error) {
	if len(b) < segmentHeaderSize || string(b[:8]) != segmentMagic {
		return h, errNoHeader
	}
	if crc32.Checksum(b[12:segmentHeaderSize], castagnoli) != binary.LittleEndian.Uint32(b[8:]) {
		return h, errHeaderChecksum
	}
	if v := binary.LittleEndian.Uint32(b[12:]); v != segmentVersion {
		return h, fmt.Errorf("%w %d; this version supports %d", ErrVersion, v, segmentVersion)
	}
	h = segmentHeader{
		start:    binary.LittleEndian.Uint64(b[16:]),
		previous: binary.LittleEndian.Uint64(b[24:]),
		synced:   binary.LittleEndian.Uint64(b[32:]),
		wall:     int64(binary.LittleEndian.Uint64(b[40:])),
		link:     binary.LittleEndian.Uint32(b[48:]),
		foreign:  decodeFlags(b[104:]),
	}
	if id := bytes.TrimRight(b[64:64+idSize], "\x00"); len(id) > 0 {
		h.term = Term{ID: string(id), Start: binary.LittleEndian.Uint64(b[56:])}
	}
	return h, nil
}

func segmentName(start uint64) string { return fmt.Sprintf("%020d%s", start, segmentSuffix) }

func parseSegmentName(name string) (start uint64, ok bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok || len(digits) != 20 {
		return 0, false
	}
	start, err := strconv.ParseUint(digits, 10, 64)
	return start, err == nil && segmentName(start) == name
}

// segment is one file of the log. Its fields are guarded by Log.mu; those of a
// sealed segment no longer change.
type segment struct {
	start      uint64
	name       string    // of the file
	began      time.Time // has a monotonic reading, so setting the clock does not change its age
	file       vfs.File  // for writing and syncing; nil once sealed
	reserved   int64     // bytes reserved on disk for records
	nameSynced bool      // its directory entry is synced
	foreign    bool      // see segmentHeader
	// sealed indicates that the segment is complete and fully synced. The next segment's header is
	// synced too, so that segment can become the oldest.
	sealed bool
}

func (s *segment) diskBytes() int64 { return segmentHeaderSize + s.reserved }

// position converts a log offset to a position in the file.
func (s *segment) position(off uint64) int64 { return segmentHeaderSize + int64(off-s.start) }

// offset is the inverse of position.
func (s *segment) offset(pos int64) uint64 { return s.start + uint64(pos-segmentHeaderSize) }

// reserve reserves disk space for n bytes of records.
func (s *segment) reserve(n int64) error {
	if n <= s.reserved {
		return nil
	}
	err := s.file.Preallocate(0, segmentHeaderSize+n)
	if err != nil && !isUnsupported(err) {
		return fileError(err)
	}
	s.reserved = n
	return nil
}

// createSegmentFile creates or replaces the named file, with space for n bytes of records. The
// caller writes the header and gives the file its final name later.
func createSegmentFile(fs vfs.FS, name string, n int64) (*segment, error) {
	if err := removeIfExists(fs, name); err != nil {
		return nil, fileError(err)
	}
	if u, err := fs.GetDiskUsage(fs.PathDir(name)); err == nil && u.AvailBytes < uint64(n+segmentHeaderSize) {
		return nil, fmt.Errorf("%w: a segment needs %d bytes, %d are free", ErrNoSpace, n, u.AvailBytes)
	}
	file, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fileError(err)
	}
	s := &segment{file: file}
	if err := s.reserve(n); err != nil {
		// Release the space that was reserved before the disk filled up.
		return nil, errors.Join(err, fileError(file.Close()), fileError(fs.Remove(name)))
	}
	return s, nil
}

// prewrite zero-fills the reserved space starting at offset from, so that later syncs of records
// need not also update the file's metadata, which roughly doubles their latency. Closing stop ends
// it early.
func (s *segment) prewrite(from uint64, stop <-chan struct{}) error {
	zeros := make([]byte, prewriteBlock)
	for pos, end := s.position(from), segmentHeaderSize+s.reserved; pos < end; {
		select {
		case <-stop:
			return nil
		default:
		}
		n := min(prewriteBlock-pos%prewriteBlock, end-pos)
		if _, err := s.file.WriteAt(zeros[:n], pos); err != nil {
			return fileError(err)
		}
		if pos += n; pos%prewriteChunk != 0 {
			continue
		}
		if err := s.file.SyncData(); err != nil {
			return fileError(err)
		}
	}
	return fileError(s.file.Sync())
}

// fileError prefixes a file system error with the package name, and maps "disk full" errors to
// ErrNoSpace.
func fileError(err error) error {
	switch {
	case err == nil || errors.Is(err, ErrNoSpace):
		return err
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return fmt.Errorf("log: %w", err)
}

// isUnsupported reports whether err means that the file system cannot preallocate. A full disk is
// then detected only when a record is written, and the write is retried later.
func isUnsupported(err error) bool {
	return errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS)
}

func removeIfExists(fs vfs.FS, name string) error {
	if _, err := fs.Stat(name); err != nil {
		if isNotExist(err) {
			return nil
		}
		return err
	}
	return fs.Remove(name)
}
