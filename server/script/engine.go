package script

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/server/lua"
	"github.com/cairndb/cairn/server/resp"
)

// Host is the server of a running script.
type Host interface {
	// Call runs a command, and returns its reply in RESP. It is valid until the next call.
	Call(args [][]byte) (reply []byte)
	// SetProto3 has Call reply in RESP3, or in RESP2, which it does at first.
	SetProto3(on bool)
	// Permitted reports whether args name a command, and whether the script's user may run it.
	Permitted(args [][]byte) (known, permitted bool)
	// Log writes a line to the server's log.
	Log(level int, text string)
}

// run is a script that runs.
type run struct {
	host   Host
	proto3 bool
	args   [][]byte // memory of the arguments of a call
	block  []byte
}

// maxBlock is how much memory for arguments is worth keeping for the next script.
const maxBlock = 64 << 10

// end forgets the run, and keeps its memory.
func (r *run) end() {
	clear(r.args)
	r.host, r.proto3 = nil, false
	if cap(r.block) > maxBlock {
		r.block = nil
	}
}

// Run runs the script and writes what it returns, or its error. When ctx ends, so does the script,
// and nothing is written: Run returns the cause. The keys and args don't change meanwhile.
func (s *Script) Run(ctx context.Context, host Host, keys, args [][]byte, out *resp.Writer) error {
	st, err := s.take()
	if err != nil {
		out.Error(err.Error())
		return nil
	}
	st.run.host = host
	st.json = defaultJSONSettings()
	st.keys.List(keys)
	st.args.List(args)
	var results []lua.Value
	if s.library != nil {
		results, err = st.vm.Call(ctx, st.functions[s.SHA], st.keys.Value(), st.args.Value())
	} else {
		results, err = st.vm.Run(ctx, s.proto)
	}
	if err == nil {
		result := lua.Nil
		if len(results) > 0 {
			result = results[0]
		}
		(&replyWriter{out: out, proto3: st.run.proto3, ctx: ctx}).reply(result)
		clear(results)
	}
	// The writes of such a call are undone, what it has kept is not.
	brokenOff := s.library != nil && ctx.Err() != nil
	if err == nil || !s.faulty(err, host) && !brokenOff {
		st.keys.List(nil)
		st.args.List(nil)
		st.run.end()
		s.giveBack(st)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		out.Error(s.errorText(err))
	}
	return nil
}

// take returns an interpreter for the script.
func (s *Script) take() (*state, error) {
	if s.library != nil {
		return s.library.take()
	}
	return states.Get().(*state), nil
}

func (s *Script) giveBack(st *state) {
	if s.library != nil {
		s.library.giveBack(st)
		return
	}
	states.Put(st)
}

// faulty reports whether a run ended by a fault of the interpreter, which is not used again then,
// because nothing can be said of its state.
func (s *Script) faulty(err error, host Host) bool {
	var fault *lua.Fault
	if !errors.As(err, &fault) {
		return false
	}
	host.Log(LogWarning, fmt.Sprintf("Script %s ended by a fault of the server: %s\n%s", s.SHA, fault.Reason, fault.Stack))
	return true
}

// located makes a table of an error that nobody has caught, with the line at which it was raised.
func located(t *lua.Thread, v lua.Value) lua.Value {
	failure := v.Table()
	if failure == nil {
		failure = errorTable(t, "ERR "+t.Text(v))
	}
	chunk, line, ok := t.Line(1)
	if ok && line < 0 {
		chunk, line, ok = t.Line(2) // that of the function in Go's caller
	}
	if ok {
		if chunk == source || chunk == functionSource {
			chunk = "@" + chunk
		} else {
			chunk = "=" + chunk
		}
		failure.SetString("source", t.NewString(chunk))
		failure.SetString("line", lua.Number(float64(line)))
	}
	return failure.Value()
}

// errorText is the reply to an error that nobody has caught.
func (s *Script) errorText(err error) string {
	var raised *lua.Error
	if !errors.As(err, &raised) {
		return "ERR " + err.Error()
	}
	t := raised.Value.Table()
	if t == nil {
		return "ERR " + raised.Error()
	}
	text, ok := t.GetString("err").Str()
	if !ok {
		text = "ERR unknown error"
	}
	chunk, ok := t.GetString("source").Str()
	if !ok {
		return text
	}
	line, _ := lua.ToString(t.GetString("line"))
	return fmt.Sprintf("%s script: %s, on %s:%s.", text, s.SHA, chunk, line)
}
