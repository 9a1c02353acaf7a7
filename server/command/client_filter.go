package command

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// clientFilter is which connections CLIENT LIST and CLIENT KILL mean: those that meet every
// condition.
type clientFilter struct {
	ids        []uint64        // nil for any, each once
	named      map[uint64]bool // the same
	conditions []func(*node.Client) bool
	skipMe     bool
	anyID      bool   // numbers that are nobody's ID are taken, too
	stray      string // the error for a word that is no condition, if that is not a syntax error
}

func (f *clientFilter) matches(s *node.Client) bool {
	return (f.ids == nil || f.named[s.ID]) &&
		!slices.ContainsFunc(f.conditions, func(meets func(*node.Client) bool) bool { return !meets(s) })
}

// parseClientFilter parses pairs of a condition and its value from args[2] on. Behind ID there may
// be several values.
func parseClientFilter(c *Ctx, f *clientFilter) bool {
	now := time.Now()
	for i := 2; i < len(c.Args); i += 2 {
		if i+1 == len(c.Args) {
			c.Out.Error(cmp.Or(f.stray, resp.ErrSyntax))
			return false
		}
		if c.is(i, "id") {
			next, ok := filterIDs(c, i+1, f)
			if !ok {
				return false
			}
			i = next - 2
			continue
		}
		if c.is(i, "skipme") && (c.is(i+1, "yes") || c.is(i+1, "no")) {
			f.skipMe = c.is(i+1, "yes")
			continue
		}
		meets, fault := clientCondition(c, i, now)
		switch {
		case fault != "":
			c.Out.Error("ERR " + fault)
			return false
		case meets == nil:
			c.Out.Error(cmp.Or(f.stray, resp.ErrSyntax))
			return false
		}
		f.conditions = append(f.conditions, meets)
	}
	return true
}

// filterIDs parses one ID, and all numbers behind it.
func filterIDs(c *Ctx, i int, f *clientFilter) (next int, ok bool) {
	for first := i; i < len(c.Args); i++ {
		id, number := types.ParseInt(c.Args[i])
		if !number && i > first {
			break
		}
		if !number || id < 1 && !f.anyID {
			c.Out.Error("ERR client-id should be greater than 0")
			return 0, false
		}
		f.name(uint64(id))
	}
	return i, true
}

func (f *clientFilter) name(id uint64) {
	if f.named == nil {
		f.named = make(map[uint64]bool)
	}
	if !f.named[id] {
		f.named[id] = true
		f.ids = append(f.ids, id)
	}
}

// clientCondition is the condition args[i] with its value behind it, or what is wrong with it;
// neither if there is no such condition.
func clientCondition(c *Ctx, i int, now time.Time) (meets func(*node.Client) bool, fault string) {
	value := string(c.Args[i+1])
	switch {
	case c.is(i, "type"):
		class := clientType(c.Args[i+1])
		if class == "" {
			return nil, "Unknown client type '" + string(resp.CString(c.Args[i+1])) + "'"
		}
		return func(s *node.Client) bool { return classOf(s) == class }, ""
	case c.is(i, "user"):
		if c.Node.Users.Get(value) == nil {
			return nil, "No such user '" + string(resp.CString(c.Args[i+1])) + "'"
		}
		return func(s *node.Client) bool { return s.State().User == value }, ""
	case c.is(i, "maxage"):
		age, fault := filterSeconds(value, "maxage")
		return func(s *node.Client) bool { return now.Sub(s.Created) >= age }, fault
	case c.is(i, "idle"):
		idle, fault := filterSeconds(value, "idle")
		return func(s *node.Client) bool { return now.Sub(time.UnixMilli(s.LastActive.Load())) >= idle }, fault
	case c.is(i, "db"):
		db, ok := types.ParseInt(c.Args[i+1])
		if !ok || db < 0 {
			return nil, "DB number should be a non-negative integer"
		}
		return func(s *node.Client) bool { return int64(s.State().DB) == db }, ""
	case c.is(i, "flags"):
		if unknown := strings.Trim(value, clientFlagLetters); unknown != "" {
			return nil, "Unknown flags found in the provided filter: " + string(resp.CString([]byte(unknown)))
		}
		return func(s *node.Client) bool { return hasLetters(s, value) }, ""
	}
	text := clientText(c, i)
	if text == nil {
		return nil, ""
	}
	return func(s *node.Client) bool { return text(s) == value }, ""
}

// clientText is what the condition args[i] compares with a text, nil if there is no such condition.
func clientText(c *Ctx, i int) func(*node.Client) string {
	switch {
	case c.is(i, "addr"):
		return func(s *node.Client) string { return s.Addr }
	case c.is(i, "laddr"):
		return func(s *node.Client) string { return s.LAddr }
	case c.is(i, "ip"):
		return func(s *node.Client) string {
			host, _, _ := net.SplitHostPort(s.Addr)
			return host
		}
	case c.is(i, "name"):
		return (*node.Client).Name
	case c.is(i, "lib-name"):
		return func(s *node.Client) string {
			name, _ := s.Library()
			return name
		}
	case c.is(i, "lib-ver"):
		return func(s *node.Client) string {
			_, version := s.Library()
			return version
		}
	}
	return nil
}

func filterSeconds(value, name string) (time.Duration, string) {
	n, err := strconv.ParseInt(value, 10, 64)
	switch {
	case err != nil:
		return 0, name + " is not an integer or out of range"
	case n <= 0:
		return 0, name + " should be greater than 0"
	}
	return milliseconds(min(n, 1<<40) * 1000), ""
}

// clientFlagLetters are the flags by which connections can be told apart, see clientLetters.
const clientFlagLetters = "AbBcdeIMNOPrRStTuUx"

func hasLetters(s *node.Client, wanted string) bool {
	state := s.State()
	has := clientLetters(s, &state)
	for _, letter := range wanted {
		if !strings.ContainsRune(has, letter) {
			return false
		}
	}
	return true
}

// listed are the sessions that the arguments of CLIENT LIST select: in the order of the IDs that
// are named, or else of all IDs.
func listed(c *Ctx) (sessions []*node.Client, ok bool) {
	if len(c.Args) == 3 {
		c.syntaxError()
		return nil, false
	}
	f := clientFilter{anyID: true}
	if len(c.Args) > 3 && c.is(2, "id") {
		f.stray = "ERR Invalid client ID"
		if _, number := types.ParseInt(c.Args[3]); !number {
			c.Out.Error(f.stray)
			return nil, false
		}
	}
	if !parseClientFilter(c, &f) {
		return nil, false
	}
	if f.ids == nil {
		sessions = c.Node.Clients.Sorted()
	}
	for _, id := range f.ids {
		if s, found := c.Node.Clients.Get(id); found {
			sessions = append(sessions, s)
		}
	}
	return slices.DeleteFunc(sessions, func(s *node.Client) bool { return !f.matches(s) || f.skipMe && s == &c.Client }), true
}

func clientKill(c *Ctx) {
	old := len(c.Args) == 3
	f := clientFilter{skipMe: !old} // the old form may kill its own connection
	if old {
		addr := string(c.Args[2])
		f.conditions = append(f.conditions, func(s *node.Client) bool { return s.Addr == addr })
	} else if !parseClientFilter(c, &f) {
		return
	}
	killed := 0
	c.Node.Clients.Each(func(s *node.Client) bool {
		switch {
		case !f.matches(s) || s == &c.Client && f.skipMe:
			return true
		case s == &c.Client:
			c.close()
		case s.Kill != nil:
			s.Kill()
		}
		killed++
		return true
	})
	switch {
	case !old:
		c.Out.Int(int64(killed))
	case killed == 0:
		c.Out.Error("ERR No such client")
	default:
		c.Out.OK()
	}
}
