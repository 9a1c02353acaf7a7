package command

import (
	"math"
	"strings"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/resp"
)

// elementList describes the counted list of a command that accepts its options in any order:
// FIELDS numfields field …, or MEMBERS nummembers member ….
type elementList struct {
	keyword  string // lower case
	width    int    // arguments per element
	minArgs  int    // arguments that must follow the keyword; with fewer the error is tooShort
	badCount string
	tooShort string // "" for the arity error
}

// optionParser parses the option at args[i] and returns the index of the next argument, or 0 if it
// has replied with an error. known is false if args[i] is not one of its options.
type optionParser func(i int) (next int, known bool)

// parse parses args[from:] and returns the arguments of the list.
func (l *elementList) parse(c *Ctx, from int, option optionParser) (elements [][]byte, ok bool) {
	for i := from; i < len(c.Args); {
		if c.is(i, l.keyword) {
			if elements != nil {
				c.Out.Error("ERR " + strings.ToUpper(l.keyword) + " keyword specified multiple times")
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
		c.Out.Error("ERR missing " + strings.ToUpper(l.keyword) + " argument")
	}
	return elements, elements != nil
}

// counted parses the count at args[0] and returns the arguments that it covers.
func (l *elementList) counted(c *Ctx, args [][]byte) (elements [][]byte, ok bool) {
	if len(args) < l.minArgs {
		if l.tooShort == "" {
			c.wrongArity()
		} else {
			c.Out.Error(l.tooShort)
		}
		return nil, false
	}
	n, ok := types.ParseInt(args[0])
	switch {
	case !ok || n < 1 || n > math.MaxInt32:
		c.Out.Error(l.badCount)
	case n > int64((len(args)-1)/l.width):
		c.Out.Error("ERR wrong number of arguments")
	default:
		return args[1 : 1+int(n)*l.width], true
	}
	return nil, false
}

// expireArgs are the arguments of HEXPIRE, SEXPIRE and their variants.
type expireArgs struct {
	at    int64
	cond  types.Condition
	names [][]byte
}

func parseExpireArgs(c *Ctx, unit expireUnit, list *elementList) (o expireArgs, ok bool) {
	if o.at, ok = fieldDeadline(c, 2, unit); !ok {
		return o, false
	}
	o.cond = types.Always
	conflict := false
	o.names, ok = list.parse(c, 3, func(i int) (next int, known bool) {
		cond, known := c.expireCondition(i)
		conflict = conflict || o.cond != types.Always && o.cond != cond
		o.cond = cond
		return i + 1, known
	})
	if ok && conflict {
		c.Out.Error("ERR Multiple condition flags specified")
		return o, false
	}
	return o, ok
}

// expiryOption is EX, PX, EXAT or PXAT with a time, or the flag (KEEPTTL or PERSIST) that a
// command accepts instead.
type expiryOption struct {
	expires, flag bool
	at            int64
}

// parse is an optionParser; flag is the name of the flag in lower case.
func (o *expiryOption) parse(c *Ctx, i int, flag string) (next int, known bool) {
	unit, isUnit := c.expireUnit(i)
	switch {
	case !isUnit && !c.is(i, flag):
		return 0, false
	case o.expires || o.flag:
		c.Out.Error("ERR Only one of EX, PX, EXAT, PXAT or " + strings.ToUpper(flag) + " arguments can be specified")
		return 0, true
	case !isUnit:
		o.flag = true
		return i + 1, true
	case i+1 == len(c.Args):
		c.Out.Error("ERR missing expire time")
		return 0, true
	}
	if o.at, o.expires = fieldDeadline(c, i+1, unit); !o.expires {
		return 0, true
	}
	return i + 2, true
}

// existenceOption is a condition that all elements exist (FXX, MXX), or none of them (FNX, MNX).
type existenceOption struct{ ifAll, ifNone bool }

// parse is an optionParser; all and none are the names of the options in lower case.
func (o *existenceOption) parse(c *Ctx, i int, all, none string) (next int, known bool) {
	switch {
	case !c.is(i, all) && !c.is(i, none):
		return 0, false
	case o.ifAll || o.ifNone:
		c.Out.Error("ERR Only one of " + strings.ToUpper(all) + " or " + strings.ToUpper(none) + " arguments can be specified")
		return 0, true
	}
	o.ifAll, o.ifNone = c.is(i, all), c.is(i, none)
	return i + 1, true
}
