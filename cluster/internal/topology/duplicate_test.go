package topology

import (
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestSuspectDuplicate tests the rules for detecting a duplicate node, without a network.
func TestSuspectDuplicate(t *testing.T) {
	t.Parallel()
	self := Record{ID: slotmap.NewNodeID(), Version: 10, Nonce: 1}
	past := Record{ID: self.ID, Version: 5, Nonce: 2, IP: "127.0.0.1", BusPort: 17000}
	alive := past
	alive.Version = 20
	noAddress := past
	noAddress.IP = ""
	for name, c := range map[string]struct {
		cleared   *Record
		received  Record
		suspected bool
	}{
		"own record":                 {nil, Record{ID: self.ID, Nonce: 1, IP: "127.0.0.1", BusPort: 17000}, false},
		"another process":            {nil, past, true},
		"missing address":            {nil, noAddress, false},
		"stopped process":            {&past, past, false},
		"process that keeps writing": {&past, alive, true},
	} {
		tb := New(self, Settings{NodeTimeout: short}, 1000)
		if c.cleared != nil {
			tb.suspectDuplicate(c.cleared)
			tb.ClearSuspect(c.cleared)
		}
		tb.acceptOwn(&c.received)
		if got := tb.duplicates.suspect != nil; got != c.suspected {
			t.Errorf("%s: got suspected = %v, want %v", name, got, c.suspected)
		}
		if tb.MayBeDuplicate(1000) != c.suspected || tb.MayBeDuplicate(1000+startDelay) {
			t.Errorf("%s: mayBeDuplicate returned the wrong result", name)
		}
	}
}
