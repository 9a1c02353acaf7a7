package resp

// Nearly all requests are short: a complete array of one to nine arguments of less than 1,000 bytes
// each. A short request is within the limits for unauthenticated peers, and is parsed in one pass
// without the state for incremental parsing.

// maxShortBulk is the maximum argument length in a short request.
const maxShortBulk = 999

// shortArgs holds the positions of a short request's arguments.
type shortArgs [9]span

// split parses the short request at the start of b and returns its argument count and size. n is 0
// if b starts with anything else.
func (args *shortArgs) split(b []byte) (n, size int) {
	if len(b) < 4 || b[0] != '*' || b[1]-'1' >= byte(len(args)) || b[2] != '\r' {
		return 0, 0
	}
	n, size = int(b[1]-'0'), 4
	for i := range args[:n] {
		length, header := shortHeader(b[size:])
		size += header
		args[i] = span{size, length}
		if size += length + 2; header == 0 || size > len(b) {
			return 0, 0
		}
	}
	return n, size
}

// shortHeader parses a header from "$d\r\n" to "$ddd\r\n". size is 0 for anything else. Like Redis,
// it does not check that the byte after '\r' is '\n'.
func shortHeader(b []byte) (n, size int) {
	if len(b) < len("$0\r\n\r\n") || b[0] != '$' {
		return 0, 0
	}
	switch d, e, f := b[1]-'0', b[2]-'0', b[3]-'0'; {
	case d <= 9 && b[2] == '\r':
		return int(d), 4
	case d-1 > 8 || e > 9:
	case b[3] == '\r':
		return 10*int(d) + int(e), 5
	case f <= 9 && b[4] == '\r':
		return 100*int(d) + 10*int(e) + int(f), 6
	}
	return 0, 0
}

func (r *Reader) acceptsShort() bool { return r.scanned == 0 && r.Limits.MaxBulk >= maxShortBulk }

// short returns the next request if it is short.
func (r *Reader) short() (args [][]byte, ok bool) {
	if !r.acceptsShort() {
		return nil, false
	}
	var spans shortArgs
	n, size := spans.split(r.buf[r.pos:r.end])
	if n == 0 {
		return nil, false
	}
	return r.consume(spans[:n], size), true
}

// consume advances past a short request and returns its arguments.
func (r *Reader) consume(spans []span, size int) [][]byte {
	if cap(r.args) < len(spans) {
		r.args = make([][]byte, len(spans))
	}
	args, b := r.args[:len(spans)], r.buf[r.pos:r.end]
	for i, s := range spans {
		args[i] = s.of(b)
	}
	r.pos += size
	r.last, r.start = r.start, r.pos
	return args
}
