//go:build soak

package e2e

import (
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestCelery repeats the Celery part of TestApplicationsThroughSentinel on a standalone node.
func TestCelery(t *testing.T) {
	testnode.Parallel(t)
	a := startCelery(t, "redis://"+testnode.StartCairn(t).Addr()+"/1")
	a.expect("working")
	a.stopAndVerify()
}
