package durability

import (
	"errors"
	"testing"
	"time"
)

func TestCheckBounded(t *testing.T) {
	// Each character is one second. x is a lost write of node 0, s one that has survived, and ? an
	// undecided one. o is a write of another node to the same slot.
	for history, violates := range map[string]bool{
		"sxxxxo":        false,
		"sxxxxxo":       true,
		"xxx      x":    true,
		"xxx?xxx":       true,
		"xxxxsxxxx":     false,
		"xxxxoxxxx":     false,
		"ssssssssssssx": false,
	} {
		var acks []*ack
		for i, c := range history {
			if a, ok := map[rune]ack{'x': {fate: lost}, 's': {fate: survived}, '?': {}, 'o': {fate: survived, by: 1}}[c]; ok {
				a.sent, a.at = time.Unix(int64(i), 0), time.Unix(int64(i), 0)
				acks = append(acks, &a)
			}
		}
		if err := checkBounded(acks, &Report{maxLoss: 3 * time.Second, forced: map[int]bool{1: true}}); errors.Is(err, ErrUnboundedLoss) != violates {
			t.Errorf("%q: got %v", history, err)
		}
		if err := checkBounded(acks, new(Report)); err != nil {
			t.Errorf("%q without a bound: got %v", history, err)
		}
	}
}
