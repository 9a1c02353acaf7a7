package pubsub

import (
	"bytes"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/internal/budget"
)

func TestLargeMessageInPieces(t *testing.T) {
	for _, proto3 := range []bool{false, true} {
		whole, pieces := newSubscriber(), newSubscriber()
		for _, payload := range []string{"a", strings.Repeat(">", 1000), "b", strings.Repeat("c", 300)} {
			text := message(Channel, []byte("news"), []byte(payload))
			whole.Post(text, 0)
			pieces.Post(text, 0)
		}
		got := pieces.TakePiece(nil, proto3, 100, false)
		if got = pieces.TakePiece(got, proto3, 100, false); len(got) > 100 || pieces.Split() {
			t.Fatalf("a large message was split although split is false: %q", got)
		}
		for pieces.Pending() {
			before := len(got)
			if got = pieces.TakePiece(got, proto3, 100, true); len(got) == before || len(got) > before+200 {
				t.Fatalf("got a piece of %d bytes", len(got)-before)
			}
		}
		if want := whole.Take(nil, proto3, 1<<20); !bytes.Equal(got, want) || pieces.Size() != 0 {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A queued message counts once, until the last mailbox has written or dropped it.
func TestQueuedMessagesAreAccounted(t *testing.T) {
	const size = 1 << 20
	memory := budget.New(1 << 30)
	reads, closes, overflows := newSubscriber(), newSubscriber(), newSubscriber()
	for range 3 {
		text := message(Channel, []byte("news"), make([]byte, size))
		for _, s := range []*subscriber{reads, closes, overflows} {
			s.Memory = memory
			s.Post(text, 0)
		}
	}
	overflows.Post(message(Channel, nil, nil), 1)
	reads.read(true)
	closes.TakePiece(nil, true, 100, true)
	closes.close()
	if used := memory.Used(); used < 3*size || used > 3*size+1000 {
		t.Errorf("got %d bytes, want those of three messages", used)
	}
	if closes.Discard(); memory.Used() != 0 {
		t.Errorf("got %d bytes, want 0", memory.Used())
	}
}
