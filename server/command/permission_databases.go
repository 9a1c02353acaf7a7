package command

import (
	"slices"

	"github.com/cairndb/cairn/server/acl"
)

// addACLDatabases adds the logical databases that a request accesses to q, which fillACLRequest has
// filled. current is the connection's database. A number that is not below count is left out,
// because the command fails with its own error.
func (c *Command) addACLDatabases(q *acl.Request, current, count int) {
	named := func(at int) {
		if db, ok := ParseDB(q.Args[at]); ok && db < count {
			q.Databases = append(q.Databases, acl.Database{ID: db, At: at})
		}
	}
	switch c.Name {
	case "flushall", "cluster|flushslot", "cluster|migrateslots", "cluster|cancelslotmigrations", "cluster|migration":
		q.AllDatabases = true
	case "select":
		named(1)
	case "swapdb":
		named(1)
		named(2)
	default:
		if c.usesCurrentDatabase() {
			q.Databases = append(q.Databases, acl.Database{ID: current})
		}
		if c.TargetDB == nil {
			return
		}
		if db, ok := c.TargetDB(q.Args); ok && db < count {
			at := len(q.Args) - 1
			for n, ok := ParseDB(q.Args[at]); !ok || n != db; n, ok = ParseDB(q.Args[at]) {
				at--
			}
			named(at)
		}
	}
}

// usesCurrentDatabase reports whether the command reads or writes keys, or lists their names.
func (c *Command) usesCurrentDatabase() bool {
	if c.Flags&Pubsub != 0 {
		return false
	}
	return len(c.Keys) > 0 || c.GetKeys != nil || c.Flags&(ReadOnly|Write) != 0 || slices.Contains(c.Categories, "keyspace") ||
		c.Name == "cluster|getkeysinslot" || c.Name == "cluster|countkeysinslot"
}
