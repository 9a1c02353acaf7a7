//go:build soak && linux && !race

package server

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
)

// The largest ordinary request of each command takes little of the event loop's CPU time.
func TestLoopTimeOfLargestRequests(t *testing.T) {
	h := newLoopTimer(t)
	defer h.end()
	h.do("FUNCTION", "LOAD", argValues["function-code"])
	handlers.NewTable().EachRow(func(cmd *command.Command) {
		if isSkipped(cmd) {
			return
		}
		h.checkNonBlocking(cmd.Name, func() {
			request := h.largest(cmd)
			if v := h.do(request...); len(cmd.Keys) > 0 && v.IsError() {
				t.Errorf("%.99s: the request generated from the table must succeed for the test to be meaningful: %.99s", strings.Join(request[:min(8, len(request))], " "), v.Text)
			}
		})
	})
}
