package main

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
)

// session tracks the transaction state of one connection.
type session struct {
	queued [][]string // commands inside MULTI
	// rewritten is set if, since WATCH, some command may have rewritten a key's record without
	// changing its value. Cairn then aborts the transaction and Redis does not.
	watching, rewritten bool
}

// sameAnswer compares the replies to a command. For EXEC, it compares each element by the rules for
// the queued command.
func (c *comparison) sameAnswer(conn int, args []string, redis, cairn wire.Value) bool {
	s := &c.sessions[conn]
	before := *s
	switch name := strings.ToLower(args[0]); {
	case redis.Kind == '+' && redis.Text == "QUEUED":
		s.queued = append(s.queued, args)
	case redis.IsError() && !strings.HasPrefix(redis.Text, "EXECABORT"):
		// The transaction stays open, as after a nested MULTI.
	case name == "watch":
		s.watching = true
	case name == "multi":
		s.queued = nil
	case slices.Contains([]string{"exec", "discard", "reset", "quit", "unwatch"}, name):
		*s = session{}
	}
	if !differences.Is(args, "exec") {
		return c.agree(args, redis, cairn)
	}
	switch {
	case before.rewritten && cairn.Null && !redis.Null && redis.Kind == '*':
		c.diverged = true
		return true
	case redis.Kind != '*' || cairn.Kind != '*' || len(before.queued) != len(redis.Elems) || len(redis.Elems) != len(cairn.Elems):
		return c.agree(args, redis, cairn)
	}
	for i, q := range before.queued {
		if !c.diverged && !c.agree(q, redis.Elems[i], cairn.Elems[i]) {
			return false
		}
	}
	return redis.Null == cairn.Null
}

// rewrites lists the commands that cause the intended differences "WATCH and SETBIT" and "WATCH and
// consumer groups".
var rewrites = []string{"setbit", "bitfield", "xreadgroup", "xack", "xackdel", "xnack", "xclaim", "xautoclaim", "xgroup"}

// agree reports whether the replies to one command are the same or differ as intended. It sets
// c.diverged if the servers may hold different data afterwards.
func (c *comparison) agree(args []string, redis, cairn wire.Value) bool {
	if redis.Text != "QUEUED" {
		c.executed(differences.Exchange{Args: args, Oracle: redis, Cairn: cairn})
	}
	// On restart, Redis re-encodes its data without the effects of CONFIG SET, and a listpack
	// cannot hold -0.
	if c.restarted {
		if differences.Is(args, "object", "encoding") {
			return sameShape(args, redis, cairn)
		}
		redis, cairn = withoutNegativeZero(redis), withoutNegativeZero(cairn)
		if c.cairn.cluster != nil && differences.Is(args, "xinfo") {
			redis, cairn = without(rebuilt, redis), without(rebuilt, cairn)
		}
	}
	// See the intended difference "encoding of stored sets".
	if c.storedSet && differences.Is(args, "object", "encoding") && redis.Text == "hashtable" && cairn.Text == "listpack" {
		c.diverged = true
		return true
	}
	return same(c.oracle, args, redis, cairn) || c.intended(args, redis, cairn)
}

// intended reports whether a difference is listed for the oracle.
func (c *comparison) intended(args []string, redis, cairn wire.Value) bool {
	verdict := differences.Judge(c.oracle, differences.Exchange{Args: args, Oracle: redis, Cairn: cairn})
	c.diverged = c.diverged || verdict == differences.Diverged
	return verdict != differences.Unlisted
}

// executed records a command that has run.
func (c *comparison) executed(x differences.Exchange) {
	c.recent = append(c.recent, x)
	c.nacked = c.nacked || differences.Is(x.Args, "xnack") && x.Oracle.Kind == ':' && x.Oracle.Text != "0"
	if !x.Oracle.IsError() {
		c.fewInts = c.fewInts || differences.Is(x.Args, "config", "set") && differences.Has(x.Args, "set-max-intset-entries") && slices.Contains(x.Args, "3")
		c.storedSet = c.storedSet || c.fewInts && (differences.Is(x.Args, "sunionstore") || differences.Is(x.Args, "sdiffstore"))
	}
	if c.replyStats != nil {
		c.replyStats.add(x.Args, x.Oracle)
	}
	if !x.Oracle.IsError() && slices.Contains(rewrites, strings.ToLower(x.Args[0])) {
		for i := range c.sessions {
			c.sessions[i].rewritten = c.sessions[i].watching
		}
	}
}

// rebuilt lists the XINFO fields that Cairn recomputes when a stream migrates to another node.
var rebuilt = []string{"entries-read", "lag", "radix-tree-keys", "inactive", "active-time"}

// without blanks the values of the named fields at any depth.
func without(names []string, v wire.Value) wire.Value {
	elems := make([]wire.Value, len(v.Elems))
	for i, e := range v.Elems {
		elems[i] = without(names, e)
		if i > 0 && slices.Contains(names, v.Elems[i-1].Text) {
			elems[i] = wire.Value{}
		}
	}
	v.Elems = elems
	return v
}

func withoutNegativeZero(v wire.Value) wire.Value {
	if v.Text == "-0" {
		v.Text = "0"
	}
	elems := v.Elems
	v.Elems = nil
	for _, e := range elems {
		v.Elems = append(v.Elems, withoutNegativeZero(e))
	}
	return v
}
