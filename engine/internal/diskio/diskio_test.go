package diskio

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// wrapped is a file system whose descriptors must not be used.
type wrapped struct{ vfs.FS }

// TestQueues reads random unaligned ranges, up to and past the end of a file, with every method,
// while direct I/O is switched on and off.
func TestQueues(t *testing.T) {
	t.Parallel()
	content := make([]byte, 1<<20+123)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, content, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, method := range []Method{Auto, Uring, AIO, Threads} {
		for _, fs := range []vfs.FS{vfs.Default, wrapped{vfs.Default}} {
			t.Run(fmt.Sprintf("%s,%T", method, fs), func(t *testing.T) {
				f, err := Open(fs, name)
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				q, err := NewQueue(method, nil)
				if err != nil && method != Auto && method != Threads {
					t.Logf("this system forbids the method: %v", err)
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				defer q.Close()
				testQueue(t, q, f, content)
			})
		}
	}
}

func testQueue(t *testing.T, q Queue, f *File, content []byte) {
	const maxLen = 10_000
	rng := rand.New(rand.NewPCG(1, 1))
	requests, buffers := make([]Request, Depth), make([][]byte, Depth)
	for round := range 20 {
		n := 1 + rng.IntN(Depth)
		if round < 2 {
			n = Depth
		}
		for i := range n {
			length := 1 + rng.IntN(maxLen)
			offset := rng.IntN(len(content))
			if i == 0 {
				offset = len(content) - length
			}
			if buffers[i] == nil {
				buffers[i] = NewBuffer(BufferSize(maxLen))
			}
			requests[i].Owner = [2]int{offset, offset + length}
			requests[i].Prepare(f, buffers[i], int64(offset), length)
			q.Add(&requests[i])
		}
		q.Submit()
		f.SetDirect(round%2 == 0)
		for range n {
			r := q.Reap(true)
			if at := r.Owner.([2]int); at[1] > len(content) {
				if !errors.Is(r.Err, io.ErrUnexpectedEOF) {
					t.Fatalf("bytes %v, past the end: %v", at, r.Err)
				}
			} else if r.Err != nil || !bytes.Equal(r.Data, content[at[0]:at[1]]) {
				t.Fatalf("bytes %v: wrong data or %v", at, r.Err)
			}
		}
		if q.Ready() || q.Reap(false) != nil {
			t.Fatal("an empty queue has a finished request")
		}
	}
}
