package remote

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// A script can write and then return any error, including one that imitates a rejection. A Cairn
// node marks such an error. Redis and Valkey do not, so their rejections have to be confirmed.

// ScriptErrorCode precedes a script's own error that would otherwise pass for a rejection.
const ScriptErrorCode = "SCRIPTERROR"

var scriptCommands = []string{"eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"}

// MayBeScriptError reports whether the reply to a request looks like a rejection, although a script
// may have produced it.
func MayBeScriptError(args []string, reply wire.Value) bool {
	return reply.IsError() && len(args) >= 3 && slices.Contains(scriptCommands, strings.ToLower(args[0])) &&
		Classify(reply.Err()) == Transient
}

// MarkScriptError returns the reply to a request outside a transaction. It adds ScriptErrorCode if
// the reply looks like a rejection, unless the node is known not to have run the request. do sends
// a command to that node in the same way as the request, and returns error replies as values.
func MarkScriptError(args []string, reply wire.Value, do func(args []string) (wire.Value, error)) (wire.Value, error) {
	if !MayBeScriptError(args, reply) {
		return reply, nil
	}
	again, err := do(withoutScript(args))
	if err != nil || again.Equal(reply) {
		return reply, err
	}
	// Either the script has run, or the node's state has changed since it rejected the script.
	sample, err := do([]string{"EVAL_RO", "return redis.error_reply('ASK sample')", "0"})
	if err == nil && sample.Code() != ScriptErrorCode {
		reply.Text = ScriptErrorCode + " " + reply.Text
	}
	return reply, err
}

// withoutScript returns a request that runs no code, but is routed like args and needs the same
// permissions.
func withoutScript(args []string) []string {
	keys, _ := strconv.Atoi(args[2])
	probe := slices.Clone(args[:3+min(max(keys, 0), len(args)-3)])
	probe[1] = strings.Repeat(" ", 40) // an empty script, an unknown SHA-1 or an invalid name
	return probe
}
