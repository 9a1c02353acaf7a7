package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/epoch"
)

// TestChangeErrors checks that errors describe the problem without exposing internal package names.
func TestChangeErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want string
	}{
		{cluster.Rejection("Slot 7 is already busy"), "ERR Slot 7 is already busy"},
		{cluster.TryAgain("Not yet"), "TRYAGAIN Not yet"},
		{&epoch.RejectedError{Outcome: epoch.Stale}, "TRYAGAIN The cluster configuration changed concurrently"},
		{&epoch.RejectedError{Outcome: epoch.Owned}, "ERR Another node owns the slots"},
		{&epoch.RejectedError{Outcome: epoch.Exhausted}, "ERR The Raft group rejected the change: epochs or shards are exhausted"},
		{fmt.Errorf("%w: %w", epoch.ErrLeaderUnreachable, context.DeadlineExceeded), "ERR Nothing was changed"},
		{fmt.Errorf("%w: %w", epoch.ErrUnknown, context.DeadlineExceeded), "ERR The Raft group did not respond in time"},
		{epoch.ErrClosed, "ERR This node is leaving its cluster or shutting down"},
	} {
		if got := changeError(c.err); !strings.HasPrefix(got, c.want) || strings.Contains(got, "epoch:") {
			t.Errorf("%v: %q", c.err, got)
		}
	}
}
