package offline

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// RepairWriter stages the other node's copies of the slots for Store.Repair.
type RepairWriter struct {
	name string
	fs   vfs.FS
	file vfs.File
	out  *bufio.Writer
	size int64
}

// The file consists of this header, followed by the output of CopySlots:
//
//	0  crc    4  CRC-32C of the rest of the header, little endian
//	4  from   8  offset of the fork, little endian
//	12 slots  2048  one bit per slot, least significant bit first
const (
	// RepairHeader is the length of the header.
	RepairHeader = 12 + SlotSetBytes
	// SlotSetBytes is the length of an encoded set of slots, which has one bit per slot.
	SlotSetBytes = keys.Slots / 8
)

// AppendSlotSet appends a set of slots as a bitmap, least significant bit first.
func AppendSlotSet(b []byte, slots []uint16) []byte {
	at := len(b)
	b = append(b, make([]byte, SlotSetBytes)...)
	for _, slot := range slots {
		b[at+int(slot/8)] |= 1 << (slot % 8)
	}
	return b
}

// DecodeSlotSet is the inverse of AppendSlotSet. b must be SlotSetBytes long.
func DecodeSlotSet(b []byte) (slots []uint16) {
	for slot := range uint16(keys.Slots) {
		if b[slot/8]&(1<<(slot%8)) != 0 {
			slots = append(slots, slot)
		}
	}
	return slots
}

// NewRepairWriter starts staging a repair of the given slots of the store in dir, whose log
// diverges from the other node's at offset from. It discards previously staged slots.
func NewRepairWriter(dir string, fs vfs.FS, from uint64, slots []uint16) (*RepairWriter, error) {
	r := &RepairWriter{name: fs.PathJoin(dir, datadir.NewSlotsFile), fs: fs}
	var err error
	if r.file, err = fs.Create(r.name, vfs.WriteCategoryUnspecified); err != nil {
		return nil, err
	}
	r.out = bufio.NewWriterSize(r.file, 64<<10)
	body := AppendSlotSet(binary.LittleEndian.AppendUint64(nil, from), slots)
	header := binary.LittleEndian.AppendUint32(nil, crc32.Checksum(body, castagnoli))
	if _, err := r.Write(append(header, body...)); err != nil {
		return nil, errors.Join(err, r.file.Close())
	}
	return r, nil
}

// Write appends output of CopySlots.
func (r *RepairWriter) Write(p []byte) (int, error) {
	// A large write bypasses the buffer, and a vfs.File, unlike an io.Writer, may modify its input.
	n, err := r.out.Write(bytes.Clone(p))
	r.size += int64(n)
	return n, err
}

// Size returns the number of bytes staged.
func (r *RepairWriter) Size() int64 { return r.size }

// Close makes the staged data durable, unless an error has occurred, and closes the file.
func (r *RepairWriter) Close() error { return fsutil.SyncAndClose(r.file, r.out.Flush()) }

// repairReader reads a file written by RepairWriter.
type repairReader struct {
	name  string
	file  vfs.File
	in    *bufio.Reader
	from  uint64
	slots []uint16 // ascending
}

func openRepair(fs vfs.FS, name string) (*repairReader, error) {
	file, err := fs.Open(name, vfs.SequentialReadsOption)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoRepair, err)
	}
	r := &repairReader{name: name, file: file, in: bufio.NewReaderSize(file, 64<<10)}
	header := make([]byte, RepairHeader)
	_, err = io.ReadFull(r.in, header)
	if err == nil && binary.LittleEndian.Uint32(header) != crc32.Checksum(header[4:], castagnoli) {
		err = fmt.Errorf("%w: checksum mismatch", storeerr.ErrCorrupt)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %s: %w", ErrNoRepair, name, err), file.Close())
	}
	r.from, r.slots = binary.LittleEndian.Uint64(header[4:]), DecodeSlotSet(header[12:])
	return r, nil
}

// each calls fn with each batch, as a Pebble batch that fn may retain.
func (r *repairReader) each(fn func(repr []byte) error) error {
	for {
		repr, err := slotbatch.ReadCopied(r.in, r.slots)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", ErrNoRepair, r.name, err)
		}
		if err := fn(repr); err != nil {
			return err
		}
	}
}

func (r *repairReader) close() error { return r.file.Close() }
