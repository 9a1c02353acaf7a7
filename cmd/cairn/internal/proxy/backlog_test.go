package proxy

import (
	"bytes"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"testing"
)

func TestBacklog(t *testing.T) {
	const memory, disk = 1 << 20, 2 << 20
	for dir, capacity := range map[string]int{t.TempDir(): disk, t.TempDir() + "/missing": memory / 4} {
		t.Setenv("TMPDIR", dir)
		b := &budget{limit: memory}
		q := &backlog{memory: account{usage: &usage{budget: b}}, disk: &spillSpace{limit: disk, logger: slog.New(slog.DiscardHandler)}}
		source := rand.NewChaCha8([32]byte{})
		random, buf := rand.New(source), make([]byte, 2*laterChunk)
		var want bytes.Buffer
		for round := range 20 {
			for space := q.space(math.MaxInt); space != nil; space = q.space(math.MaxInt) {
				n, _ := source.Read(space[:1+random.IntN(len(space))])
				want.Write(space[:n])
				q.filled(n)
			}
			if round == 0 && want.Len() < capacity || want.Len() > memory+disk {
				t.Fatalf("the backlog holds %d bytes", want.Len())
			}
			for keep := round % 3 * random.IntN(want.Len()/2); want.Len() > keep; {
				n, err := q.read(buf[:1+random.IntN(len(buf))])
				if n == 0 || !bytes.Equal(buf[:n], want.Next(n)) {
					t.Fatalf("read %d wrong bytes: %v", n, err)
				}
			}
		}
		files, _ := os.ReadDir(dir)
		if q.close(); b.used.Load() != 0 || q.disk.used.Load() != 0 || len(files) > 0 {
			t.Errorf("leaked %d bytes of memory, %d of disk, and %v", b.used.Load(), q.disk.used.Load(), files)
		}
	}
}
