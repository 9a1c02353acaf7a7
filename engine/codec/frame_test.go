package codec

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
)

func TestReadBody(t *testing.T) {
	t.Parallel()
	data := make([]byte, 5*firstRead)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	var buf []byte
	for _, size := range []int{0, 1, firstRead + 1, 7, len(data)} {
		in := bytes.NewReader(data)
		var err error
		if buf, err = ReadBody(iotest.HalfReader(in), buf, size, len(data)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(buf, data[:size]) || in.Len() != len(data)-size {
			t.Errorf("size %d: got %d bytes and left %d", size, len(buf), in.Len())
		}
	}
	for _, size := range []int{-1, 11} {
		if _, err := ReadBody(bytes.NewReader(data), nil, size, 10); !errors.Is(err, ErrTooLarge) {
			t.Errorf("size %d: %v", size, err)
		}
	}
}

// emptyReader records the largest buffer that it is offered.
type emptyReader struct{ largest int }

func (r *emptyReader) Read(p []byte) (int, error) {
	r.largest = max(r.largest, cap(p))
	return 0, io.EOF
}

func TestReadBodyDoesNotPreallocateDeclaredSize(t *testing.T) {
	t.Parallel()
	var r emptyReader
	if _, err := ReadBody(&r, nil, 1<<30, 1<<30); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v", err)
	}
	if r.largest > firstRead {
		t.Errorf("%d bytes were allocated before any arrived", r.largest)
	}
}
