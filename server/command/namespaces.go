package command

import (
	"bytes"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/audit"
)

// A proxy's client that has no namespace shares its databases with those that have one. The node
// rejects its flushes while they have keys there. It checks that under the flush's lock, so that no
// key is added in between, and in scripts and transactions too.

// Protect sets the key prefixes that the connection must not flush, until the next Attach. Each
// prefix is a hash tag.
func (s *Session) Protect(prefixes [][]byte) { s.protected = CopyArgs(prefixes) }

// AllDatabases stands for every database in MayFlush.
const AllDatabases = -1

// MayFlush reports whether a logical database has no protected keys. Otherwise it has replied.
func (c *Ctx) MayFlush(db int) bool { return c.MayFlushWith(c.Cmd, c.Args, db) }

// MayFlushWith is like MayFlush, for a request that a proxy is about to send.
func (c *Ctx) MayFlushWith(cmd *Command, args [][]byte, db int) bool {
	first, last := db, db
	if db == AllDatabases {
		first, last = 0, c.Node.Store.Databases()-1
	}
	for _, prefix := range c.protected {
		for db := first; db <= last; db++ {
			found, err := c.hasKeyWithTag(db, prefix)
			if !c.Succeeded(err) {
				return false
			}
			if found {
				c.auditProtection(cmd, args, prefix)
				c.Out.Error("NOPERM This command would remove the keys of the namespace " + Excerpt(prefix) +
					" of cairn proxy; use a database without namespaces, or connect to the nodes")
				return false
			}
		}
	}
	return true
}

// auditProtection records a request that was denied to protect the namespace with a prefix.
func (c *Ctx) auditProtection(cmd *Command, args [][]byte, prefix []byte) {
	if c.Node.Audit.Enabled(audit.Denied) {
		c.trail.denials++
		e := c.denialEvent(cmd, args, "namespace")
		e.Object = audit.Text(prefix)
		c.Node.Audit.Record(e)
	}
}

func (c *Ctx) hasKeyWithTag(db int, prefix []byte) (found bool, err error) {
	const page = 256
	s, slot := c.Node.Store, int(keys.Slot(prefix))
	filter := engine.ScanFilter{NamesOnly: true, Match: func(name []byte) bool { return bytes.HasPrefix(name, prefix) }}
	for cursor := uint64(0); ; {
		cursor, err = s.ScanFiltered(c.Txn, s.DB(db), cursor, page, slot, filter, func([]byte, engine.Record) { found = true })
		if found || cursor == 0 || err != nil {
			return found, err
		}
	}
}
