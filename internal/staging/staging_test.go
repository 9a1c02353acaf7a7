package staging

import (
	"bytes"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
)

func TestName(t *testing.T) {
	for _, key := range []string{"", "user:1", "{tag}a", "a{}b", "a{b", "a}b", "{}{x}", "\x00\xff", marker} {
		for id := range uint64(1000) {
			name := Name([]byte(key), id<<50+id)
			if keys.Slot(name) != keys.Slot([]byte(key)) || !bytes.HasPrefix(name, []byte(key)) || !Is(name) || Is(key) {
				t.Fatalf("wrong staging key %q for %q", name, key)
			}
		}
	}
}
