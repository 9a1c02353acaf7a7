package segment

import "encoding/binary"

// The first byte of a key. See the package comment.
const (
	deadPrefix     = 'd'
	manifestPrefix = 'm'
	segmentPrefix  = 's'
)

// The byte that follows a segment's ID.
const (
	normsKind     = 'a'
	columnKind    = 'c'
	presentKind   = 'e'
	nameKind      = 'k'
	sortedKind    = 'l'
	valuesKind    = 'n'
	postingsKind  = 'o'
	positionsKind = 'p'
	termKind      = 't'
	vectorKind    = 'v'
	traitsKind    = 'y'
	headerKind    = 'z'
)

var manifestKey = []byte{manifestPrefix}

func deadKey(id uint64) []byte { return binary.BigEndian.AppendUint64([]byte{deadPrefix}, id) }

// segmentKey returns a key, or a prefix of keys, of a segment. It reuses buf.
func segmentKey(buf []byte, id uint64, kind byte, numbers ...uint32) []byte {
	if buf == nil {
		buf = make([]byte, 0, 48)
	}
	buf = append(binary.BigEndian.AppendUint64(append(buf[:0], segmentPrefix), id), kind)
	for _, n := range numbers {
		buf = binary.BigEndian.AppendUint32(buf, n)
	}
	return buf
}

// segmentSpan returns bounds around all keys of a segment.
func segmentSpan(id uint64) (start, end []byte) {
	return segmentKey(nil, id, 0), segmentKey(nil, id, 0xff)
}

// fieldKey returns the prefix of a field's keys of one kind, followed by suffix.
func fieldKey[T string | []byte](id uint64, kind byte, field int, suffix T) []byte {
	return append(segmentKey(nil, id, kind, uint32(field)), suffix...)
}

// fieldPrefixLen is the length of fieldKey's result without a suffix.
const fieldPrefixLen = 1 + 8 + 1 + 4
