package load

import (
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// suspectReply is an apparent rejection of a script, which may be the script's own error instead.
// That can be decided only once no other command is in flight.
type suspectReply struct {
	wire.Value
	overtaken bool // a later command for one of its keys has run
}

// resend is like sendWithRetry for a command of n.rejected. It does not repeat a script that has
// run.
func (n *lane) resend(c *sentCommand) (wire.Value, error) {
	if c.suspect != nil {
		v, err := n.markScriptError(wire.Hop{Addr: c.conn.Addr()}, c, c.suspect.Value)
		if err != nil || v.Code() == remote.ScriptErrorCode {
			return v, err
		}
		if c.suspect.overtaken {
			return v, errOvertaken
		}
	}
	return n.sendWithRetry(c)
}

func (n *lane) markScriptError(to wire.Hop, c *sentCommand, reply wire.Value) (wire.Value, error) {
	return remote.MarkScriptError(c.args, reply, func(args []string) (wire.Value, error) {
		return n.roundTrip(to, &sentCommand{args: args, db: c.db})
	})
}
