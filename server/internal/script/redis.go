package script

import (
	"strings"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/lua"
	"github.com/cairndb/cairn/server/resp"
)

// valkeyVersion is the Valkey version whose scripting API is implemented (server.VALKEY_VERSION).
const valkeyVersion, valkeyVersionNumber = "9.1.0", 9<<16 | 1<<8

// apiNames are the global names of the server API: Redis's and Valkey's.
var apiNames = []string{"redis", "server"}

// Log levels of redis.log.
const (
	LogDebug = iota
	LogVerbose
	LogNotice
	LogWarning
)

// redisLibrary returns the redis library, which is a script's interface to the server.
func (s *state) redisLibrary() *lua.Table {
	t := apiTable(s.vm, s.version, functions{
		"call":    func(t *lua.Thread) int { return s.command(t, true) },
		"pcall":   func(t *lua.Thread) int { return s.command(t, false) },
		"log":     s.log,
		"setresp": s.setResp, "sha1hex": sha1hex, "error_reply": errorReply, "status_reply": statusReply,
		"acl_check_cmd": s.checkCommand,
		// The effects of commands are always replicated, so these do nothing.
		"set_repl": setRepl, "replicate_commands": returnTrue,
		// There is no debugger.
		"breakpoint": returnFalse, "debug": returnNothing,
	})
	setNumbers(t, []constant{{"REPL_NONE", 0}, {"REPL_AOF", 1}, {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2}, {"REPL_ALL", 3}})
	return t
}

// apiTable returns a table of functions with the constants that are also available while a library
// loads. SERVER_NAME exists only in Valkey, so the scripts that read it expect that name.
func apiTable(vm *lua.VM, version config.Version, fns functions) *lua.Table {
	t := library(vm, fns, map[string]string{"REDIS_VERSION": version.String(), "VALKEY_VERSION": valkeyVersion, "SERVER_NAME": "valkey"})
	setNumbers(t, []constant{
		{"LOG_DEBUG", LogDebug}, {"LOG_VERBOSE", LogVerbose}, {"LOG_NOTICE", LogNotice}, {"LOG_WARNING", LogWarning},
		{"REDIS_VERSION_NUM", float64(version)}, {"VALKEY_VERSION_NUM", valkeyVersionNumber},
	})
	return t
}

// setVersion changes the Redis version in the server API.
func (s *state) setVersion(version config.Version) {
	s.version = version
	api := s.vm.Globals().GetString("redis").Table()
	api.SetReadOnly(false)
	api.SetString("REDIS_VERSION", lua.String(version.String()))
	api.SetString("REDIS_VERSION_NUM", lua.Number(float64(version)))
	api.SetReadOnly(true)
}

type constant struct {
	name  string
	value float64
}

func setNumbers(t *lua.Table, constants []constant) {
	for _, c := range constants {
		t.SetString(c.name, lua.Number(c.value))
	}
}

// command runs a command. Its error is raised by redis.call and returned by redis.pcall.
func (s *state) command(t *lua.Thread, raise bool) int {
	args, text := s.run.arguments(t)
	var failure *lua.Table
	if text != "" {
		failure = errorTable(t, text)
	} else {
		reply := s.run.host.Call(args)
		t.Step() // the host may have aborted the script
		if len(reply) == 0 || reply[0] != '-' {
			return t.Return(toLua(t, reply))
		}
		text, _, _ = strings.Cut(string(reply[1:]), "\r\n")
		failure = errorTable(t, text)
		// Redis sets this field, and scripts can observe it.
		failure.SetString("ignore_error_stats_update", lua.True)
	}
	if raise {
		t.Raise(failure.Value())
	}
	return t.Return(failure.Value())
}

// fail raises an error table, as redis.call does.
func fail(t *lua.Thread, text string) int {
	t.Raise(errorTable(t, text).Value())
	return 0
}

func errorTable(t *lua.Thread, text string) *lua.Table { return tagged(t, "err", t.NewString(text)) }

// tagged returns a table with one field, whose name identifies the type of the value.
func tagged(t *lua.Thread, name string, v lua.Value) *lua.Table {
	table := t.NewTable(0, 1)
	table.SetString(name, v)
	return table
}

// arguments returns the arguments of the current call, or an error message. They are valid until
// the next call.
func (r *run) arguments(t *lua.Thread) (args [][]byte, text string) {
	n := t.Top()
	if n == 0 {
		return nil, "ERR Please specify at least one argument for this redis lib call"
	}
	r.reserve(t)
	r.block, r.args = r.block[:0], r.args[:0]
	for i := 1; i <= n; i++ {
		start := len(r.block)
		v := t.Arg(i)
		if s, ok := v.Str(); ok {
			r.block = append(r.block, s...)
		} else if f, ok := v.Number(); ok {
			r.block = appendArgument(r.block, f)
		} else {
			return nil, "ERR Lua redis lib command arguments must be strings or integers"
		}
		r.args = append(r.args, r.block[start:len(r.block):len(r.block)])
	}
	return r.args, ""
}

// reserve ensures that block has capacity for the string arguments.
func (r *run) reserve(t *lua.Thread) {
	size := 0
	for i := 1; i <= t.Top(); i++ {
		s, _ := t.Arg(i).Str()
		size += len(s)
	}
	if size > cap(r.block) {
		t.Charge(size)
		r.block = make([]byte, 0, size)
	}
}

// appendArgument appends a number, formatted as a command argument.
func appendArgument(dst []byte, n float64) []byte {
	if n == 0 { // commands such as INCRBY reject -0
		return append(dst, '0')
	}
	return resp.AppendDouble(dst, n)
}

func (s *state) log(t *lua.Thread) int {
	if t.Top() < 2 {
		return fail(t, "ERR redis.log() requires two arguments or more.")
	}
	level, ok := t.Arg(1).Number()
	switch {
	case !ok:
		return fail(t, "ERR First argument must be a number (log level).")
	case !(level >= LogDebug && level < LogWarning+1):
		return fail(t, "ERR Invalid debug level.")
	}
	var words []string
	for i := 2; i <= t.Top(); i++ {
		if word, ok := lua.ToString(t.Arg(i)); ok {
			words = append(words, word)
		}
	}
	s.run.host.Log(int(level), strings.Clone(strings.Join(words, " "))) // cloned because the log may retain it
	return 0
}

func (s *state) setResp(t *lua.Thread) int {
	if t.Top() != 1 {
		return fail(t, "ERR redis.setresp() requires one argument.")
	}
	version, _ := lua.ToNumber(t.Arg(1))
	if version != 2 && version != 3 {
		return fail(t, "ERR RESP version must be 2 or 3.")
	}
	s.run.proto3 = version == 3
	s.run.host.SetProto3(s.run.proto3)
	return 0
}

func sha1hex(t *lua.Thread) int {
	if t.Top() != 1 {
		return fail(t, "ERR wrong number of arguments")
	}
	text, _ := lua.ToString(t.Arg(1))
	return t.Return(t.NewString(SHA([]byte(text))))
}

const errWrongArguments = "ERR wrong number or type of arguments"

func errorReply(t *lua.Thread) int {
	text, ok := t.Arg(1).Str()
	if t.Top() != 1 || !ok {
		return t.Return(errorTable(t, errWrongArguments).Value())
	}
	code, rest, found := strings.Cut(strings.TrimPrefix(text, "-"), " ")
	if !found {
		code, rest = "ERR", code
	}
	return t.Return(errorTable(t, code+" "+strings.Trim(rest, "\r\n")).Value())
}

func statusReply(t *lua.Thread) int {
	text := t.Arg(1)
	if t.Top() != 1 || text.Kind() != lua.KindString {
		return t.Return(errorTable(t, errWrongArguments).Value())
	}
	return t.Return(tagged(t, "ok", text).Value())
}

func (s *state) checkCommand(t *lua.Thread) int {
	args, text := s.run.arguments(t)
	if text != "" {
		return fail(t, text)
	}
	permitted, invalid := s.run.host.Permitted(args)
	if invalid != "" {
		return fail(t, invalid)
	}
	return t.Return(lua.Bool(permitted))
}

func setRepl(t *lua.Thread) int {
	flags, _ := lua.ToNumber(t.Arg(1))
	switch {
	case t.Top() != 1:
		return fail(t, "ERR redis.set_repl() requires two arguments.")
	case flags < 0 || flags > 3:
		return fail(t, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	}
	return 0
}

func returnTrue(t *lua.Thread) int { return t.Return(lua.True) }

func returnFalse(t *lua.Thread) int { return t.Return(lua.False) }

func returnNothing(*lua.Thread) int { return 0 }
