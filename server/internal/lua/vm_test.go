package lua

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// run runs a program in a new VM, and returns the text of its first result or of its error.
func run(t *testing.T, program string, limits Limits) string {
	t.Helper()
	p, err := Compile([]byte(program), "=user_script")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var out strings.Builder
	vm := newTestVM(&out, limits)
	results, err := vm.Run(ctx, p)
	switch {
	case err != nil:
		return err.Error()
	case len(results) == 0:
		return ""
	}
	return vm.main.Text(results[0])
}

func TestHostilePrograms(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ program, want string }{
		"captured variables after an error": {`
			local total = 0 local function add(x) total = total + x end
			for i = 1, 5 do pcall(function() if i % 2 == 0 then error('even') end add(i) end) end
			return total`, "9"},
		"large indexes":           {"local t = {} for i = 60000000, 60000002 do t[i] = true end return #t", "0"},
		"a border below an index": {"local t = {} t[100] = 1 return #t", "0"},
		"taking from the end": {`local t = {} for i = 1, 30000 do t[i] = i end
			for i = 1, 30000 do t[#t] = nil end return #t`, "0"},
		"coroutines and metamethods": {`
			local function deep(n)
				local t = setmetatable({}, {__index = function(t, k) if k == 0 then return 0 end return t[k - 1] end})
				if n > 0 then coroutine.wrap(deep)(n - 1) end
				return t[15000]
			end
			return (pcall(deep, 150))`, "false"},
		"strings that grow":  {"local s = 'x' while true do s = s .. s end", "not enough memory"},
		"tables that grow":   {"local t = {} for i = 1, 1e9 do t[i] = {} end", "not enough memory"},
		"endless recursion":  {"local function f() return 1 + f() end f()", "user_script:1: stack overflow"},
		"errors in handlers": {"return select(2, xpcall(error, function() error() end))", "error in error handling"},
		"garbage":            {"local s for i = 1, 3e6 do s = {i} end return s[1]", "3000000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := run(t, test.program, Limits{Bytes: 64 << 20}); got != test.want {
				t.Errorf("%q, not %q", got, test.want)
			}
		})
	}
}

func TestCancellationAbortsRun(t *testing.T) {
	t.Parallel()
	cause := errors.New("killed")
	for _, program := range []string{
		"while true do end", "repeat until false", "for i = 1, 1/0 do end", "while true do pcall(function() while true do end end) end",
		"local function f() return f() end f()", "for _ in function() return 1 end do end",
		"coroutine.wrap(function() while true do pcall(error) end end)()",
	} {
		p, err := Compile([]byte(program), "user_script")
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		vm := newTestVM(&out, Limits{})
		ctx, cancel := context.WithCancelCause(context.Background())
		time.AfterFunc(time.Millisecond, func() { cancel(cause) })
		if _, err := vm.Run(ctx, p); !errors.Is(err, cause) {
			t.Errorf("%s: %v", program, err)
		}
		if p, err = Compile([]byte("return 1"), "user_script"); err != nil {
			t.Fatal(err)
		}
		if results, err := vm.Run(context.Background(), p); err != nil || len(results) != 1 {
			t.Errorf("the next run: %v %v", results, err)
		}
	}
}

func TestGoPanicFailsOnlyTheRun(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	vm := newTestVM(&out, Limits{})
	vm.Globals().SetString("fail", vm.NewFunction("fail", func(*Thread) int { panic("oops") }).Value())
	for _, program := range []string{"fail()", "pcall(fail)", "coroutine.wrap(function() pcall(fail) end)()"} {
		p, err := Compile([]byte(program), "user_script")
		if err != nil {
			t.Fatal(err)
		}
		_, err = vm.Run(context.Background(), p)
		if fault := (*PanicError)(nil); !errors.As(err, &fault) || fault.Reason != "oops" {
			t.Errorf("%s: %v", program, err)
		}
	}
}

// TestAbortedRunWithExhaustedBudget checks that a run that is aborted during memory accounting
// returns the cause.
func TestAbortedRunWithExhaustedBudget(t *testing.T) {
	t.Parallel()
	p, err := Compile([]byte("local t = {} for i = 1, 1e9 do t[i] = {i} end"), "user_script")
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range soak.Size(4, 10) {
		delay := time.Duration(random.IntN(200)) * time.Millisecond
		vm, ended := New(Limits{Bytes: 16 << 20}), errors.New("ended")
		ctx, end := context.WithCancelCause(t.Context())
		go func() {
			<-time.After(delay)
			end(ended)
		}()
		var raised *Error
		if _, err := vm.Run(ctx, p); !errors.Is(err, ended) && !errors.As(err, &raised) {
			t.Errorf("it ended with %v", err)
		}
		end(nil)
	}
}

// TestListsAreResetBetweenRuns checks that a script's changes to a list that the VM owns do not
// reach the next run, and that large values do not stay on the stack.
func TestListsAreResetBetweenRuns(t *testing.T) {
	t.Parallel()
	vm := New(Limits{})
	OpenBase(vm)
	list := vm.NewTable(0, 0)
	vm.Globals().SetString("list", list.Value())
	p, err := Compile([]byte(`
		local before = #list .. (list.x or '') .. (getmetatable(list) and 'meta' or '') .. (list[1] or '') .. (list[4] or '')
		list[1], list[4], list.x = 'changed', 'added', 'y'
		setmetatable(list, {})
		return before`), "user_script")
	if err != nil {
		t.Fatal(err)
	}
	long := bytes.Repeat([]byte("l"), 1<<20)
	for _, test := range []struct {
		texts [][]byte
		want  string
	}{{[][]byte{[]byte("a"), []byte("b")}, "2a"}, {nil, "0"}, {[][]byte{long}, "1" + string(long)}, {[][]byte{nil}, "1"}} {
		list.ResetList(test.texts)
		results, err := vm.Run(t.Context(), p)
		if err != nil || len(results) != 1 {
			t.Fatal(results, err)
		}
		if got, _ := results[0].Str(); got != test.want {
			t.Errorf("got %.20q, not %.20q", got, test.want)
		}
		for _, v := range vm.main.stack {
			if s, ok := v.Str(); ok && len(s) > 1<<16 {
				t.Errorf("%d bytes are left on the stack", len(s))
			}
		}
	}
}
