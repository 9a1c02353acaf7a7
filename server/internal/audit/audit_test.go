package audit

import (
	"encoding/json"
	"testing"

	"github.com/cairndb/cairn/server/config"
)

// Dropped lines are counted in the next line that is queued.
func TestAuditCountsDroppedLines(t *testing.T) {
	a := &Log{conf: config.Default(), node: nodeName(config.Default(), nil), lines: make(chan []byte, 1)}
	for _, lost := range []uint64{0, 3, 0} {
		record := func() { a.Record(Event{Class: Denied, User: "ann", Command: "get"}) }
		record()
		var line entry
		if err := json.Unmarshal(<-a.lines, &line); err != nil || line.Lost != lost {
			t.Errorf("got %d lost lines, want %d (%v)", line.Lost, lost, err)
		}
		if lost == 0 {
			record() // waits in the channel
			for range 3 {
				record()
			}
			<-a.lines
		}
	}
}
