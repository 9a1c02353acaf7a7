package script

import (
	"fmt"
	"testing"
)

func TestLibraryDeclarations(t *testing.T) {
	t.Parallel()
	const register = "\nredis.register_function('f', function() end)"
	for code, want := range map[string]string{
		`#!lua name="a"` + register:                                "a f []",
		`#!lua 'name=a'` + register:                                "a f []",
		`#!lua name="\x61"` + register:                             "a f []",
		"#!LUA NAME=a\r" + register:                                "a f []",
		`#!lua name="a` + register:                                 "ERR Invalid library metadata",
		`#!lua name="a"b` + register:                               "ERR Invalid library metadata",
		`#!lua name="a b"` + register:                              errNames.Error(),
		"#!lua name=a\nredis.register_function(7, function() end)": "a 7 []",
		"#!lua name=a\nredis.register_function('v' .. redis.REDIS_VERSION:sub(1, 1), function() end)":            "a v7 []",
		"#!lua name=a\nredis.register_function{Function_Name='f', CALLBACK=function() end, Flags={'No-Writes'}}": "a f [no-writes]",
	} {
		l, err := NewInterpreters(nil, loadHost{}.RedisVersion).compile([]byte(code), 0, nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s %s %v", l.Name, l.Functions[0].Name(), l.Functions[0].Flags.Names())
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", code, got, want)
		}
	}
}

func TestQuotedScriptFlags(t *testing.T) {
	t.Parallel()
	if flags, _ := Declared([]byte("#!lua flags='no-writes,allow-stale'\nreturn 1")); flags != NoWrites|AllowStale {
		t.Errorf("got the flags %v", flags.Names())
	}
	if _, err := Compile([]byte("#!lua flags='no-writes\nreturn 1")); err == nil {
		t.Error("an unbalanced quote was accepted")
	}
}
