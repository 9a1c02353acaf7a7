package conncmd

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/resp"
)

// clientFilter selects the connections for CLIENT LIST and CLIENT KILL: those that meet every
// condition.
type clientFilter struct {
	ids, notIDs idSet
	// conditions are keyed by the filter's name, so the last of a repeated filter applies.
	conditions       map[string]clientPredicate
	skipMe           bool
	anyID            bool   // ID also accepts numbers below 1
	unknownFilterErr string // the error for an unknown filter, if it is not a syntax error
}

type clientPredicate func(*clients.Client) bool

// idSet is a set of client IDs in the order of their first occurrence.
type idSet struct {
	order []uint64
	has   map[uint64]bool
}

func (s *idSet) add(id uint64) {
	if s.has == nil {
		s.has = make(map[uint64]bool)
	}
	if !s.has[id] {
		s.has[id] = true
		s.order = append(s.order, id)
	}
}

// clients returns the selected connections: in the order of the ID filter, which is resolved
// without iterating over all connections, or else by ascending ID.
func (f *clientFilter) clients(c *command.Ctx) (selected []*clients.Client) {
	if f.ids.order == nil {
		selected = c.Node.Clients.Sorted()
	}
	for _, id := range f.ids.order {
		if s, found := c.Node.Clients.Get(id); found {
			selected = append(selected, s)
		}
	}
	conditions := slices.Collect(maps.Values(f.conditions))
	return slices.DeleteFunc(selected, func(s *clients.Client) bool {
		return f.notIDs.has[s.ID] || f.skipMe && s == &c.Client ||
			slices.ContainsFunc(conditions, func(meets clientPredicate) bool { return !meets(s) })
	})
}

// parseClientFilter parses pairs of a filter and its value from args[2] on. ID and NOT-ID take
// several values.
func parseClientFilter(c *command.Ctx, f *clientFilter) bool {
	f.conditions = make(map[string]clientPredicate)
	for i := 2; i < len(c.Args); {
		name, ok := strings.ToLower(string(c.Args[i])), true
		switch {
		case i+1 == len(c.Args):
			c.Out.Error(cmp.Or(f.unknownFilterErr, resp.ErrSyntax))
			return false
		case name == "id":
			i, ok = parseClientIDs(c, i+1, &f.ids, f.anyID)
		case name == "not-id":
			i, ok = parseClientIDs(c, i+1, &f.notIDs, false)
		case name == "skipme" && (c.ArgIs(i+1, "yes") || c.ArgIs(i+1, "no")):
			f.skipMe = c.ArgIs(i+1, "yes")
			i += 2
		default:
			ok = f.addCondition(c, name, c.Args[i+1])
			i += 2
		}
		if !ok {
			return false
		}
	}
	return true
}

// parseClientIDs parses the ID at args[i] and all numbers that follow it.
func parseClientIDs(c *command.Ctx, i int, into *idSet, anyID bool) (next int, ok bool) {
	for first := i; i < len(c.Args); i++ {
		id, number := types.ParseInt(c.Args[i])
		if !number && i > first {
			break
		}
		if !number || id < 1 && !anyID {
			c.Out.Error("ERR client-id should be greater than 0")
			return 0, false
		}
		into.add(uint64(id))
	}
	return i, true
}

// addCondition adds the filter with the given lower-case name, or replies with an error.
func (f *clientFilter) addCondition(c *command.Ctx, name string, value []byte) bool {
	meets, problem := clientCondition(c, name, value)
	switch {
	case problem != "":
		c.Out.Error("ERR " + problem)
		return false
	case meets == nil:
		c.Out.Error(cmp.Or(f.unknownFilterErr, resp.ErrSyntax))
		return false
	case strings.HasPrefix(name, "not-"):
		f.conditions[name] = func(s *clients.Client) bool { return !meets(s) }
	default:
		f.conditions[name] = meets
	}
	return true
}

// clientCondition returns the predicate of a filter, or an error text if the filter's value is
// invalid. It does not negate the predicate for a NOT- prefix. For an unknown filter it returns
// neither.
func clientCondition(c *command.Ctx, name string, arg []byte) (meets clientPredicate, problem string) {
	value, now := string(arg), time.Now()
	switch name {
	case "type", "not-type":
		class := clientType(arg)
		if class == "" {
			return nil, "Unknown client type '" + string(resp.CString(arg)) + "'"
		}
		return func(s *clients.Client) bool { return classOf(s) == class }, ""
	case "user", "not-user":
		if c.Node.Users.Get(value) == nil {
			return nil, "No such user '" + string(resp.CString(arg)) + "'"
		}
		return func(s *clients.Client) bool { return s.State().User == value }, ""
	case "maxage":
		age, problem := filterSeconds(value, name)
		return func(s *clients.Client) bool { return now.Sub(s.Created) >= age }, problem
	case "idle":
		idle, problem := filterSeconds(value, name)
		return func(s *clients.Client) bool { return now.Sub(time.UnixMilli(s.LastActive.Load())) >= idle }, problem
	case "db", "not-db":
		db, problem := filterDB(arg, name, c.Node.Store.Databases())
		return func(s *clients.Client) bool { return s.State().DB == db }, problem
	case "flags", "not-flags":
		return func(s *clients.Client) bool { return hasLetters(s, value) }, unknownLetters(name, arg, clientFlagLetters)
	case "capa", "not-capa":
		return func(s *clients.Client) bool { return value == "" || s.State().Redirects }, unknownLetters(name, arg, "r")
	}
	text := clientText(strings.TrimPrefix(name, "not-"))
	if text == nil {
		return nil, ""
	}
	return func(s *clients.Client) bool { return text(s) == value }, ""
}

// clientText returns the attribute that a filter compares as text, or nil for an unknown filter.
func clientText(name string) func(*clients.Client) string {
	switch name {
	case "addr":
		return func(s *clients.Client) string { return s.Addr }
	case "laddr":
		return func(s *clients.Client) string { return s.LAddr }
	case "ip":
		return func(s *clients.Client) string {
			host, _, _ := net.SplitHostPort(s.Addr)
			return host
		}
	case "name":
		return (*clients.Client).Name
	case "lib-name":
		return func(s *clients.Client) string {
			name, _ := s.Library()
			return name
		}
	case "lib-ver":
		return func(s *clients.Client) string {
			_, version := s.Library()
			return version
		}
	}
	return nil
}

// filterDB parses a database number. NOT-DB rejects one that does not exist, because it would
// select every connection.
func filterDB(arg []byte, name string, databases int) (db int, problem string) {
	n, ok := types.ParseInt(arg)
	switch {
	case !ok || n != int64(int32(n)):
		return 0, strings.ToUpper(name) + " is not an integer or out of range"
	case n < 0 || n >= int64(databases) && name == "not-db":
		return 0, fmt.Sprintf("%s number should be between 0 and %d", strings.ToUpper(name), databases-1)
	}
	return int(n), ""
}

// unknownLetters returns an error text if a filter's value has letters that are not in known.
func unknownLetters(name string, arg []byte, known string) (problem string) {
	if len(bytes.Trim(arg, known)) == 0 {
		return ""
	}
	kind, negated := strings.CutPrefix(name, "not-")
	filter := "provided"
	if negated {
		filter = strings.ToUpper(name)
	}
	return fmt.Sprintf("Unknown %s found in the %s filter: %s", kind, filter, resp.CString(arg))
}

func filterSeconds(value, name string) (time.Duration, string) {
	n, err := strconv.ParseInt(value, 10, 64)
	switch {
	case err != nil:
		return 0, name + " is not an integer or out of range"
	case n <= 0:
		return 0, name + " should be greater than 0"
	}
	return command.Milliseconds(min(n, 1<<40) * 1000), ""
}

// clientFlagLetters are the flags that the FLAGS filter accepts. See ClientFlags.
const clientFlagLetters = "AbBcdeEiIMNOPrRStTuUx"

func hasLetters(s *clients.Client, wanted string) bool {
	state := s.State()
	has := command.ClientFlags(s, &state)
	return !strings.ContainsFunc(wanted, func(letter rune) bool { return !strings.ContainsRune(has, letter) })
}

// listedClients returns the connections that the arguments of CLIENT LIST select, in the order of
// the given IDs or else by ascending ID.
func listedClients(c *command.Ctx) (sessions []*clients.Client, ok bool) {
	if len(c.Args) == 3 {
		c.SyntaxError()
		return nil, false
	}
	f := clientFilter{anyID: true}
	if len(c.Args) > 3 && c.ArgIs(2, "id") {
		f.unknownFilterErr = "ERR Invalid client ID"
		if _, number := types.ParseInt(c.Args[3]); !number {
			c.Out.Error(f.unknownFilterErr)
			return nil, false
		}
	}
	if !parseClientFilter(c, &f) {
		return nil, false
	}
	return f.clients(c), true
}

func clientKill(c *command.Ctx) {
	old := len(c.Args) == 3
	f := clientFilter{skipMe: !old} // the old form may kill its own connection
	if old {
		addr := string(c.Args[2])
		f.conditions = map[string]clientPredicate{"addr": func(s *clients.Client) bool { return s.Addr == addr }}
	} else if !parseClientFilter(c, &f) {
		return
	}
	selected := f.clients(c)
	for _, s := range selected {
		switch {
		case s == &c.Client:
			c.RequestClose()
		case s.Kill != nil:
			s.Kill()
		}
	}
	switch {
	case !old:
		c.Out.Int(int64(len(selected)))
	case len(selected) == 0:
		c.Out.Error("ERR No such client")
	default:
		c.Out.OK()
	}
}
