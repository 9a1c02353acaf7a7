package wire

import (
	"bufio"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/engine/codec"
)

const (
	maxDepth = 64
	maxBulk  = 512 << 20 // proto-max-bulk-len
)

// ReadValue reads one RESP2 or RESP3 reply.
func ReadValue(r *bufio.Reader) (Value, error) { return readValue(r, maxDepth) }

func readValue(r *bufio.Reader, depth int) (Value, error) {
	if depth == 0 {
		return Value{}, errors.New("wire: reply nested too deeply")
	}
	line, err := readLine(r)
	if err != nil {
		return Value{}, err
	}
	if len(line) == 0 {
		return Value{}, errors.New("wire: empty reply line")
	}
	v := Value{Kind: line[0], Text: string(line[1:])}
	switch v.Kind {
	case '+', '-', ':', ',', '#', '(':
		return v, nil
	case '_':
		return Value{Kind: '_', Null: true}, nil
	case '$', '=', '!':
		return readBulk(r, v)
	case '*', '%', '~', '>', '|':
		return readAggregate(r, v, depth)
	}
	return Value{}, fmt.Errorf("wire: unknown reply type %q", line)
}

// readLine returns a line that is valid until the next read.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		var rest []byte
		line = slices.Clone(line)
		rest, err = r.ReadBytes('\n')
		line = append(line, rest...)
	}
	if err != nil {
		return nil, err
	}
	if len(line) < 2 || line[len(line)-2] != '\r' {
		return nil, fmt.Errorf("wire: line without CRLF: %q", line)
	}
	return line[:len(line)-2], nil
}

func readBulk(r *bufio.Reader, v Value) (Value, error) {
	n, err := strconv.Atoi(v.Text)
	v.Text = ""
	if err != nil || n < -1 {
		return v, fmt.Errorf("wire: bad bulk length: %v", err)
	}
	if n == -1 {
		v.Null = true
		return v, nil
	}
	if n > maxBulk {
		return v, fmt.Errorf("wire: bulk of %d bytes", n)
	}
	var b []byte
	if n+2 <= r.Buffered() {
		b, _ = r.Peek(n + 2)
		_, err = r.Discard(n + 2) // b stays valid until the next read
	} else {
		b, err = codec.ReadBody(r, nil, n+2, maxBulk+2)
	}
	if err != nil {
		return v, err
	}
	if b[n] != '\r' || b[n+1] != '\n' {
		return v, errors.New("wire: bulk without CRLF")
	}
	v.Text = string(b[:n])
	return v, nil
}

func readAggregate(r *bufio.Reader, v Value, depth int) (Value, error) {
	n, err := strconv.Atoi(v.Text)
	v.Text = ""
	if err != nil || n < -1 {
		return v, fmt.Errorf("wire: bad aggregate length: %v", err)
	}
	if n > maxBulk {
		return v, fmt.Errorf("wire: aggregate of %d elements", n)
	}
	if n == -1 {
		v.Null = true
		return v, nil
	}
	if v.Kind == '%' || v.Kind == '|' {
		n *= 2
	}
	const trustedLength = 1024 // a longer aggregate gets memory as its elements arrive
	v.Elems = slices.Grow(v.Elems, min(n, trustedLength))
	for i := 0; i < n; i++ {
		e, err := readValue(r, depth-1)
		if err != nil {
			return v, err
		}
		v.Elems = append(v.Elems, e)
	}
	return v, nil
}
