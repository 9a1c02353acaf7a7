package scriptcmd

import (
	"context"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/script"
	"github.com/cairndb/cairn/server/resp"
)

func eval(c *command.Ctx) {
	if keys, args, ok := scriptArguments(c); ok {
		s := c.Node.Scripts.FindText(c.Args[1], false)
		if s == nil && c.TimeLimit != nil { // compiling may be slow
			c.RunAgain()
			return
		}
		if s == nil {
			if s = compile(c, c.Args[1], false); s == nil {
				return
			}
		}
		c.RunScript(s, keys, args)
	}
}

func evalsha(c *command.Ctx) {
	if len(c.Args[1]) != script.SHALen {
		c.Out.Error(resp.ErrNoScript)
		return
	}
	if keys, args, ok := scriptArguments(c); ok {
		s := c.Node.Scripts.Find(c.Args[1])
		if s == nil {
			c.Out.Error(resp.ErrNoScript)
			return
		}
		c.RunScript(s, keys, args)
	}
}

// scriptArguments returns KEYS and ARGV.
func scriptArguments(c *command.Ctx) (keys, args [][]byte, ok bool) {
	n, ok := c.IntArg(2)
	rest := c.Args[3:]
	switch {
	case !ok:
		return nil, nil, false
	case n > int64(len(rest)):
		c.Out.Error("ERR Number of keys can't be greater than number of args")
		return nil, nil, false
	case n < 0:
		c.Out.Error("ERR Number of keys can't be negative")
		return nil, nil, false
	}
	return rest[:n], rest[n:], true
}

// compile compiles and caches a script, or replies with an error and returns nil.
func compile(c *command.Ctx, code []byte, keep bool) (s *script.Script) {
	size := script.CompileBytes(code)
	err := c.Memory.Charge(size)
	if err == nil {
		s, err = c.Node.Scripts.Compile(code, keep)
		c.Memory.Refund(size)
	}
	if err != nil {
		c.Out.Error(err.Error())
	}
	return s
}

func scriptLoad(c *command.Ctx) {
	s := c.Node.Scripts.FindText(c.Args[2], true)
	if s == nil {
		s = compile(c, c.Args[2], true)
	}
	if s != nil {
		c.Out.BulkString(s.SHA)
	}
}

func scriptExists(c *command.Ctx) {
	c.Out.Array(len(c.Args) - 2)
	for _, sha := range c.Args[2:] {
		c.ReplyBool(c.Node.Scripts.Find(sha) != nil)
	}
}

func scriptShow(c *command.Ctx) {
	text, found := c.Node.Scripts.Text(c.Args[2])
	if !found {
		c.Out.Error(resp.ErrNoScript)
		return
	}
	c.Out.BulkString(text)
}

func scriptFlush(c *command.Ctx) {
	if len(c.Args) > 3 || len(c.Args) == 3 && !c.ArgIs(2, "sync") && !c.ArgIs(2, "async") {
		c.Out.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	c.Node.Scripts.Flush()
	c.Out.OK()
}

// scriptKill waits, as Redis does, until a script has run long enough to be killed.
func scriptKill(c *command.Ctx) {
	scripts, longer := c.Node.Scripts, c.Node.Config.BusyReplyThreshold()
	if !scripts.Running() || c.InExec() {
		replyKilled(c, scripts.Kill(longer))
		return
	}
	killed := false
	c.Await(func(ctx context.Context) { killed = scripts.KillOldest(ctx, longer) }, func(c *command.Ctx) { replyKilled(c, killed) })
}

func replyKilled(c *command.Ctx, killed bool) {
	if !killed {
		c.Out.Error("NOTBUSY No scripts in execution right now.")
		return
	}
	c.Out.OK()
}

func scriptHelp(c *command.Ctx) {
	c.ReplyHelp("SCRIPT",
		"EXISTS <sha1> [<sha1> ...]",
		"    Check whether each script is in the script cache.",
		"FLUSH [ASYNC|SYNC]",
		"    Clear the script cache.",
		"KILL",
		"    Kill scripts that have run longer than busy-reply-threshold, and roll back their writes.",
		"LOAD <script>",
		"    Add a script to the cache without running it.",
		"SHOW <sha1>",
		"    Return the source of a cached script.")
}
