package command

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/acl"
)

// ACL returns the view of the table that ACL rules use. The view contains the original names of all
// commands, including those that Rename has removed.
func (t *Table) ACL() acl.Table { return aclTable{t} }

type aclTable struct{ t *Table }

// Count implements acl.Table.
func (a aclTable) Count() int { return a.t.Rows() }

// Find implements acl.Table.
func (a aclTable) Find(name string) (acl.Command, bool) {
	c, isSub := a.t.byFullName[name], strings.Contains(name, "|")
	if c == nil {
		return acl.Command{Number: -1, IsSub: isSub}, a.t.isUnsupported(name)
	}
	return acl.Command{Number: c.index, Subcommands: c.subIndexes(), Container: c.subs != nil, IsSub: isSub}, true
}

// Category implements acl.Table. A container command includes its subcommands.
func (a aclTable) Category(name string) (numbers []int, ok bool) {
	for _, c := range a.t.byFullName {
		if slices.Contains(c.Categories, name) {
			numbers = append(append(numbers, c.index), c.subIndexes()...)
		}
	}
	return numbers, len(numbers) > 0 || slices.Contains(categories, name) || slices.Contains(emptyCategories, name)
}

// impliedBy lists internal commands that loads and MIGRATE send along with, or instead of, ordinary
// ones. A user who may run one set of the ordinary commands needs no further rule. CAIRN.REPLACE
// also checks each of its writes.
var impliedBy = map[string][][]string{
	"cairn.replace":   replacingCommands,
	"cairn.unstage":   replacingCommands,
	"cairn.changed":   replacingCommands,
	"cairn.waitsync":  {{"set"}, {"hset"}, {"json.set"}, {"del"}, {"unlink"}, {"restore"}, {"cairn.load"}},
	"cairn.loadchunk": {{"restore"}, {"cairn.load"}},
	"cairn.replay":    {{"json.del"}, {"json.forget"}, {"json.mset"}, {"sort"}},
	"cairn.transfer":  {{"restore"}, {"restore-asking"}},
}

var replacingCommands = [][]string{{"del"}, {"unlink"}, {"restore"}, {"cairn.load"}, {"set", "append"}}

// linkImpliedPermissions applies impliedBy to the rows that the table has.
func (t *Table) linkImpliedPermissions() {
	for name, sets := range impliedBy {
		implied := &acl.Implication{Name: name}
		for _, set := range sets {
			var numbers []int
			for _, other := range set {
				if c := t.byFullName[other]; c != nil {
					numbers = append(numbers, c.index)
				}
			}
			if len(numbers) == len(set) {
				implied.By = append(implied.By, numbers)
			}
		}
		if c := t.byFullName[name]; c != nil {
			c.aclTemplate.Implied = implied
		}
	}
}

// isUnsupported reports whether name is a Redis or Valkey command that Cairn does not support.
func (t *Table) isUnsupported(name string) bool {
	container, _, _ := strings.Cut(name, "|")
	return t.unsupported[name] || t.unsupported[container]
}

// Categories returns Redis's core ACL categories, and any others that a row has, in the order in
// which Redis prints them.
func (t *Table) Categories() []string {
	all := slices.Clone(categories)
	for _, c := range t.byFullName {
		all = append(all, c.Categories...)
	}
	return sortCategories(all)
}

// The ACL files of Redis 8 and Valkey may name commands and categories that Cairn lacks. Such rules
// are kept and have no effect.
var emptyCategories = strings.Fields("array bloom cms cuckoo json search tdigest timeseries topk")

func (c *Command) subIndexes() (numbers []int) {
	for _, s := range c.Sub {
		numbers = append(numbers, s.index)
	}
	return numbers
}

// categories lists the core ACL categories in the order in which Redis prints them. A family adds
// its own by naming it in a row.
var categories = []string{"keyspace", "read", "write", "set", "sortedset", "list", "hash", "string",
	"bitmap", "hyperloglog", "geo", "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous",
	"connection", "transaction", "scripting"}

// flagCategories returns the categories that Redis derives from flags (setImplicitACLCategories).
func flagCategories(c *Command) (cats []string) {
	add := func(on bool, names ...string) {
		if on {
			cats = append(cats, names...)
		}
	}
	add(c.Flags&Write != 0, "write")
	add(c.Flags&ReadOnly != 0 && !slices.Contains(c.Categories, "scripting"), "read")
	add(c.Flags&Admin != 0, "admin", "dangerous")
	add(c.Flags&Pubsub != 0, "pubsub")
	add(c.Flags&Fast != 0, "fast")
	add(c.Flags&Fast == 0, "slow")
	add(c.Flags&Blocking != 0, "blocking")
	return cats
}

// sortCategories sorts the core categories first, and the others by name. It removes duplicates.
func sortCategories(cats []string) []string {
	position := func(name string) int {
		if i := slices.Index(categories, name); i >= 0 {
			return i
		}
		return len(categories)
	}
	slices.SortFunc(cats, func(a, b string) int {
		return cmp.Or(position(a)-position(b), strings.Compare(a, b))
	})
	return slices.Compact(cats)
}
