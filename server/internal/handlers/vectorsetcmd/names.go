package vectorsetcmd

import (
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// sampleWeight is the work of returning a random element, in the unit of command.MaxWeight.
const sampleWeight = command.MaxWeight / collection.FewElements

// replyNames replies with an array of the names yielded by the iterator passed as each.
func replyNames(c *command.Ctx, each func(yield func(name []byte) bool) error) {
	begin, n, size := len(c.Out.Buf), 0, collection.RandomSize(0)
	err := each(func(name []byte) bool {
		if !size.Fits(len(name)) {
			return false
		}
		c.Out.Bulk(name)
		n++
		return true
	})
	if err = cmp.Or(err, size.Err()); err != nil {
		c.FailAt(begin, err)
		return
	}
	c.InsertHeader(begin, '*', n)
}

func vrandmember(c *command.Ctx) {
	switch len(c.Args) {
	case 2:
		randomElement(c)
	case 3:
		randomElements(c)
	default:
		c.WrongArity()
	}
}

func randomElement(c *command.Ctx) {
	switch s, ok := open(c); {
	case !ok:
	case !s.Exists():
		c.Out.Null()
	default:
		begin := len(c.Out.Buf)
		c.FailAtOnError(begin, s.Sample(1, true, func(name []byte) bool { c.Out.Bulk(name); return true }))
	}
}

func randomElements(c *command.Ctx) {
	n, ok := c.IntArgAtLeast(2, -math.MaxInt64, "ERR COUNT value is not an integer")
	if !ok {
		return
	}
	if n == 0 {
		c.Out.Array(0)
		return
	}
	switch s, ok := open(c); {
	case !ok:
	case s.Exists() && collection.TooMany(-n):
		c.Fail(collection.ErrLongReply)
	case s.Exists() && n < 0 && moveToWorker(c, -n*sampleWeight): // the set's size does not bound the work
	default:
		replyNames(c, func(yield func([]byte) bool) error { return s.Sample(max(n, -n), n > 0, yield) })
	}
}

// parseBound converts a bound of VRANGE to a position in the order of names, or to nil for - and +.
// If the bound starts with the bracket given in after, the position is just past the bound's name;
// otherwise it is the name itself.
func parseBound(bound []byte, after byte) (position []byte, ok bool) {
	switch {
	case string(bound) == "-" || string(bound) == "+":
		return nil, true
	case len(bound) < 2 || bound[0] != '[' && bound[0] != '(':
		return nil, false
	case bound[0] == after:
		return append(slices.Clip(bound[1:]), 0), true
	}
	return bound[1:], true
}

func vrange(c *command.Ctx) {
	n, countOK := int64(-1), true
	if len(c.Args) == 5 {
		n, countOK = types.ParseInt(c.Args[4])
	}
	from, fromOK := parseBound(c.Args[2], '(')
	to, toOK := parseBound(c.Args[3], '[')
	switch {
	case len(c.Args) > 5:
		c.WrongArity()
	case !countOK:
		c.Out.Error("ERR invalid COUNT value")
	case !fromOK:
		c.Out.Error("ERR invalid start range format")
	case !toOK:
		c.Out.Error("ERR invalid end range format")
	case string(c.Args[2]) == "+" || string(c.Args[3]) == "-":
		c.Out.Error("ERR '-' can only be used as first argument, '+' only as second")
	default:
		s, ok := open(c)
		if !ok {
			return
		}
		if n < 0 {
			n = math.MaxInt64
		}
		replyNames(c, func(yield func([]byte) bool) error {
			return s.Names(from, to, func(name []byte) bool { n--; return n >= 0 && yield(name) })
		})
	}
}
