package proxy

import (
	"strings"
	"testing"
)

// A session with an outdated identity would join batches that run as another user, or in another
// database.
func TestSettingsChangeTheBatchIdentity(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, request string }{
		{"auth", "AUTH user secret"}, {"select", "SELECT 1"}, {"hello", "HELLO 3"},
		{"hello", "HELLO 2 AUTH user secret"}, {"client|setname", "CLIENT SETNAME a"},
	} {
		var used, fresh settings
		before := used.identity()
		used.record(c.name, words(strings.Fields(c.request)...))
		fresh.record(c.name, words(strings.Fields(c.request)...))
		if used.identity() == before || used.identity() != fresh.identity() {
			t.Errorf("the identity does not reflect %s", c.request)
		}
	}
}
