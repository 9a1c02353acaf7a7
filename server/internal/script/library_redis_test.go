package script

import (
	"bufio"
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// notCompiled is the result of a script with a syntax error, regardless of the message.
const notCompiled = "not compiled"

// evaluator runs a script with arguments and returns the string that it returns.
type evaluator func(t testing.TB, script string, args ...string) string

// showPrelude defines show, which formats any values on one line, identically on all servers.
const showPrelude = `
local function show(v)
	if type(v) == "string" then
		local hex = "0123456789abcdef"
		return '"' .. string.gsub(v, "[^ -~]", function(c)
			local n = string.byte(c)
			local low = n % 16
			return "\\x" .. string.sub(hex, (n-low)/16+1, (n-low)/16+1) .. string.sub(hex, low+1, low+1)
		end) .. '"'
	elseif type(v) == "number" then
		return string.format("%.17g", v)
	elseif type(v) == "table" then
		local fields = {}
		for k, e in pairs(v) do fields[#fields+1] = "[" .. show(k) .. "]=" .. show(e) end
		table.sort(fields)
		return "{" .. table.concat(fields, ",") .. "}"
	elseif v == cjson.null then
		return "null"
	elseif type(v) == "function" then
		return "function"
	end
	return tostring(v)
end
local function all(ok, ...)
	local shown = {}
	for i = 1, select("#", ...) do shown[i] = show((select(i, ...))) end
	return (ok and "" or "error ") .. table.concat(shown, " ")
end `

// wrapSnippet wraps a snippet, on line 1, in a script that returns its results or its error.
func wrapSnippet(snippet string) string {
	return strings.ReplaceAll(showPrelude, "\n", " ") + "return all(pcall(function() " + snippet + " end))"
}

// evaluateHere runs scripts as the server does.
func evaluateHere(testing.TB) evaluator {
	scripts := make(map[string]*Script)
	return func(t testing.TB, script string, args ...string) string {
		t.Helper()
		s := scripts[script]
		if s == nil {
			var err error
			if s, err = Compile([]byte(script)); err != nil {
				return notCompiled
			}
			scripts[script] = s
		}
		reply, err := runScript(t.Context(), s, args...)
		if err != nil {
			t.Fatalf("%v\n%s", err, script)
		}
		return reply
	}
}

// runScript runs a script that calls no commands, and returns its string or error reply.
func runScript(ctx context.Context, s *Script, args ...string) (string, error) {
	var argv [][]byte
	for _, arg := range args {
		argv = append(argv, []byte(arg))
	}
	var out resp.Writer
	if err := s.Run(ctx, loadHost{}, nil, argv, &out); err != nil {
		return "", err
	}
	v, err := wire.ReadValue(bufio.NewReader(bytes.NewReader(out.Buf)))
	if err == nil {
		err = v.Err()
	}
	return v.Text, err
}

// evaluateInRedis runs scripts on a connection to a real Redis.
func evaluateInRedis(t testing.TB) evaluator {
	redis := testnode.StartRedis(t)
	conn, err := redis.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return func(t testing.TB, script string, args ...string) string {
		t.Helper()
		v, err := conn.Do(append([]string{"EVAL", script, "0"}, args...)...)
		if err == nil {
			err = v.Err()
		}
		if err != nil && strings.Contains(err.Error(), "Error compiling script") {
			return notCompiled
		}
		if err != nil {
			t.Fatalf("%v\n%s", err, script)
		}
		return v.Text
	}
}

// TestLibraries runs the snippets in testdata/libraries, one per line, and checks their results.
func TestLibraries(t *testing.T) {
	t.Parallel()
	runLibraries(t, evaluateHere(t))
}

// TestLibrariesMatchRedis runs the same snippets in a real Redis, which defines the expected
// results. To update them, run go test ./server/internal/script -run TestLibrariesMatchRedis
// -rewrite.
func TestLibrariesMatchRedis(t *testing.T) {
	testnode.Parallel(t)
	runLibraries(t, evaluateInRedis(t))
}

func runLibraries(t *testing.T, evaluate evaluator) {
	datadriven.Walk(t, "testdata/libraries", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			for snippet := range strings.Lines(d.Input) {
				out.WriteString(evaluate(t, wrapSnippet(strings.TrimSpace(snippet))) + "\n")
			}
			return out.String()
		})
	})
}
