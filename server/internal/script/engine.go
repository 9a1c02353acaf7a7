package script

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/lua"
	"github.com/cairndb/cairn/server/resp"
)

// Host is the server's interface to a running script.
type Host interface {
	// Call executes a command and returns its RESP reply, which is valid until the next call.
	Call(args [][]byte) (reply []byte)
	// SetProto3 selects RESP3 or RESP2, the default, for the replies of Call.
	SetProto3(on bool)
	// Permitted reports whether the script's user may run a command. If args are not a valid
	// command, invalid is the error reply.
	Permitted(args [][]byte) (permitted bool, invalid string)
	// RedisVersion returns the version that the server reports.
	RedisVersion() config.Version
	// Log writes a line to the server's log.
	Log(level int, text string)
}

// run is the state of a running script.
type run struct {
	host   Host
	proto3 bool
	args   [][]byte // reused for the arguments of each call
	block  []byte
}

// maxBlock is the maximum size of an argument buffer that is retained for the next script.
const maxBlock = 64 << 10

// end resets the run, retaining its buffers.
func (r *run) end() {
	clear(r.args)
	r.host, r.proto3 = nil, false
	if cap(r.block) > maxBlock {
		r.block = nil
	}
}

// Run runs the script and writes its result or error to out. If ctx is canceled, the script is
// aborted, nothing is written, and Run returns the cause. keys and args must not change during the
// call. The script's memory is charged to out's Meter, whose failure also aborts it.
func (s *Script) Run(ctx context.Context, host Host, keys, args [][]byte, out *resp.Writer) error {
	if s.library != nil && out.Meter != nil {
		copies := totalLen(keys) + totalLen(args)
		if err := out.Meter.Charge(copies); err != nil {
			return err
		}
		defer out.Meter.Refund(copies)
	}
	st, err := s.acquire(out.Meter)
	if err != nil {
		out.Error(err.Error())
		return nil
	}
	st.run.host = host
	if version := host.RedisVersion(); version != st.version {
		st.setVersion(version)
	}
	st.json = defaultJSONSettings()
	results, err := s.call(ctx, st, keys, args, out.Meter)
	if err == nil {
		result := lua.Nil
		if len(results) > 0 {
			result = results[0]
		}
		(&replyWriter{out: out, proto3: st.run.proto3, ctx: ctx}).reply(result)
		clear(results)
	}
	st.vm.SetMeter(nil)
	var cause error
	if ctx.Err() != nil {
		cause = context.Cause(ctx)
	}
	if err != nil && cause == nil { // before the release, because st owns the error's value
		out.Error(s.errorText(err))
	}
	// An aborted call's writes are rolled back, but its changes to the library's variables are not.
	aborted := s.library != nil && (cause != nil || out.Incomplete())
	if (err == nil || !s.panicked(err, host)) && !aborted {
		st.run.end()
		s.release(st)
	}
	return cause
}

// call runs the script in st. A function gets copies of keys and args, because it can store them in
// its library's variables. Nothing that a plain script stores outlives its run.
func (s *Script) call(ctx context.Context, st *state, keys, args [][]byte, meter lua.Meter) ([]lua.Value, error) {
	if s.library != nil {
		keyList, argList := st.vm.NewList(keys), st.vm.NewList(args)
		st.vm.SetMeter(meter)
		return st.vm.Call(ctx, st.functions[s.SHA], keyList.Value(), argList.Value())
	}
	st.keys.ResetList(keys)
	st.args.ResetList(args)
	st.vm.SetMeter(meter)
	return st.vm.Run(ctx, s.proto)
}

func totalLen(texts [][]byte) (n int) {
	for _, text := range texts {
		n += len(text)
	}
	return n
}

// acquire returns an interpreter for the script. If it has to run a library's code, it charges the
// memory of that run to meter.
func (s *Script) acquire(meter lua.Meter) (*state, error) {
	l := s.library
	if l == nil {
		return states.Get().(*state), nil
	}
	if st := l.pool.take(l); st != nil {
		return st, nil
	}
	return l.register(nil, 0, meter)
}

func (s *Script) release(st *state) {
	if s.library != nil {
		s.library.pool.put(st)
		return
	}
	st.keys.ResetList(nil)
	st.args.ResetList(nil)
	states.Put(st)
}

// panicked logs and reports whether a run ended with a panic in the interpreter. Such an
// interpreter is not reused, because its state is unknown.
func (s *Script) panicked(err error, host Host) bool {
	var panicErr *lua.PanicError
	if !errors.As(err, &panicErr) {
		return false
	}
	host.Log(LogWarning, fmt.Sprintf("Script %s failed with an internal error: %s\n%s", s.SHA, panicErr.Reason, panicErr.Stack))
	return true
}

// errorHandler converts an uncaught error to a table that includes the line at which it was raised.
func errorHandler(t *lua.Thread, v lua.Value) lua.Value {
	failure := v.Table()
	if failure == nil {
		failure = errorTable(t, "ERR "+t.Text(v))
	}
	chunk, line, ok := t.Line(1)
	if ok && line < 0 {
		chunk, line, ok = t.Line(2) // raised by a Go function, so use its caller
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

// errorText returns the error reply for an uncaught error.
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
