package script

import (
	"context"
	"fmt"
	"testing"

	"github.com/cairndb/cairn/server/resp"
)

// TestInterpreters checks that garbage does not count as retained memory, and that the least
// recently used interpreter is discarded first.
func TestInterpreters(t *testing.T) {
	t.Parallel()
	pool := NewInterpreters(func() int64 { return 3 << 20 }, loadHost{}.RedisVersion)
	functions := map[string]*Function{}
	for _, name := range []string{"a", "b", "c"} {
		l, err := pool.compile(fmt.Appendf(nil, `#!lua name=%s
			local calls, kept = 0, ('x'):rep(1e6)
			redis.register_function('f', function() local garbage = kept:upper() calls = calls + 1 return calls end)`, name), 0, nil)
		if err != nil {
			t.Fatal(err)
		}
		functions[name] = l.Functions[0]
	}
	for i, step := range []struct {
		library string
		calls   int
	}{{"a", 1}, {"b", 1}, {"a", 2}, {"a", 3}, {"a", 4}, {"c", 1}, {"a", 5}, {"b", 1}, {"a", 6}, {"c", 1}} {
		var out resp.Writer
		if err := functions[step.library].Run(context.Background(), loadHost{}, nil, nil, &out); err != nil {
			t.Fatal(err)
		}
		if want := fmt.Sprintf(":%d\r\n", step.calls); string(out.Buf) != want {
			t.Fatalf("step %d: got %q from library %s, want %q", i, out.Buf, step.library, want)
		}
	}
}
