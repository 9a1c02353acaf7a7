package script

import (
	"context"
	"errors"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/seeds"
)

// compileAndRun compiles and runs a script.
func compileAndRun(ctx context.Context, t *testing.T, code string) (string, error) {
	t.Helper()
	s, err := Compile([]byte(code))
	if err != nil {
		t.Fatalf("%s: %v", code, err)
	}
	return runScript(ctx, s)
}

func TestJSONSettingsAreResetAfterScript(t *testing.T) {
	t.Parallel()
	for range 3 { // usually reuses one interpreter
		if got, err := compileAndRun(t.Context(), t, `return cjson.encode(1/3)`); got != "0.33333333333333" {
			t.Error(got, err)
		}
		got, err := compileAndRun(t.Context(), t, `cjson.encode_number_precision(3) cjson.encode_sparse_array(true) return cjson.encode({[100] = 1/3})`)
		if got != `{"100":0.333}` {
			t.Error(got, err)
		}
	}
}

// TestLibrariesDoNotPreallocateDeclaredLengths checks that a length declared in the input causes no
// allocation before the data is read. It must not run in parallel, because it measures the memory
// of the process.
func TestLibrariesDoNotPreallocateDeclaredLengths(t *testing.T) {
	for _, script := range []string{
		`cmsgpack.unpack("\221\255\255\255\255\1")`,
		`cmsgpack.unpack("\223\255\255\255\255\1")`,
		`cmsgpack.unpack("\219\255\255\255\255\1")`,
		`cmsgpack.unpack(string.rep("\221\255\255\255\255", 3000))`,
		`struct.pack("c2147483647", "x")`,
		`struct.unpack("c2147483647", "x")`,
		`cjson.decode(string.rep("[", 100000))`,
		`cjson.decode(string.rep('{"a":', 100000))`,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := compileAndRun(t.Context(), t, script)
		runtime.ReadMemStats(&after)
		if err == nil {
			t.Errorf("%s: no error", script)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > 16<<20 {
			t.Errorf("%s took %d bytes", script, used)
		}
	}
}

// TestLongCallsCanBeAborted checks that a script can be killed during a call of a library function.
func TestLongCallsCanBeAborted(t *testing.T) {
	t.Parallel()
	for _, script := range []string{
		`string.find(string.rep("a", 10000), ".-.-.-.-.-b")`,
		`string.match(string.rep("a", 10000), "(a*)(a*)(a*)(a*)b")`,
		`string.gsub(string.rep("(", 1000000), "%b()", "")`,
		`for _ in string.gmatch(string.rep("(", 1000000), "%b()") do end`,
		`table.insert({}, -2^31, 1)`,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if _, err := compileAndRun(ctx, t, script); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: %v", script, err)
		}
	}
}

// TestCallsAreBounded checks that a single call can neither exhaust memory nor crash the process.
func TestCallsAreBounded(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		`string.rep("x", 2^31-1)`:                                    "resulting string too large",
		`string.find(string.rep("x", 2^17), string.rep("x?", 2^17))`: "pattern too complex",
		`string.find("x", string.rep("(", 2^20))`:                    "too many captures",
		`local function f() coroutine.wrap(f)() end f()`:             "C stack overflow",
		// Nested coroutines, each with a long chain of metamethods.
		`local t = {}
		for i = 1, 15000 do local inner = t t = setmetatable({}, {__index = function(_, k) return inner[k] end}) end
		local function deep() return t.x end
		local function f(n) if n > 0 then pcall(deep) return coroutine.wrap(function() return f(n - 1) end)() end return deep() end
		return f(150)`: "stack overflow",
		`local function f() local _, e = pcall(f) error(e, 0) end f()`: "stack overflow",
	} {
		if _, err := compileAndRun(t.Context(), t, script); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", script, err)
		}
	}
}

// TestDeepScripts checks that scripts that would occupy the compiler or the interpreter
// indefinitely are rejected.
func TestDeepScripts(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for text, want := range map[string]string{
		"return " + strings.Repeat("{", 300_000) + strings.Repeat("}", 300_000): "too many syntax levels",
		strings.Repeat("do ", 100_000) + strings.Repeat("end ", 100_000):        "too many syntax levels",
		"return 1" + strings.Repeat(" and 1", 150_000):                          "",
		"return 1" + strings.Repeat("+1", 100_000):                              "",
	} {
		if _, err := Compile([]byte(text)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.20s: %v", text, err)
		}
	}
}

// fuzzFunction calls a library function with string arguments. It may fail only with an error that
// a script can catch.
func fuzzFunction(t *testing.T, library, function string, texts ...string) {
	// Some patterns take very long, as they do in Lua.
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	s, err := Compile([]byte("pcall(" + library + "." + function + ", unpack(ARGV)) return 'ended'"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := runScript(ctx, s, texts...); got != "ended" && !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("%s.%s(%q): %s, %v", library, function, texts, got, err)
	}
}

func FuzzJSONDecode(f *testing.F) {
	for _, text := range []string{`{"a":[1,2.5e3,"\u00e9\ud83d\ude00\n",null,true]}`, `[inf,-0x1p4,01]`, strings.Repeat("[", 2000), "[1\x00]"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) { fuzzFunction(t, "cjson", "decode", text) })
}

func FuzzMessageUnpack(f *testing.F) {
	for _, text := range []string{"\x93\x01\xa1x\xc0", "\x81\xa1a\xcb\x3f\xf0\x00\x00\x00\x00\x00\x00", "\xdd\xff\xff\xff\xff", strings.Repeat("\x91", 5000)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) { fuzzFunction(t, "cmsgpack", "unpack", text) })
}

func FuzzStructUnpack(f *testing.F) {
	for _, format := range []string{"bBhHlLTiIfd", "!4bi3>I16s", "Bc0c3x", "!i32"} {
		f.Add(format, "\x02\x01\x03\x00abcdefghijklmnopqrstuvwxyz0123456789")
	}
	f.Fuzz(func(t *testing.T, format, text string) { fuzzFunction(t, "struct", "unpack", format, text) })
}

func FuzzPattern(f *testing.F) {
	for _, pattern := range []string{"^(%a+)%s*=%s*(.-)$", "%b()%f[%w]", "([^a-z%]]?)%1", "()[]-]*-", "%", "(a*(.)%w(%s*))", "[%a-z"} {
		f.Add("key = (value) \x00\xff", pattern, "%0%1%%")
	}
	f.Fuzz(func(t *testing.T, s, pattern, replacement string) {
		for _, function := range []string{"find", "match", "gsub", "format"} {
			fuzzFunction(t, "string", function, s, pattern, replacement)
		}
	})
}

// TestAPIAddedAfterRedis7 covers what Redis and Valkey have added since Redis 7.0.
func TestAPIAddedAfterRedis7(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{
		`return tostring(server == redis and __server__err__handler == __redis__err__handler)`:    "true",
		`return server.SERVER_NAME .. server.VALKEY_VERSION .. "=" .. server.VALKEY_VERSION_NUM`:  "valkey9.1.0=590080",
		`local t = os.clock() while os.clock() == t do end return tostring(os.clock() > t)`:       "true",
		`return tostring(os.execute or os.getenv or os.exit or pcall(rawset, os, "x", 1))`:        "false",
		`cjson.decode_array_with_array_mt(true) return cjson.encode(cjson.decode("[[],{},[1]]"))`: "[[],{},[1]]",
		`return cjson.encode(cjson.decode("[[]]"))`:                                               "[{}]",
	} {
		if got, err := compileAndRun(t.Context(), t, code); got != want {
			t.Errorf("%s: got %q, %v; want %q", code, got, err, want)
		}
	}
}

// TestNumbersAsArguments has the texts of Redis 8.8. A negated zero must remain a valid integer.
func TestNumbersAsArguments(t *testing.T) {
	t.Parallel()
	for n, want := range map[float64]string{
		math.Copysign(0, -1): "0", -7: "-7", 0.1: "0.1", 1e17: "100000000000000000",
		1<<62 + 1<<61: "6917529027641082000", -1 << 63: "-9223372036854776000",
	} {
		if got := string(appendArgument(nil, n)); got != want {
			t.Errorf("%g: got %s, want %s", n, got, want)
		}
	}
}
