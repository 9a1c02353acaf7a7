package script

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/lua"
)

// maxMemory bounds the memory of a script's values, including the replies to its commands.
const maxMemory = 1 << 30

// state is an interpreter with Redis's libraries. It runs one script at a time. No data leaks to
// the next script, because everything that scripts share is read-only.
type state struct {
	vm      *lua.VM
	keys    *lua.Table // KEYS; nil in the interpreter of a library
	args    *lua.Table // ARGV
	random  lrand48
	json    jsonSettings // settings of the shared cjson library
	run     run
	version config.Version // the value of redis.REDIS_VERSION
	libraryState
}

// states pools idle interpreters, because creating one takes longer than running most scripts.
var states = sync.Pool{New: func() any {
	s := newState()
	s.keys, s.args = s.vm.NewTable(0, 0), s.vm.NewTable(0, 0)
	g := s.vm.Globals()
	g.SetReadOnly(false)
	g.SetString("KEYS", s.keys.Value())
	g.SetString("ARGV", s.args.Value())
	g.SetReadOnly(true)
	return s
}}

func newState() *state {
	s := &state{vm: lua.New(lua.Limits{Bytes: maxMemory}), random: seed48(rand.Int32()), json: defaultJSONSettings()}
	lua.OpenBase(s.vm)
	strings := stringLibrary(s.vm)
	stringMeta := s.vm.NewTable(0, 1)
	stringMeta.SetString("__index", strings.Value())
	stringMeta.SetReadOnly(true)
	s.vm.SetStringMeta(stringMeta)
	g := s.vm.Globals()
	for _, library := range []struct {
		name  string
		table *lua.Table
	}{
		{"string", strings},
		{"table", tableLibrary(s.vm)},
		{"math", s.mathLibrary()},
		{"bit", bitLibrary(s.vm)},
		{"struct", structLibrary(s.vm)},
		{"cjson", s.json.library(s.vm)},
		{"cmsgpack", msgpackLibrary(s.vm)},
		{"os", library(s.vm, functions{"clock": clock}, nil)},
	} {
		g.SetString(library.name, library.table.Value())
	}
	g.SetString("pcall", s.vm.NewFunction("pcall", pcall).Value())
	api := s.redisLibrary().Value()
	handler := s.vm.NewFunction("__redis__err__handler", func(t *lua.Thread) int { return t.Return(errorHandler(t, t.Arg(1))) })
	for _, name := range apiNames {
		g.SetString(name, api)
		g.SetString("__"+name+"__err__handler", handler.Value())
	}
	s.vm.SetErrorHandler(errorHandler)
	s.protect()
	return s
}

// protect makes shared tables read-only, and makes reading an undefined global an error.
func (s *state) protect() {
	g := s.vm.Globals()
	meta := s.vm.NewTable(0, 1)
	meta.SetString("__index", s.vm.NewFunction("__index", noSuchGlobal).Value())
	g.SetMeta(meta)
	for _, v := range g.All() {
		if t := v.Table(); t != nil {
			t.SetReadOnly(true)
		}
	}
	meta.SetReadOnly(true)
	g.SetReadOnly(true)
}

var processStart = time.Now()

// clock is os.clock. Scripts use it to time themselves. Redis returns the CPU time of the process,
// which here would include all other threads, so this returns the elapsed time instead.
func clock(t *lua.Thread) int {
	return t.Return(lua.Number(float64(time.Since(processStart).Microseconds()) / 1e6))
}

func noSuchGlobal(t *lua.Thread) int {
	name, _ := lua.ToString(t.Arg(2))
	t.Errorf("Script attempted to access nonexistent global variable '%s'", name)
	return 0
}

// pcall is like Lua's pcall, but returns an error of redis.call as a string, as before Redis 7.
func pcall(t *lua.Thread) int {
	t.CheckAny(1)
	n, err := t.TryCallTop(t.Top()-1, -1, lua.Nil)
	if err != nil {
		return t.Return(lua.False, unwrapError(err.Value))
	}
	first := t.Top() - n + 1
	t.Push(lua.True)
	for i := range n {
		t.Push(t.Arg(first + i))
	}
	return n + 1
}

// unwrapError returns the message of a redis.call error table, and any other value unchanged.
func unwrapError(v lua.Value) lua.Value {
	if t := v.Table(); t != nil {
		text := t.GetString("err")
		if _, ok := lua.ToString(text); ok {
			return text
		}
	}
	return v
}
