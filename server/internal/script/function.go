package script

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/lua"
)

// functionSource is the chunk name of a library in error messages.
const functionSource = "user_function"

// loadTimeout is how long a library may take to register its functions.
const loadTimeout = 500 * time.Millisecond

// Library is a compiled function library. It is immutable.
//
// The library's local variables belong to an interpreter. Concurrent calls use different
// interpreters, and an interpreter is discarded after an aborted call or to bound the memory of
// Interpreters.
type Library struct {
	Name string
	// Code is the source as it was loaded, including the shebang line.
	Code []byte
	// Functions is sorted by name.
	Functions []*Function
	// Bytes is the size of the code, plus that of the functions' names and descriptions.
	Bytes int

	// version is the Redis version while the code registers its functions. It is fixed, because
	// every interpreter must register the same ones.
	version config.Version
	proto   *lua.Proto
	pool    *Interpreters
	idle    []*state // idle interpreters that have run the code, most recently used last
}

// Function is a function of a library.
type Function struct {
	Script
	// Description is nil if the function has none.
	Description *string

	key string // the name in lower case
}

// Name returns the name by which clients call the function.
func (f *Function) Name() string { return f.SHA }

// bytes returns the memory of the function's entry in its library.
func (f *Function) bytes() int {
	n := int(unsafe.Sizeof(*f)) + 2*len(f.key)
	if f.Description != nil {
		n += len(*f.Description)
	}
	return n
}

var errNames = errors.New("ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")

func isName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
	})
}

// Compile compiles a library and runs its code once to discover its functions. The memory for both
// is charged to meter. The text of an error is Redis's error reply.
func (p *Interpreters) Compile(code []byte, meter lua.Meter) (*Library, error) {
	if len(code) > MaxBytes {
		return nil, fmt.Errorf("ERR Error compiling function: it is longer than %d bytes", MaxBytes)
	}
	if err := meter.Charge(CompileBytes(code)); err != nil {
		return nil, err
	}
	defer meter.Refund(CompileBytes(code))
	l, err := p.compile(code, loadTimeout, meter)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Recompile returns the library in known that has this code, or else compiles the code. The code
// has been compiled before, so no limits apply. After an error, the library has no functions.
func (p *Interpreters) Recompile(code []byte, known *Set) (*Library, error) {
	var header Library
	if _, err := header.metadata(code); err == nil {
		if i, found := known.findLibrary(header.Name); found && bytes.Equal(known.Libraries[i].Code, code) {
			return known.Libraries[i], nil
		}
	}
	return p.compile(code, 0, nil)
}

// compile implements Compile with the given time limit; 0 is unlimited. meter may be nil.
func (p *Interpreters) compile(code []byte, limit time.Duration, meter lua.Meter) (l *Library, err error) {
	l = &Library{Code: bytes.Clone(code), Bytes: len(code), pool: p, version: p.version()}
	rest, err := l.metadata(l.Code)
	if err != nil {
		return l, err
	}
	if l.proto, err = lua.Compile(rest, "@"+functionSource); err != nil {
		return l, fmt.Errorf("ERR Error compiling function: %w", err)
	}
	var list []*Function
	// Drop the interpreter and let the first call create another. Each takes about 50 KB, which the
	// garbage collector would otherwise scan even for libraries that are never called.
	if _, err := l.register(&list, limit, meter); err != nil {
		return l, err
	}
	l.Functions = list
	for _, f := range list {
		l.Bytes += f.bytes()
	}
	if len(l.Functions) == 0 {
		return l, errors.New("ERR No functions registered")
	}
	slices.SortFunc(l.Functions, func(a, b *Function) int { return cmp.Compare(a.SHA, b.SHA) })
	return l, nil
}

// metadata parses the first line, "#!lua name=x", and returns the code after it.
func (l *Library) metadata(code []byte) (rest []byte, err error) {
	end := bytes.IndexByte(code, '\n')
	if !bytes.HasPrefix(code, []byte("#!")) || end < 0 {
		return nil, errors.New("ERR Missing library metadata")
	}
	words, ok := shebangWords(code[2:end])
	if !ok {
		return nil, errors.New("ERR Invalid library metadata")
	}
	if len(words) == 0 || !strings.EqualFold(words[0], "lua") {
		return nil, fmt.Errorf("ERR Engine '%.128s' not found", strings.Join(words[:min(len(words), 1)], ""))
	}
	for _, w := range words[1:] {
		key, name, ok := strings.Cut(w, "=")
		switch {
		case !ok || !strings.EqualFold(key, "name"):
			return nil, fmt.Errorf("ERR Invalid metadata value given: %.128s", w)
		case l.Name != "":
			return nil, errors.New("ERR Invalid metadata value, name argument was given multiple times")
		}
		l.Name = name
		if !isName(name) {
			return nil, errNames
		}
	}
	if l.Name == "" {
		return nil, errors.New("ERR Library name was not given")
	}
	return code[end:], nil
}

// register runs the code in a new interpreter. If list is not nil, the registered functions are
// appended to it.
func (l *Library) register(list *[]*Function, limit time.Duration, meter lua.Meter) (*state, error) {
	st := newState()
	st.library, st.functions = l, map[string]*lua.Function{}
	loading := true
	runAPI := st.vm.Globals().GetString("redis")
	loadAPI := apiTable(st.vm, l.version, functions{
		"register_function": func(t *lua.Thread) int {
			if !loading { // the library has saved a reference to this function
				return fail(t, "ERR redis.register_function can only be called on FUNCTION LOAD command")
			}
			f, call := l.parseRegistration(t)
			if st.functions[f.SHA] != nil {
				return fail(t, "ERR Function already exists in the library")
			}
			st.functions[f.SHA] = call
			t.Pin(f.bytes(), call)
			if list != nil {
				*list = append(*list, f)
			}
			return 0
		},
		"log": st.log, "setresp": st.setResp,
	})
	loadAPI.SetMeta(st.vm.Globals().Meta()) // reports API functions that are not available yet
	loadAPI.SetReadOnly(true)
	st.setAPI(loadAPI.Value())
	st.run.host = loadHost{}
	ctx := context.Background()
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, errors.New("FUNCTION LOAD timeout"))
		defer cancel()
	}
	st.vm.SetMeter(meter)
	defer st.vm.SetMeter(nil)
	if _, err := st.vm.Run(ctx, l.proto); err != nil {
		var raised *lua.Error
		text := err.Error()
		if errors.As(err, &raised) && raised.Value.Table() != nil {
			text, _ = raised.Value.Table().GetString("err").Str()
		}
		return nil, fmt.Errorf("ERR Error registering functions: %s", text)
	}
	loading = false
	st.setAPI(runAPI)
	st.run.end()
	return st, nil
}

// setAPI replaces the table of the server API under all its names.
func (s *state) setAPI(api lua.Value) {
	g := s.vm.Globals()
	g.SetReadOnly(false)
	for _, name := range apiNames {
		g.SetString(name, api)
	}
	g.SetReadOnly(true)
}

// loadHost is the Host of a library that is registering its functions. Only Log can be called.
type loadHost struct{}

func (loadHost) Call([][]byte) []byte              { return nil }
func (loadHost) SetProto3(bool)                    {}
func (loadHost) Permitted([][]byte) (bool, string) { return false, "" }
func (loadHost) RedisVersion() config.Version      { return config.Redis72 }
func (loadHost) Log(int, string)                   {}

// parseRegistration parses the arguments of register_function: a name and a function, or one table.
func (l *Library) parseRegistration(t *lua.Thread) (f *Function, call *lua.Function) {
	f = &Function{Declares: true, library: l, Bytes: len(l.Code)}
	switch t.Top() {
	case 1:
		named := t.Arg(1).Table()
		if named == nil {
			fail(t, "ERR calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
		}
		call = f.parseNamedArgs(t, named)
	case 2:
		name, ok := lua.ToString(t.Arg(1))
		if !ok {
			fail(t, "ERR first argument to redis.register_function must be a string")
		}
		f.SHA = strings.Clone(name)
		if call = t.Arg(2).Function(); call == nil {
			fail(t, "ERR second argument to redis.register_function must be a function")
		}
	default:
		fail(t, "ERR wrong number of arguments to redis.register_function")
	}
	if !isName(f.SHA) {
		fail(t, errNames.Error())
	}
	f.key = strings.ToLower(f.SHA)
	return f, call
}

// parseNamedArgs parses the table argument of register_function.
func (f *Function) parseNamedArgs(t *lua.Thread, args *lua.Table) (call *lua.Function) {
	for key, v := range args.All() {
		name, ok := key.Str()
		if !ok {
			fail(t, "ERR named argument key given to redis.register_function is not a string")
		}
		text, isText := lua.ToString(v)
		switch strings.ToLower(name) {
		case "function_name":
			if !isText {
				fail(t, "ERR function_name argument given to redis.register_function must be a string")
			}
			f.SHA = strings.Clone(text)
		case "description":
			if !isText {
				fail(t, "ERR description argument given to redis.register_function must be a string")
			}
			text = strings.Clone(text)
			f.Description = &text
		case "callback":
			if call = v.Function(); call == nil {
				fail(t, "ERR callback argument given to redis.register_function must be a function")
			}
		case "flags":
			f.flags(t, v.Table())
		default:
			fail(t, "ERR unknown argument given to redis.register_function")
		}
	}
	switch {
	case f.SHA == "":
		fail(t, "ERR redis.register_function must get a function name argument")
	case call == nil:
		fail(t, "ERR redis.register_function must get a callback argument")
	}
	return call
}

func (f *Function) flags(t *lua.Thread, list *lua.Table) {
	if list == nil {
		fail(t, "ERR flags argument to redis.register_function must be a table representing function flags")
	}
	for i := 1; i <= list.Len(); i++ {
		name, _ := list.GetInt(i).Str()
		flag, ok := flagNames[strings.ToLower(name)]
		if !ok {
			fail(t, "ERR unknown flag given")
		}
		f.Flags |= flag
	}
}

// Names returns the flags as FUNCTION LIST shows them.
func (f Flags) Names() (names []string) {
	for _, name := range []string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"} {
		if f&flagNames[name] != 0 {
			names = append(names, name)
		}
	}
	return names
}

// HasIdleInterpreter reports whether a call can start without first running the library's code.
func (f *Function) HasIdleInterpreter() bool { return f.library.pool.has(f.library) }
