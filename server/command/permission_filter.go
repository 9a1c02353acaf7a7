package command

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/glob"
)

// KeyFilter is for commands that find their keys in the data. It returns a function that reports
// whether the session's user may read or write a key with the named command. If the user may not run
// that command at all, it returns the error reply instead.
func (c *Ctx) KeyFilter(name string, write bool) (allowed func(key []byte) bool, refusal string) {
	return c.KeyFilterIn(c.DB, name, write)
}

// KeyFilterIn is like KeyFilter for any database, which the user must also be able to select. The
// function remains valid after the handler has returned.
func (c *Ctx) KeyFilterIn(db int, name string, write bool) (allowed func(key []byte) bool, refusal string) {
	perms := c.user.Permissions()
	if perms.All() {
		return func([]byte) bool { return true }, ""
	}
	if db != c.DB {
		cmd := c.table.byFullName["select"]
		q := cmd.aclTemplate
		q.Args, q.Databases = [][]byte{[]byte("select"), []byte(strconv.Itoa(db))}, []acl.Database{{ID: db, At: 1}}
		if reason, _ := perms.Check(&q); reason != acl.Allowed {
			return nil, "NOPERM " + DenialText(reason, c.user, cmd)
		}
	}
	cmd := c.table.byFullName[name]
	q := cmd.aclTemplate
	q.Args = [][]byte{[]byte(name), nil}
	q.Databases = []acl.Database{{ID: db}}
	if reason, _ := perms.Check(&q); reason != acl.Allowed {
		return nil, "NOPERM " + DenialText(reason, c.user, cmd)
	}
	q.Keys = []acl.Key{{At: 1, Read: !write, Write: write}}
	return func(key []byte) bool {
		q.Args[1] = key
		reason, _ := perms.Check(&q)
		return reason == acl.Allowed
	}, ""
}

// CheckPatterns returns the error reply unless the session's user may select a database, and read
// every key that can match the glob patterns with the named command.
func (c *Ctx) CheckPatterns(db int, name string, patterns []string) (refusal string) {
	perms := c.user.Permissions()
	if perms.All() {
		return ""
	}
	allowed, refusal := c.KeyFilterIn(db, name, false)
	if refusal != "" {
		return refusal
	}
	q := c.table.byFullName[name].aclTemplate
	q.Args, q.Databases = [][]byte{[]byte(name), nil}, []acl.Database{{ID: db}}
	for _, pattern := range patterns {
		switch prefix := glob.LiteralPrefix(pattern); {
		case glob.IsLiteral(pattern) && allowed([]byte(prefix)):
		case perms.AllowsPrefixes(&q, []string{prefix}, false), slices.Contains(perms.ReadablePatterns(&q), pattern):
		default:
			return fmt.Sprintf("NOPERM No permissions to read every key that matches %.100q", pattern)
		}
	}
	return ""
}

// PrefixFilter is for commands that access keys by prefix. It returns a function that reports
// whether the session's user may run the current command on all keys with the prefixes. The
// function remains valid after the handler has returned, on any goroutine.
func (c *Ctx) PrefixFilter() func(prefixes []string, write bool) bool {
	perms := c.user.Permissions()
	if perms.All() {
		return func([]string, bool) bool { return true }
	}
	q := c.Cmd.aclTemplate
	q.Args = CopyArgs(c.Args[:min(len(c.Args), q.First+1)])
	q.Databases = []acl.Database{{ID: c.DB}}
	return func(prefixes []string, write bool) bool { return perms.AllowsPrefixes(&q, prefixes, write) }
}

// ReadablePatterns is for commands that find their keys on other nodes. It returns the glob patterns
// of the keys that the session's user may read with the current command.
func (c *Ctx) ReadablePatterns() []string {
	q := c.Cmd.aclTemplate
	q.Args, q.Databases = c.Args, []acl.Database{{ID: c.DB}}
	return c.user.Permissions().ReadablePatterns(&q)
}
