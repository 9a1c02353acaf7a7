package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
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

func loadLibrary(t *testing.T, c *wire.Conn, name, code string) wire.Value {
	t.Helper()
	v, err := c.Do("FUNCTION", "LOAD", "REPLACE", "#!lua name="+name+"\n"+code)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Keys and arguments that a function stores in its library must not alias the connection's buffer.
func TestFunctionKeepsArguments(t *testing.T) {
	t.Parallel()
	// An event loop discards the variables of a call that it aborts for taking too long.
	c := start(t, setup{portable: true}).dial()
	loadLibrary(t, c, "l", `local kept = {}
			redis.register_function('keep', function(keys, args) kept[#kept+1] = {keys[1], args} return 1 end)
			redis.register_function('kept', function() return kept end)`)
	expect(t, c, "FCALL keep 1 k1 first", ":1")
	expect(t, c, "FCALL keep 1 k2 other", ":1")
	do(t, c, "ECHO "+strings.Repeat("x", 100))
	expect(t, c, "FCALL kept 0", do(t, c, "EVAL return{{'k1',{'first'}},{'k2',{'other'}}} 0"))
}

func TestLibraryCodeRunsWithinMemory(t *testing.T) {
	t.Parallel()
	srv := startLowMemory(t, setup{})
	c := srv.dial()
	for _, code := range []string{
		"local s = 'x' while true do s = s .. s end",
		"for i = 1, 100 do redis.register_function{function_name = 'f' .. i, callback = function() end, description = ('x'):rep(1e6)} end",
		"for i = 1, 100 do local s = ('x'):rep(1e6) redis.register_function('f' .. i, function() return s end) end",
	} {
		// On a slow machine the time limit for loading can come first.
		if v := loadLibrary(t, c, "l", code); v.Code() != "OOM" && !strings.Contains(v.Text, "timeout") {
			t.Errorf("%s: got %.200s, want OOM", code, v)
		}
	}
	poll.Until(t, "the memory is released", func() bool { return srv.reserved() < budget.Small })
}

func TestLibrariesAreLimitedInSize(t *testing.T) {
	t.Parallel()
	c := startLowMemory(t, setup{}).dial()
	load := func(i, size int) wire.Value {
		return loadLibrary(t, c, fmt.Sprint("l", i), fmt.Sprintf("redis.register_function('f%d', function() end) --%s", i, strings.Repeat("x", size)))
	}
	// Libraries may use an eighth of the 8 MiB budget, which fits ten of this size.
	const size, fitting = 100_000, 10
	for i := range fitting + 1 {
		if v := load(i, size); (v.Code() == "OOM") != (i == fitting) {
			t.Fatalf("library %d: got %s", i, v)
		}
	}
	expect(t, c, "CONFIG SET maxmemory-clients 64mb", "+OK")
	load(fitting, size)
	load(fitting+1, size)
	dump, err := c.Must("FUNCTION", "DUMP")
	if err != nil {
		t.Fatal(err)
	}
	expect(t, c, "CONFIG SET maxmemory-clients 8mb", "+OK")
	// Deleting is allowed even though the remaining libraries still exceed the limit.
	expect(t, c, "FUNCTION DELETE l0", "+OK")
	if v, err := c.Do("FUNCTION", "RESTORE", dump.Text, "FLUSH"); err != nil || v.Code() != "OOM" {
		t.Errorf("FUNCTION RESTORE: got %s, %v, want OOM", v, err)
	}
}

func TestLibraryVariablesAreBounded(t *testing.T) {
	t.Parallel()
	srv := startLowMemory(t, setup{})
	c, limit := srv.dial(), srv.node.ClientMemory.Limit()/4
	const libraries = 5
	for i := range libraries {
		loadLibrary(t, c, fmt.Sprint("l", i), fmt.Sprintf(`local kept = {}
			redis.register_function('keep%d', function(_, args) kept[#kept+1] = args[1] return #kept end)`, i))
	}
	value := strings.Repeat("x", 100_000)
	for i := range libraries {
		for range 30 {
			v, err := c.Must("FCALL", fmt.Sprint("keep", i), "0", value)
			if err != nil {
				t.Fatal(err)
			}
			if kept := (v.Int() - 1) * int64(len(value)); kept > limit || srv.node.InterpreterBytes() > limit {
				t.Fatalf("the library has kept %d bytes and all have %d, want at most %d", kept, srv.node.InterpreterBytes(), limit)
			}
		}
	}
	expect(t, c, "FUNCTION FLUSH", "+OK")
	if n := srv.node.InterpreterBytes(); n != 0 {
		t.Errorf("%d bytes are left after FUNCTION FLUSH", n)
	}
}

// Code that a function loads counts as memory, even if only a nested function of it is kept.
func TestLibraryKeepsLoadedCode(t *testing.T) {
	t.Parallel()
	c := startLowMemory(t, setup{}).dial()
	loadLibrary(t, c, "l", `local kept = {}
		redis.register_function('keep', function()
			kept[#kept+1] = loadstring('return function() return "' .. ('x'):rep(5e4) .. '" end')()
			return #kept
		end)`)
	for range 50 {
		if v, err := c.Must("FCALL", "keep", "0"); err != nil || v.Int() > 40 { // 2 MiB in constants
			t.Fatalf("got %s, %v, want a new interpreter", v, err)
		}
	}
}

// Here the error value is ARGV. It belongs to the interpreter, so the reply must be built before
// the next script resets the interpreter.
func TestScriptRaisesItsArguments(t *testing.T) {
	t.Parallel()
	v, err := start(t, setup{}).dial().Do("EVAL", "ARGV.err = 'MY error' error(ARGV)", "0")
	if err != nil || v.Code() != "MY" {
		t.Errorf("got %s, %v, want the script's error", v, err)
	}
}
