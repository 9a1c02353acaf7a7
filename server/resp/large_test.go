package resp

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

// randomRequest returns a request whose arguments range from empty to a megabyte.
func randomRequest(rng *rand.Rand) string {
	var b strings.Builder
	n := 1 + rng.IntN(1<<rng.IntN(8))
	fmt.Fprintf(&b, "*%d\r\n", n)
	for range n {
		size := rng.IntN(1 << rng.IntN(21))
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", size, strings.Repeat("\r", size))
	}
	return b.String()
}

// receive passes some of the input to the Reader, as one read from a socket would.
func receive(r *Reader, rng *rand.Rand, input string) (rest string) {
	n := copy(r.Space(0), input[:min(len(input), 1+rng.IntN(1<<rng.IntN(18)))])
	r.Filled(n)
	return input[n:]
}

func TestPeakCoversTheNextRead(t *testing.T) {
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range 30 {
		r := Reader{Limits: Limits{MaxBulk: 1 << 30, Authenticated: true}}
		for input := randomRequest(rng); input != ""; {
			peak, old := r.Peak(), len(r.buf)
			input = receive(&r, rng, input)
			if len(r.buf) != old && int64(old+len(r.buf)) > peak {
				t.Fatalf("the buffer grew from %d to %d bytes, want a peak of %d", old, len(r.buf), peak)
			}
			if _, ok, err := r.Next(); err != nil || ok != (input == "") {
				t.Fatalf("got %v, %v with %d bytes to come", ok, err, len(input))
			}
		}
	}
}

func TestSkip(t *testing.T) {
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	const next = "*1\r\n$4\r\nPING\r\n"
	for range 30 {
		r := Reader{Limits: Limits{MaxBulk: 1 << 30, Authenticated: true}}
		request := randomRequest(rng)
		cut := len("*128\r\n") + rng.IntN(len(request)-len("*128\r\n"))
		r.Filled(copy(r.Space(cut), request[:cut]))
		if _, ok, err := r.Next(); ok || err != nil || !r.Skip() || r.Skip() {
			t.Fatalf("the request was not skipped exactly once: %v, %v", ok, err)
		}
		var got []string
		for input := request[cut:] + next; input != "" || r.Buffered() > 0; {
			input = receive(&r, rng, input)
			switch args, ok, err := r.Next(); {
			case errors.Is(err, ErrSkipped):
				got = append(got, "skipped")
			case err != nil:
				t.Fatal(err)
			case ok:
				got = append(got, string(args[0]))
			case r.Buffered() > len(next):
				t.Fatalf("%d bytes of the skipped request are retained", r.Buffered())
			}
		}
		if text := strings.Join(got, " "); text != "skipped PING" {
			t.Fatalf("got %q", text)
		}
	}
}
