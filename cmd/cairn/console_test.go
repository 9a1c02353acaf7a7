package main

import (
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestConsoleListens checks that only local users can skip the login, and that passwords are never
// sent unencrypted by accident.
func TestConsoleListens(t *testing.T) {
	testnode.Parallel(t)
	for _, c := range []struct {
		cmd      consoleCmd
		open, ok bool
	}{
		{consoleCmd{Listen: "127.0.0.1:7900"}, true, true},
		{consoleCmd{Listen: "localhost:0"}, true, true},
		{consoleCmd{Listen: "[::1]:7900"}, true, true},
		{consoleCmd{Listen: "127.0.0.1:7900", Name: []string{"console.example.com"}}, false, true},
		{consoleCmd{Listen: ":7900"}, false, false},
		{consoleCmd{Listen: "10.0.0.1:7900"}, false, false},
		{consoleCmd{Listen: "10.0.0.1:7900", Plaintext: true}, false, true},
		{consoleCmd{Listen: "10.0.0.1:7900", HTTPSCert: "c", HTTPSKey: "k"}, false, true},
		{consoleCmd{Listen: "10.0.0.1:7900", HTTPSCert: "c"}, false, false},
		{consoleCmd{Listen: "7900"}, false, false},
	} {
		if open, err := c.cmd.localOnly(); open != c.open || (err == nil) != c.ok {
			t.Errorf("%+v: open %v, %v", c.cmd, open, err)
		}
	}
}
