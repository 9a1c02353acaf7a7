package handlers

import (
	"errors"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/internal/commandtest"
)

// TestUnusableLibrariesAreNotEmpty stores libraries that cannot be decoded, or that conflict.
func TestUnusableLibrariesAreNotEmpty(t *testing.T) {
	t.Parallel()
	const code = "#!lua name=one\nredis.register_function('f', function() return 1 end)"
	library := rdb.AppendLibrary(nil, []byte(code))
	payload := string(rdb.DumpLibraries(library))
	for _, stored := range []string{string(library[:10]), string(library) + string(library)} {
		c := commandtest.Connect(t, commandtest.StartNode(t, commands))
		txn := c.Node.Store.NewTxn()
		txn.LockWorld()
		if err := errors.Join(txn.SetLibraries([]byte(stored)), txn.Commit()); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{
			{"FUNCTION", "LIST"}, {"FUNCTION", "LOAD", code}, {"FUNCTION", "DELETE", "one"}, {"FUNCTION", "RESTORE", payload}, {"FCALL", "f", "0"},
		} {
			if v := c.Do(args...); !v.IsError() || !strings.Contains(v.Text, "unusable") {
				t.Errorf("%.20q: got %v, want an error about the stored libraries", args, v)
			}
		}
		if got := string(*c.Node.Store.Libraries()); got != stored {
			t.Errorf("got the libraries %q, want %q", got, stored)
		}
		c.Expect("+OK", "FUNCTION", "RESTORE", payload, "FLUSH")
		c.Expect(":1", "FCALL", "f", "0")
	}
}
