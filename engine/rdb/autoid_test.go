package rdb

import (
	"encoding/hex"
	"testing"
)

func TestAutoID(t *testing.T) {
	const want = "845d09935adce8c49c7b239550de2bcd" // from a DUMP of Redis 8.8
	for _, fields := range [][]string{{"f", "v", "g", "w"}, {"g", "w", "f", "v"}} {
		if got := hex.EncodeToString(AutoID(fields)); got != want {
			t.Errorf("%q: got %s, want %s", fields, got, want)
		}
	}
}
