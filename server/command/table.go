package command

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/node"
)

// Table is the set of commands that one node serves. Once the node serves, the table is read-only
// and safe for concurrent use.
type Table struct {
	byName map[string]*Command // by the lower-case name that clients send
	// names holds the keys of byName, sorted by the commands' original names. COMMAND, COMMAND DOCS
	// and docs/reference/commands.md use this order.
	names       []string
	longestName int // an upper bound on the length of names

	// Rename does not change the remaining fields.

	byFullName map[string]*Command // all rows, by names such as "get" and "config|get"
	// unsupported is the set of Redis commands that have no row. A missing subcommand of a
	// supported container is stored as "container|name".
	unsupported map[string]bool
}

// NewTable returns a table of the given command families. It copies their rows, so a family can be
// part of any number of tables. It panics if a name is declared twice.
func NewTable(families ...[]*Command) *Table {
	t := &Table{byName: make(map[string]*Command), byFullName: make(map[string]*Command), longestName: maxName}
	for _, family := range families {
		for _, row := range family {
			t.byName[row.Name] = t.add(row)
			t.names = append(t.names, row.Name)
		}
	}
	slices.Sort(t.names)
	t.indexUnsupported()
	t.linkImpliedPermissions()
	return t
}

// add returns a complete copy of a row and of its subcommands.
func (t *Table) add(row *Command) *Command {
	if t.byFullName[row.Name] != nil {
		panic(fmt.Sprintf("command %s is declared twice", row.Name))
	}
	c := *row
	c.index = len(t.byFullName)
	t.byFullName[c.Name] = &c
	c.complete()
	if row.Sub == nil {
		return &c
	}
	c.Sub, c.subs = make([]*Command, len(row.Sub)), make(map[string]*Command, len(row.Sub))
	for i, sub := range row.Sub {
		_, name, _ := strings.Cut(sub.Name, "|")
		c.Sub[i] = t.add(sub)
		c.subs[name] = c.Sub[i]
	}
	return &c
}

// complete fills in the derived fields of a row: the ACL categories implied by its flags,
// MovableKeys, and the shortcuts for finding and checking its keys.
func (c *Command) complete() {
	c.Categories = sortCategories(slices.Concat(c.Categories, flagCategories(c)))
	for _, k := range c.Keys {
		if k.ByKeyNum || k.BeginKeyword != "" {
			c.Flags |= MovableKeys
		}
	}
	if len(c.Keys) == 1 && c.KeyFlags == nil && !slices.Contains(c.Keys[0].Flags, incompleteSpec) {
		use := keyUse(c.Keys[0].Flags)
		c.uniformAccess = &use
		if k := &c.Keys[0]; c.GetKeys == nil && !k.ByKeyNum && k.LastKey == 0 && c.Flags&Pubsub == 0 {
			c.soleKey = k.BeginIndex
		}
	}
	c.mayGrow = c.deriveMayGrow()
	c.aclTemplate = acl.Request{Command: c.index, First: 1, Unrestricted: c.Flags&(NoAuth|Unrestricted) != 0, Patterns: c.Channels.Patterns}
	if strings.Contains(c.Name, "|") {
		c.aclTemplate.First = 2
	}
	if c.Flags&RunsCommands != 0 {
		c.scripted = c.scriptRows()
	}
}

// Errors returned by Rename.
var (
	ErrNoSuchCommand = errors.New("no such command")
	ErrNameInUse     = errors.New("the new name is already a command")
)

// Rename changes the name by which clients and scripts call a command, or removes the command if
// to is empty. ACL rules, statistics and replies keep the original name, as in Redis, so they do
// not reveal the new one. It must be called before the node serves.
func (t *Table) Rename(from, to string) error {
	from, to = foldName(from), foldName(to)
	cmd := t.byName[from]
	switch {
	case cmd == nil:
		return ErrNoSuchCommand
	case to != from && t.byName[to] != nil:
		return ErrNameInUse
	}
	delete(t.byName, from)
	i := slices.Index(t.names, from)
	if to == "" {
		t.names = slices.Delete(t.names, i, i+1)
		return nil
	}
	t.byName[to], t.names[i] = cmd, to
	t.longestName = max(t.longestName, len(to))
	return nil
}

// originalName returns the name that a command had before any Rename, or "" if there is none.
func (t *Table) originalName(name []byte) string {
	if cmd := t.Find(name); cmd != nil {
		return cmd.Name
	}
	return ""
}

// Each calls fn for every command in alphabetical order; subcommands are reached through Sub.
func (t *Table) Each(fn func(*Command)) {
	for _, name := range t.names {
		fn(t.byName[name])
	}
}

// EachRow is like Each, but also calls fn for the subcommands, after their container.
func (t *Table) EachRow(fn func(*Command)) {
	t.Each(func(c *Command) {
		fn(c)
		for _, s := range c.Sub {
			fn(s)
		}
	})
}

// EachCalled calls fn with the counters of each row that node n has been asked to run since it
// started.
func (t *Table) EachCalled(n *node.Node, fn func(name string, calls *stats.Calls)) {
	t.EachRow(func(c *Command) {
		if s := c.Calls(n); s.Total.Load() != 0 || s.Rejected.Load() != 0 || s.Failed.Load() != 0 {
			fn(c.Name, s)
		}
	})
}

// Len returns the number of commands that Each visits.
func (t *Table) Len() int { return len(t.names) }

// Rows returns the number of rows, including subcommands and removed commands. A node keeps one set
// of counters per row.
func (t *Table) Rows() int { return len(t.byFullName) }
