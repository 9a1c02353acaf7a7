package server

import (
	"fmt"
	"strings"
	"testing"
)

// TestFunctionReplacedWhileCalled checks that a call admitted as a read completes even if the
// function is replaced by one that writes before the call runs.
func TestFunctionReplacedWhileCalled(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{args: []string{"--io-threads", "2"}})
	loads, calls := srv.dial(), srv.dial()
	if _, err := loads.Must("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function{function_name='f', callback=function(_, a) return redis.call('get', a[1]) end, flags={'no-writes'}}"); err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		code := "#!lua name=l\nredis.register_function('f', function(_, a) return redis.call('set', a[1], 'v') end) -- " + strings.Repeat("x", i)
		if err := loads.Send("FUNCTION", "LOAD", "REPLACE", code); err != nil {
			t.Fatal(err)
		}
		if err := loads.Flush(); err != nil {
			t.Fatal(err)
		}
		if v, err := calls.Do("FCALL", "f", "0", "k"); err != nil || v.IsError() {
			t.Fatal(v, err)
		}
		if v, err := loads.Receive(); err != nil || v.IsError() {
			t.Fatal(v, err)
		}
	}
}

// TestLibraryRegistersOnce checks that a library cannot register functions later through references
// saved during loading.
func TestLibraryRegistersOnce(t *testing.T) {
	t.Parallel()
	c := start(t, setup{}).dial()
	if _, err := c.Must("FUNCTION", "LOAD", "#!lua name=l\nlocal r = redis.register_function\nr('f', function(_, a) r(a[1], function() end) end)"); err != nil {
		t.Fatal(err)
	}
	if v, err := c.Do("FCALL", "f", "0", "late"); err != nil || !strings.Contains(v.Text, "can only be called on FUNCTION LOAD") {
		t.Error(v, err)
	}
	if v, err := c.Do("FUNCTION", "STATS"); err != nil || !strings.Contains(v.String(), `$"functions_count" :1`) {
		t.Error(v, err)
	}
}

// The stored libraries, which FUNCTION DUMP returns, match the node's after appends and
// replacements.
func TestStoredLibraries(t *testing.T) {
	t.Parallel()
	c := start(t, setup{}).dial()
	for i, name := range []string{"c", "a", "b", "a", "d"} {
		code := fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return %d end)", name, i)
		if _, err := c.Must("FUNCTION", "LOAD", "REPLACE", code); err != nil {
			t.Fatal(err)
		}
	}
	want := do(t, c, "FUNCTION LIST WITHCODE")
	dump, err := c.Must("FUNCTION", "DUMP")
	if err == nil {
		_, err = c.Must("FUNCTION", "RESTORE", dump.Text, "FLUSH")
	}
	if err != nil {
		t.Fatal(err)
	}
	expect(t, c, "FUNCTION LIST WITHCODE", want)
	expect(t, c, "FCALL a 0", ":3")
}
