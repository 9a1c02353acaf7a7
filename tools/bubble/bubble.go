// Package bubble runs tests in the virtual time of testing/synctest.
package bubble

import (
	"testing"
	"testing/synctest"
)

// Test is like synctest.Test, but reports that a failure cannot be due to a slow machine.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Log("the test ran in virtual time") // tools/testrun does not retry after this message
		}
	}()
	synctest.Test(t, f) //nolint:forbidigo // this is the only caller
}
