package command

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/node"
)

// FarewellCode is the error code with which a node ends a proxied connection.
const FarewellCode = "CLOSING"

// Attach removes all state of the previous client, and marks the connection as proxied. origin is
// the new client's address if the proxy is trusted to report it, and otherwise "".
func (s *Session) Attach(n *node.Node, origin string) {
	s.Proxied.Store(true)
	s.origin, s.confined, s.protected = origin, false, nil
	s.ReplConf, s.Transfer = ReplConf{}, nil
	s.SetLibName("")
	s.SetLibVersion("")
	s.Reset(n)
}

// Confine records that the client sees only the keys with a prefix, until its user changes.
func (s *Session) Confine(prefix []byte) { s.confined, s.namespace = true, bytes.Clone(prefix) }

// Namespace returns the key prefix to which the client is confined, if it is.
func (s *Session) Namespace() (prefix []byte, confined bool) { return s.namespace, s.confined }

// Origin returns the client's address for login throttling and the audit log.
func (s *Session) Origin() string { return cmp.Or(s.origin, s.Addr) }

// scriptErrorCode marks an error that a script has produced. A proxy removes it.
const scriptErrorCode = "SCRIPTERROR"

// retriedCodes are the error codes after which clients send a request again, and reservedCodes all
// that a proxy acts on.
var (
	retriedCodes  = []string{"MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING"}
	reservedCodes = slices.Concat(retriedCodes, []string{"READONLY", FarewellCode, scriptErrorCode})
)

// escapeScriptError marks the result of a script, at Out.Buf[start], if it looks like a rejection.
func (c *Ctx) escapeScriptError(start int) {
	if c.Proxied.Load() {
		c.escapeError(start, scriptErrorCode, reservedCodes...)
	} else {
		c.escapeError(start, scriptErrorCode, retriedCodes...)
	}
}

// escapeError puts the code escape before the reply at Out.Buf[start] if that has one of codes. A
// client would otherwise repeat a request that has run, because of a text that a user has chosen.
func (c *Ctx) escapeError(start int, escape string, codes ...string) {
	text, isError := bytes.CutPrefix(c.Out.Buf[start:], []byte("-"))
	if !isError || c.nested {
		return
	}
	// A proxy removes the mark, so for it a prefix is enough.
	hasCode := func(code string) bool {
		rest, ok := bytes.CutPrefix(text, []byte(code))
		return ok && (c.Proxied.Load() || rest[0] == ' ' || rest[0] == '\r')
	}
	if slices.ContainsFunc(codes, hasCode) {
		c.Out.Buf = slices.Insert(c.Out.Buf, start+1, []byte(escape+" ")...)
	}
}

// SpansKeyspace reports whether a request reads or changes the keys of a node without naming them.
func (c *Command) SpansKeyspace(args [][]byte) bool {
	switch c.Name {
	case "keys", "scan", "clusterscan", "dbsize", "randomkey", "flushdb", "flushall", "swapdb", "memory|stats",
		"cluster|countkeysinslot", "cluster|getkeysinslot", "cluster|slot-stats", "cluster|flushslot",
		"pubsub|shardchannels", "pubsub|shardnumsub": // shard channels are distributed like keys
		return true
	case "info":
		return len(args) == 1 || slices.ContainsFunc(args[1:], func(section []byte) bool {
			return slices.Contains([]string{"keyspace", "default", "all", "everything"}, foldName(string(section)))
		})
	}
	return c.Flags&UsesIndexes != 0
}

// concernsOtherClients reports whether a command can show the keys and requests of other clients,
// as SLOWLOG GET does, or reconfigure their node.
func (c *Command) concernsOtherClients() bool {
	return c.Flags&Admin != 0 || c.Name == "memory|doctor" || c.Name == "memory|bigkeys"
}

// keyspaceError returns the error reply if a script's command would cover other keys than those
// that a proxy's client sees, or "".
func (c *Ctx) keyspaceError(cmd *Command, args [][]byte) string {
	if c.confined && cmd.concernsOtherClients() {
		return "NOPERM '" + cmd.Name + "' is not available in a namespace; connect to a node"
	}
	if !c.confined && !c.Proxied.Load() || !cmd.SpansKeyspace(args) {
		return ""
	}
	var cause string
	switch view := c.Node.View(); {
	case c.confined:
		cause = "keys outside the user's namespace"
	case !view.Enabled() || view.OwnsAllSlots():
		return ""
	case cmd.Flags&UsesIndexes != 0: // search itself fails unless this node has the entire index
		return ""
	default:
		cause = "only one of several shards"
	}
	return "ERR Through the proxy, '" + cmd.Name + "' in a script would cover " + cause + "; send it outside the script"
}

// MayReadPattern reports whether SORT may read the keys that a BY or GET pattern names. Redis
// requires access to all keys, which a confined user never has. For that user it suffices to be
// able to read the same values directly.
func (c *Ctx) MayReadPattern(pattern []byte) bool {
	if all := c.MayUseAllKeys(); all || !c.confined {
		return all
	}
	prefix, _, namesKeys := bytes.Cut(pattern, []byte("*"))
	denied := func(name string) bool {
		var q acl.Request
		cmd := c.table.byFullName[name]
		cmd.fillACLRequest(&q, [][]byte{[]byte(name), prefix})
		cmd.addACLDatabases(&q, c.DB, c.Node.Store.Databases())
		return !c.user.Permissions().AllowsPrefixes(&q, []string{string(prefix)}, false)
	}
	return !namesKeys || !denied("get") && !denied("hget")
}
