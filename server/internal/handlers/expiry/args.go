package expiry

import (
	"math"
	"strings"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// ElementList describes the counted list of a command that accepts its options in any order:
// FIELDS numfields field …, or MEMBERS nummembers member ….
type ElementList struct {
	Keyword  string // lower case
	Width    int    // arguments per element
	MinArgs  int    // arguments that must follow the keyword; with fewer the error is TooShort
	BadCount string
	TooShort string // "" for the arity error
}

// OptionParser parses the option at args[i] and returns the index of the next argument, or 0 if it
// has replied with an error. known is false if args[i] is not one of its options.
type OptionParser func(i int) (next int, known bool)

// Parse parses args[from:] and returns the arguments of the list.
func (l *ElementList) Parse(c *command.Ctx, from int, option OptionParser) (elements [][]byte, ok bool) {
	for i := from; i < len(c.Args); {
		if c.ArgIs(i, l.Keyword) {
			if elements != nil {
				c.Out.Error("ERR " + strings.ToUpper(l.Keyword) + " keyword specified multiple times")
				return nil, false
			}
			if elements, ok = l.counted(c, c.Args[i+1:]); !ok {
				return nil, false
			}
			i += 2 + len(elements)
			continue
		}
		next, known := option(i)
		if !known {
			c.Out.Error("ERR unknown argument: " + string(resp.CString(c.Args[i])))
			return nil, false
		}
		if next == 0 {
			return nil, false
		}
		i = next
	}
	if elements == nil {
		c.Out.Error("ERR missing " + strings.ToUpper(l.Keyword) + " argument")
	}
	return elements, elements != nil
}

// counted parses the count at args[0] and returns the arguments that it covers.
func (l *ElementList) counted(c *command.Ctx, args [][]byte) (elements [][]byte, ok bool) {
	if len(args) < l.MinArgs {
		if l.TooShort == "" {
			c.WrongArity()
		} else {
			c.Out.Error(l.TooShort)
		}
		return nil, false
	}
	n, ok := types.ParseInt(args[0])
	switch {
	case !ok || n < 1 || n > math.MaxInt32:
		c.Out.Error(l.BadCount)
	case n > int64((len(args)-1)/l.Width):
		c.Out.Error("ERR wrong number of arguments")
	default:
		return args[1 : 1+int(n)*l.Width], true
	}
	return nil, false
}

// Args are the arguments of HEXPIRE, SEXPIRE and their variants.
type Args struct {
	At    int64
	Cond  types.Condition
	Names [][]byte
}

// ParseArgs parses args[2:] as a time, optional conditions and a list, or replies with an error.
func ParseArgs(c *command.Ctx, unit Unit, list *ElementList) (o Args, ok bool) {
	if o.At, ok = fieldDeadline(c, 2, unit); !ok {
		return o, false
	}
	o.Cond = types.Always
	o.Names, ok = list.Parse(c, 3, func(i int) (next int, known bool) {
		cond, known := parseCondition(c, i)
		o.Cond |= cond
		return i + 1, known
	})
	// As in EXPIRE and in Valkey, XX combines with GT or LT. Redis accepts only one condition.
	if ok && o.Cond != types.IfNone && (o.Cond&types.IfNone != 0 || o.Cond&^types.IfSome == types.IfLater|types.IfSooner) {
		c.Out.Error("ERR Multiple condition flags specified")
		return o, false
	}
	return o, ok
}

// Option is EX, PX, EXAT or PXAT with a time, or the flag (KEEPTTL or PERSIST) that a
// command accepts instead.
type Option struct {
	Expires, Flag bool
	At            int64
}

// Parse is an OptionParser; flag is the name of the flag in lower case.
func (o *Option) Parse(c *command.Ctx, i int, flag string) (next int, known bool) {
	unit, isUnit := ParseUnit(c, i)
	switch {
	case !isUnit && !c.ArgIs(i, flag):
		return 0, false
	case o.Expires || o.Flag:
		c.Out.Error("ERR Only one of EX, PX, EXAT, PXAT or " + strings.ToUpper(flag) + " arguments can be specified")
		return 0, true
	case !isUnit:
		o.Flag = true
		return i + 1, true
	case i+1 == len(c.Args):
		c.Out.Error("ERR missing expire time")
		return 0, true
	}
	if o.At, o.Expires = fieldDeadline(c, i+1, unit); !o.Expires {
		return 0, true
	}
	return i + 2, true
}

// ExistenceOption is a condition that all elements exist (FXX, MXX), or none of them (FNX, MNX).
type ExistenceOption struct{ IfAll, IfNone bool }

// Parse is an OptionParser; all and none are the names of the options in lower case.
func (o *ExistenceOption) Parse(c *command.Ctx, i int, all, none string) (next int, known bool) {
	switch {
	case !c.ArgIs(i, all) && !c.ArgIs(i, none):
		return 0, false
	case o.IfAll || o.IfNone:
		c.Out.Error("ERR Only one of " + strings.ToUpper(all) + " or " + strings.ToUpper(none) + " arguments can be specified")
		return 0, true
	}
	o.IfAll, o.IfNone = c.ArgIs(i, all), c.ArgIs(i, none)
	return i + 1, true
}

func parseCondition(c *command.Ctx, i int) (cond types.Condition, ok bool) {
	switch {
	case c.ArgIs(i, "nx"):
		return types.IfNone, true
	case c.ArgIs(i, "xx"):
		return types.IfSome, true
	case c.ArgIs(i, "gt"):
		return types.IfLater, true
	case c.ArgIs(i, "lt"):
		return types.IfSooner, true
	}
	return types.Always, false
}

// ParseNames parses the keyword, the count and the names in args[i:].
func ParseNames(c *command.Ctx, i int, w *Words) (names [][]byte, ok bool) {
	switch {
	case i >= len(c.Args) || !c.ArgIs(i, w.Keyword):
		c.Out.Error(w.Missing)
		return nil, false
	case i+1 == len(c.Args):
		c.WrongArity()
		return nil, false
	}
	n, ok := types.ParseInt(c.Args[i+1])
	names = c.Args[i+2:]
	switch {
	case !ok || n < 1:
		c.Out.Error(w.Count)
		return nil, false
	case n != int64(len(names)):
		c.Out.Error(w.Match)
		return nil, false
	}
	return names, true
}

// fieldDeadline parses the expiry time at args[i], or replies with an error. The time may be in the
// past, but not before 1970.
func fieldDeadline(c *command.Ctx, i int, unit Unit) (ms int64, ok bool) {
	n, ok := c.IntArg(i)
	if !ok {
		return 0, false
	}
	if n < 0 {
		c.Out.Error("ERR invalid expire time, must be >= 0")
		return 0, false
	}
	if ms, ok = ToDeadline(n, unit, c.Txn.Now()); !ok || ms > maxFieldTime {
		ReplyInvalid(c)
		return 0, false
	}
	return ms, true
}
