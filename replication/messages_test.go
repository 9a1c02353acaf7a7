package replication

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// TestMessagesSplitAcrossFrames checks that messages arrive intact and in order however the stream
// is split, and that a full outbox drops the newest.
func TestMessagesSplitAcrossFrames(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		out := &outbox{ready: make(chan struct{}, 1)}
		var want [][]byte
		for i := range 20 {
			message := bytes.Repeat([]byte{byte(i)}, rnd.IntN(300))
			want = append(want, message)
			half := rnd.IntN(len(message) + 1)
			out.put([][]byte{message[:half], message[half:]})
		}
		stream, dropped := out.take(nil)
		if dropped != 0 || len(out.ready) != 1 {
			t.Fatalf("%d messages were dropped, %d signals", dropped, len(out.ready))
		}
		var in inbox
		for len(stream) > 0 {
			n := min(1+rnd.IntN(400), len(stream))
			if err := in.take(stream[:n], func(m []byte) {
				if !bytes.Equal(m, want[0]) {
					t.Fatalf("got %v, want %v", m, want[0])
				}
				want = want[1:]
			}); err != nil {
				t.Fatal(err)
			}
			stream = stream[n:]
		}
		if len(want) > 0 {
			t.Fatalf("%d messages were not received", len(want))
		}
	}

	full := &outbox{ready: make(chan struct{}, 1)}
	large := make([]byte, maxOutboxBytes)
	full.put([][]byte{large}) // an empty outbox accepts a message of any size
	full.put([][]byte{{1}})
	if waiting, dropped := full.take(nil); len(waiting) != messageHead+len(large) || dropped != 1 {
		t.Errorf("%d bytes are queued and %d messages were dropped", len(waiting), dropped)
	}
	if err := new(inbox).take([]byte{255, 255, 255, 255}, nil); err == nil {
		t.Error("a message of 4 GiB was accepted")
	}
}
