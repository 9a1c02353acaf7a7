package bulk

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine/keys"
)

// record is an encoded command. Integers are little endian.
//
//	length(4, of the entire record) slot(2) db(1), for each argument: length(uvarint) bytes
type record []byte

const (
	recordHeader = 7
	// noSlot is the slot of a command without keys.
	noSlot = keys.Slots
	// rejectableFlag is set in the slot of a command whose items the source may have rejected too.
	rejectableFlag = 1 << 15
)

func appendRecord(dst []byte, slot uint16, db uint8, args []string) record {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0, byte(slot), byte(slot>>8), db)
	for _, arg := range args {
		dst = append(binary.AppendUvarint(dst, uint64(len(arg))), arg...)
	}
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(dst)-start))
	return dst
}

// firstRecord returns the record at the start of b.
func firstRecord(b []byte) record { return b[:binary.LittleEndian.Uint32(b)] }

func (r record) slot() uint16 { return binary.LittleEndian.Uint16(r[4:]) &^ rejectableFlag }

func (r record) rejectable() bool { return binary.LittleEndian.Uint16(r[4:])&rejectableFlag != 0 }

func (r record) setSlot(slot uint16) { binary.LittleEndian.PutUint16(r[4:], slot) }

func (r record) db() uint8 { return r[6] }

// args returns the arguments, which alias r, in the memory of buf.
func (r record) args(buf [][]byte) [][]byte {
	buf = buf[:0]
	for rest := r[recordHeader:]; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		end := n + int(size)
		buf, rest = append(buf, rest[n:end:end]), rest[end:]
	}
	return buf
}
