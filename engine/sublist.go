package engine

import (
	"encoding/binary"
	"iter"
)

// subList holds sub-keys in the order in which they came. A nil list is an empty one.
type subList struct {
	chunks [][]byte // each of whole entries: length(uvarint) sub-key
	bytes  int64    // of memory
}

// Chunks begin small, because most collections are. The drainer writes a chunk in one step.
const (
	leastSubChunk = 64
	mostSubChunk  = 16 << 10
)

func (l *subList) add(sub []byte) {
	need, last := binary.MaxVarintLen32+len(sub), len(l.chunks)-1
	if last < 0 || cap(l.chunks[last])-len(l.chunks[last]) < need {
		size := max(need, int(min(max(l.bytes, leastSubChunk), mostSubChunk)))
		l.chunks = append(l.chunks, make([]byte, 0, size))
		l.bytes += int64(size)
		last++
	}
	l.chunks[last] = append(binary.AppendUvarint(l.chunks[last], uint64(len(sub))), sub...)
}

func (l *subList) size() int64 {
	if l == nil {
		return 0
	}
	return l.bytes
}

// all returns the chunks, which subsOf reads.
func (l *subList) all() [][]byte {
	if l == nil {
		return nil
	}
	return l.chunks
}

// subsOf yields the sub-keys of chunks.
func subsOf(chunks ...[]byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, rest := range chunks {
			for len(rest) > 0 {
				size, n := binary.Uvarint(rest)
				end := n + int(size)
				if !yield(rest[n:end]) {
					return
				}
				rest = rest[end:]
			}
		}
	}
}
