package keys

import (
	"bytes"
	"testing"
)

func TestStagingName(t *testing.T) {
	for _, key := range []string{"", "user:1", "{tag}a", "a{}b", "a{b", "a}b", "{}{x}", "\x00\xff", stagingMarker} {
		for id := range uint64(1000) {
			name := StagingName([]byte(key), id<<50+id)
			if Slot(name) != Slot([]byte(key)) || !bytes.HasPrefix(name, []byte(key)) || !IsStaging(name) || IsStaging(key) {
				t.Fatalf("wrong staging key %q for %q", name, key)
			}
		}
	}
}
