package rdb

// LZF, the compression format of RDB strings (lzf_d.c in liblzf), is a sequence of:
//
//	000LLLLL                     L+1 literal bytes follow
//	LLLooooo oooooooo            copy L+2 bytes from o+1 bytes back, for L from 1 to 6
//	111ooooo LLLLLLLL oooooooo   copy L+9 bytes from o+1 bytes back
//
// A back-reference may overlap its own output.
const (
	lzfLiteral = 1 << 5
	lzfLong    = 7
	// lzfWindow is the maximum distance of a back-reference, and lzfStep the maximum encoded size
	// of one item.
	lzfWindow = 1 << 13
	lzfStep   = 1 + lzfLiteral
	// lzfRatio is the maximum expansion ratio: 3 bytes produce at most 264.
	lzfRatio = 88
)

// decompress expands p to exactly size bytes. It uses scratch if that is large enough.
func decompress(scratch, p []byte, size uint64) ([]byte, error) {
	if size == 0 || size > uint64(len(p))*lzfRatio {
		return nil, ErrFormat
	}
	if uint64(len(scratch)) < size {
		scratch = make([]byte, size)
	}
	out, _, err := expand(scratch[:0:size], p, int(size), true)
	if err != nil || len(out) != int(size) {
		return nil, ErrFormat
	}
	return out, nil
}

// expand appends the decompressed contents of p to out, which may grow to at most size bytes. If
// all is false, more input follows, and trailing bytes that may be an incomplete item are returned
// in rest.
func expand(out, p []byte, size int, all bool) (_, rest []byte, err error) {
	for len(p) >= lzfStep || all && len(p) > 0 {
		ctrl := int(p[0])
		p = p[1:]
		if ctrl < lzfLiteral {
			n := ctrl + 1
			if n > len(p) || len(out)+n > size {
				return nil, nil, ErrFormat
			}
			out, p = appendShortRun(out, p, n), p[n:]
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
			out = appendShortRun(out, out[from:], n)
			continue
		}
		for n > 0 { // an overlapping back-reference repeats the available bytes
			run := out[from:min(from+n, len(out))]
			out = append(out, run...)
			n -= len(run)
		}
	}
	return out, p, nil
}

// appendShortRun appends the first n bytes of p. Most runs are short, and a fixed 16-byte copy, if
// there is capacity for it, is faster than a call to memmove.
func appendShortRun(out, p []byte, n int) []byte {
	const shortCopy = 16
	at := len(out)
	if n > shortCopy || len(p) < shortCopy || cap(out)-at < shortCopy {
		return append(out, p[:n]...)
	}
	*(*[shortCopy]byte)(out[at : at+shortCopy]) = [shortCopy]byte(p)
	return out[:at+n]
}
