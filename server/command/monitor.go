package command

import (
	"strconv"
	"time"

	"github.com/cairndb/cairn/server/pubsub"
	"github.com/cairndb/cairn/server/resp"
)

// A line of MONITOR stands behind those of the commands before it, one of a script before those of
// the script's commands. So the lines of a request are kept until it is answered, and dropped when
// it has to run again.

func monitor(c *Ctx) {
	switch {
	case c.nested:
		c.Out.Error("ERR MONITOR isn't allowed for DENY BLOCKING client")
	case !c.Monitoring: // Redis does not answer a second one
		c.messages()
		c.Node.Monitors.Add(c.Inbox())
		c.Monitoring = true
		c.publish()
		c.Out.OK()
	}
}

// endMonitoring undoes monitor.
func (c *Ctx) endMonitoring() {
	if c.Monitoring {
		c.Node.Monitors.Remove(c.Inbox())
		c.Monitoring = false
	}
}

// Unfit is why the connection can't use a command because of what comes for it, "" for no reason.
func (s *Session) Unfit(cmd *Command) string {
	switch {
	case cmd.Flags&Listening == 0 && s.Restricted():
		return "ERR Can't execute '" + cmd.Name + "'" + resp.ErrListening
	case s.Monitoring && cmd.Flags&(ReadOnly|Write|MayReplicate) != 0:
		return resp.ErrMonitoring
	}
	return ""
}

// shown are the lines of a request.
type shown struct {
	lines []*pubsub.Message
	bytes int
	again bool // it has waited for keys, and was shown when it began to
}

// mostShown is how much is kept of a request that runs many commands. What it has shown is shown
// once more if it has to run again.
const mostShown = 1 << 20

// beforeRun and afterRun enclose the handler of a command while somebody monitors.
func (c *Ctx) beforeRun() {
	if !c.nested {
		c.shown = shown{again: c.Waits()}
	}
	if c.Cmd.Flags&(Nests|Admin) == Nests {
		c.note()
	}
}

func (c *Ctx) afterRun() {
	if c.Cmd.Flags&(SkipMonitor|Admin) == 0 {
		c.note()
	}
	if c.nested && c.shown.bytes < mostShown {
		return
	}
	if !c.shown.again && (c.found == Something || c.found == Nothing) {
		c.Node.Monitors.Show(c.shown.lines, c.Node.Hub.Limit.Load())
	}
	c.shown = shown{}
}

// note keeps the line of the present command.
func (c *Ctx) note() {
	line := monitorLine(c)
	c.shown.lines = append(c.shown.lines, pubsub.NewMessage(line, nil))
	c.shown.bytes += len(line)
}

// monitorLine is the present command as Redis shows it.
func monitorLine(c *Ctx) []byte {
	now := time.Now().UnixMicro()
	b := strconv.AppendInt([]byte{'+'}, now/1e6, 10)
	b = append(b, '.')
	b = append(b, strconv.Itoa(int(1e6 + now%1e6))[1:]...)
	b = strconv.AppendInt(append(b, " ["...), int64(c.DB), 10)
	switch {
	case c.inScript:
		b = append(b, " lua]"...)
	case c.Unix:
		b = append(append(append(b, " unix:"...), c.LAddr...), ']')
	default:
		b = append(append(append(b, ' '), c.Addr...), ']')
	}
	for i, arg := range c.Args {
		if b = append(b, ' '); secretArg(c.Cmd, c.Args, i) {
			arg = []byte("(redacted)")
		}
		b = appendShown(b, arg)
	}
	return append(b, "\r\n"...)
}

// appendShown appends b in quotes, with an escape for all that does not print.
func appendShown(dst, b []byte) []byte {
	const escapes, letters = "\\\"\n\r\t\a\b", `\"nrtab`
	dst = append(dst, '"')
next:
	for _, x := range b {
		for i := range escapes {
			if x == escapes[i] {
				dst = append(dst, '\\', letters[i])
				continue next
			}
		}
		if x >= ' ' && x <= '~' {
			dst = append(dst, x)
		} else {
			const digits = "0123456789abcdef"
			dst = append(dst, '\\', 'x', digits[x>>4], digits[x&15])
		}
	}
	return append(dst, '"')
}
