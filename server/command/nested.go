package command

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/server/acl"
)

// CallOnKey runs a write as part of the current command, whose first argument must be the write's
// only key. Permissions are checked for that key, but the write is applied to the key named on,
// which must be in the same slot. CallOnKey appends the write's reply to c.Out.
func (c *Ctx) CallOnKey(args [][]byte, on []byte) {
	const excluded = World | Slow | Unlocked | Blocking | RunsCommands | NoScript
	cmd, _ := c.table.Lookup(args)
	if cmd == nil || !cmd.ArityOK(len(args)) {
		c.Out.Error("ERR unknown command or wrong number of arguments for '" + Excerpt(args[0]) + "'")
		return
	}
	var buf [1]int
	idx, err := cmd.KeysOf(buf[:0], args)
	if err != nil || len(idx) == 0 || cmd.Flags&(Write|excluded) != Write ||
		cmd.TargetDB != nil || cmd.Undeclared != nil || cmd.Implied != nil ||
		slices.ContainsFunc(idx, func(i int) bool { return !bytes.Equal(args[i], c.Args[1]) }) {
		c.Out.Error("ERR '" + cmd.Name + "' is not a write to this key alone")
		return
	}
	if c.checkACL(c.Node, cmd, args, contextMulti) != acl.Allowed {
		c.Out.Error("NOPERM this user has no permissions to run the '" + cmd.Name + "' command on this key")
		return
	}
	if !bytes.Equal(on, c.Args[1]) {
		args = slices.Clone(args)
		for _, i := range idx {
			args[i] = on
		}
	}
	outer, reply := *c, len(c.Out.Buf)
	c.Cmd, c.Args, c.nested, c.StartStreaming, c.Clock = cmd, args, true, nil, 0
	c.Call()
	*c = outer
	c.errorCounted = reply < len(c.Out.Buf) && c.Out.Buf[reply] == '-'
}
