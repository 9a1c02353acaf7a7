package compare

import (
	"context"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// probeKey is a name that neither side is expected to have.
const probeKey = "cairn-compare:probe"

// coreReads are the commands that compare the built-in types. "@" stands for the key. Each has a
// valid number of arguments, because servers check that before the permissions.
var coreReads = []string{
	"TYPE @", "EXISTS @", "PTTL @", "STRLEN @", "GETRANGE @ 0 0", "LLEN @", "LRANGE @ 0 0", "ZCARD @", "ZRANGE @ 0 0",
	"HLEN @", "HSCAN @ 0", "SCARD @", "SSCAN @ 0", "XLEN @", "XRANGE @ - +", "XINFO STREAM @", "XPENDING @ g",
}

// CheckAccess returns an error that wraps ErrDenied if a side denies a command or a key that Run
// needs for the built-in types, or if the source denies one of sourceReads, which take only a key.
// It reads at most a byte of any value.
func CheckAccess(ctx context.Context, source, target Server, opts Options, sourceReads ...string) error {
	w := newComparison(source, target, opts).newWorker(ctx)
	defer w.close()
	if err := w.connect(); err != nil {
		return err
	}
	for side, c := range w.clients {
		reads := slices.Clone(coreReads)
		for _, name := range sourceReads {
			if side == src {
				reads = append(reads, name+" @")
			}
		}
		if !opts.Scope.IsPartial() {
			if _, err := c.libraries(); err != nil {
				return err
			}
		}
		if err := c.checkAccess(reads); err != nil {
			return err
		}
	}
	return nil
}

func (c *client) checkAccess(reads []string) error {
	l := c.layout.Load()
	if l.cluster {
		if _, err := c.importers(l); err != nil {
			return err
		}
	}
	for _, addr := range l.nodes {
		someKeys, err := c.probeReads(addr, reads)
		if err != nil {
			return err
		}
		counts, err := c.keyCounts(addr)
		if err != nil {
			return err
		}
		counts[0]++ // an empty side must allow SCAN too
		for db := range counts {
			if err := c.probeKeys(addr, db, someKeys); err != nil {
				return err
			}
		}
	}
	return nil
}

// probeReads checks that a node allows commands, and reports whether it restricts their keys.
func (c *client) probeReads(addr string, reads []string) (someKeys bool, err error) {
	for _, read := range reads {
		args := strings.Fields(read)
		args[slices.Index(args, "@")] = c.keys.Prefixes()[0] + probeKey
		v, err := c.call(addr, 0, args...)
		switch denied := wire.IsReply(v.Err(), "NOPERM"); {
		case err != nil:
			return false, err
		case denied && strings.Contains(v.Text, "permissions to access"):
			someKeys = true
		case denied, isUnknownCommand(v) && !optional(args[0], v):
			return false, c.failure(addr, replyError(args[0], v))
		}
	}
	return someKeys, nil
}

// probeKeys checks that a database can be scanned, and if each is set, that each key can be read.
func (c *client) probeKeys(addr string, db int, each bool) error {
	for cursor := "0"; ; {
		v, err := c.must(addr, db, "SCAN", cursor, "COUNT", itoa(batchKeys))
		if err != nil || !each || len(v.Elems) != 2 {
			return err
		}
		var requests []*request
		for _, name := range c.keys.Names(v.Elems[1].Strings()) {
			key := c.keys.Key(name)
			requests = append(requests, &request{key: key, args: []string{"GETRANGE", key, "0", "0"}})
		}
		if cursor = v.Elems[0].Text; len(requests) > 0 {
			err = c.do(db, requests)
		}
		if err != nil || cursor == "0" {
			return err
		}
	}
}
