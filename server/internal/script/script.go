// Package script runs Lua scripts and functions with the libraries that Redis provides. It
// implements no commands: a Host executes them.
package script

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/internal/lua"
	"github.com/cairndb/cairn/server/resp"
)

// MaxBytes is the maximum length of a script. It is bounded because compilation cannot be
// interrupted.
const MaxBytes = 1 << 20

// source is the chunk name of a script in error messages.
const source = "user_script"

// Flags are the flags that a script declares in its shebang line, as in "#!lua
// flags=no-writes,allow-stale".
type Flags uint8

// Values of Flags.
const (
	NoWrites Flags = 1 << iota
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlot
)

var flagNames = map[string]Flags{
	"no-writes": NoWrites, "allow-oom": AllowOOM, "allow-stale": AllowStale, "no-cluster": NoCluster, "allow-cross-slot-keys": AllowCrossSlot,
}

// Script is a compiled script, or a function of a library. It is immutable, except for the record
// of whether it is slow.
type Script struct {
	// SHA is the lower-case hexadecimal SHA-1 of the source, by which clients call the script.
	SHA string
	// Declares is true if the script starts with "#!". Flags applies only then.
	Declares bool
	Flags    Flags
	// Bytes is the length of the source.
	Bytes int
	proto *lua.Proto
	// library is set if the script is a function. SHA is then the function's name.
	library *Library
	// slowUntil is the time, in unix nanoseconds, until which the script counts as slow.
	slowUntil   atomic.Int64
	lastRunSlow atomic.Bool // the last run took too long
}

// slowFor is how long a script counts as slow after two consecutive runs took too long. A single
// slow run may be caused by the machine.
const slowFor = time.Second

// RecordRun records whether a run blocked other clients for too long.
func (s *Script) RecordRun(tooLong bool) {
	switch {
	case !tooLong:
		if s.lastRunSlow.Load() {
			s.lastRunSlow.Store(false)
		}
	case s.lastRunSlow.Swap(true):
		s.slowUntil.Store(wake.Nanos() + int64(slowFor))
	}
}

// Slow reports whether the script should run on a worker, where it does not block other clients.
func (s *Script) Slow() bool {
	until := s.slowUntil.Load()
	return until != 0 && wake.Nanos() < until
}

// SHALen is the length of every SHA.
const SHALen = 2 * sha1.Size

// SHA returns the digest that identifies a script.
func SHA(body []byte) string {
	sum := sha1.Sum(body)
	return hex.EncodeToString(sum[:])
}

// CompileBytes returns the memory to reserve while a script or library is compiled.
func CompileBytes(code []byte) int {
	if len(code) > MaxBytes {
		return 0 // it is rejected first
	}
	return lua.CompileBytes(len(code))
}

// Compile compiles a script. The text of an error is Redis's error reply.
func Compile(body []byte) (*Script, error) {
	if len(body) > MaxBytes {
		return nil, fmt.Errorf("ERR Error compiling script (new function): it is longer than %d bytes", MaxBytes)
	}
	s := &Script{SHA: SHA(body), Bytes: len(body)}
	code, err := s.shebang(body)
	if err != nil {
		return nil, err
	}
	if s.proto, err = lua.Compile(code, "@"+source); err != nil {
		return nil, fmt.Errorf("ERR Error compiling script (new function): %w", err)
	}
	return s, nil
}

// shebang parses the shebang line, if there is one, and returns the code after it.
func (s *Script) shebang(body []byte) (code []byte, err error) {
	if !bytes.HasPrefix(body, []byte("#!")) {
		return body, nil
	}
	s.Declares = true
	end := bytes.IndexByte(body, '\n')
	if end < 0 {
		return nil, errors.New("ERR Invalid script shebang")
	}
	words, ok := shebangWords(body[:end])
	if !ok {
		return nil, errors.New("ERR Invalid engine in script shebang")
	}
	if words[0] != "#!lua" {
		return nil, fmt.Errorf("ERR Unexpected engine in script shebang: %.128s", words[0])
	}
	for _, w := range words[1:] {
		flags, ok := strings.CutPrefix(w, "flags=")
		if !ok {
			return nil, fmt.Errorf("ERR Unknown lua shebang option: %.128s", w)
		}
		for name := range strings.SplitSeq(flags, ",") {
			flag, ok := flagNames[name]
			if !ok && name != "" {
				return nil, fmt.Errorf("ERR Unexpected flag in script shebang: %.128s", name)
			}
			s.Flags |= flag
		}
	}
	return body[end:], nil
}

// shebangWords splits a shebang line, whose words may be quoted like those of an inline request.
// ok is false if the quotes are unbalanced.
func shebangWords(line []byte) (words []string, ok bool) {
	if !bytes.ContainsAny(line, `"'`) {
		return strings.Fields(string(line)), true
	}
	unquoted, ok := resp.SplitArgs(line)
	for _, w := range unquoted {
		words = append(words, string(w))
	}
	return words, ok
}
