package rdb

// LZF, the compression of RDB strings (liblzf's lzf_d.c), is a sequence of
//
//	000LLLLL                     L+1 literal bytes follow
//	LLLooooo oooooooo            L+2 bytes from o+1 back, for L from 1 to 6
//	111ooooo LLLLLLLL oooooooo   L+9 bytes from o+1 back
//
// A run may overlap what it produces.
const (
	lzfLiteral = 1 << 5
	lzfLong    = 7
	// lzfWindow is how far back a run may begin, and lzfStep the most bytes that belong together.
	lzfWindow = 1 << 13
	lzfStep   = 1 + lzfLiteral
	// lzfRatio bounds what a byte can expand to: 3 bytes give at most 264.
	lzfRatio = 88
)

// decompress expands p to exactly size bytes, in room if that is enough.
func decompress(room, p []byte, size uint64) ([]byte, error) {
	if size == 0 || size > uint64(len(p))*lzfRatio {
		return nil, ErrFormat
	}
	if uint64(len(room)) < size {
		room = make([]byte, size)
	}
	out, _, err := expand(room[:0:size], p, int(size), true)
	if err != nil || len(out) != int(size) {
		return nil, ErrFormat
	}
	return out, nil
}

// expand appends to out, which has no more than size bytes then, what p expands to. Unless p is all
// that there is, it leaves over what may be cut.
func expand(out, p []byte, size int, all bool) (_, rest []byte, err error) {
	for len(p) >= lzfStep || all && len(p) > 0 {
		ctrl := int(p[0])
		p = p[1:]
		if ctrl < lzfLiteral {
			n := ctrl + 1
			if n > len(p) || len(out)+n > size {
				return nil, nil, ErrFormat
			}
			out, p = appendFew(out, p, n), p[n:]
			continue
		}
		n, back := ctrl>>5, (ctrl&0x1f)<<8
		if n == lzfLong && len(p) > 0 {
			n, p = n+int(p[0]), p[1:]
		}
		if len(p) == 0 {
			return nil, nil, ErrFormat
		}
		from := len(out) - (back + int(p[0]) + 1)
		n, p = n+2, p[1:]
		if from < 0 || len(out)+n > size {
			return nil, nil, ErrFormat
		}
		if from+n <= len(out) {
			out = appendFew(out, out[from:], n)
			continue
		}
		for n > 0 { // a run that overlaps what it produces repeats what there is of it
			run := out[from:min(from+n, len(out))]
			out = append(out, run...)
			n -= len(run)
		}
	}
	return out, p, nil
}

// appendFew appends the first n bytes of p. Most runs are short, and a copy of 16 bytes, where
// there is room for them, takes less time than a call of memmove.
func appendFew(out, p []byte, n int) []byte {
	const few = 16
	at := len(out)
	if n > few || len(p) < few || cap(out)-at < few {
		return append(out, p[:n]...)
	}
	*(*[few]byte)(out[at : at+few]) = [few]byte(p)
	return out[:at+n]
}
