package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
)

// replaceCheck reads a whole source without writing, to find what its copy would fail on.
type replaceCheck struct {
	dryApplier
	allowed map[string]bool // the commands that the target does not deny
}

// checkReplace is called before Replace deletes the keys of a scope. A scope cannot hold
// everything that a server can, and the copy would detect that only after the deletion.
func (m *Migration) checkReplace(ctx context.Context, p plan) error {
	if !m.Replace || m.Scope.IsZero() || !slices.ContainsFunc(p.targets, func(addr string) bool { return m.mayUseScope(ctx, addr) }) {
		return nil
	}
	l, err := New(ctx, m.Target)
	if err != nil {
		return err
	}
	m.Log("checking the source before the keys of the scope are deleted")
	l.Scope = m.Scope
	c := &replaceCheck{l: l, allowed: map[string]bool{}}
	s := &scanner{Migration: m, plan: &p, l: l, started: true, yield: c.record}
	if p.method == byReplication { // a user for replication may lack SCAN and DUMP
		for i := 0; i < len(p.source.Shards) && err == nil; i++ {
			err = withConn(ctx, m.Source, p.source.Shards[i].Primary, c.readSnapshot)
		}
	} else if err = s.read(ctx); len(s.indexes) > 0 {
		err = fmt.Errorf("%w, but the source has %s", errScopeSearch, indexdef.Names(s.indexes))
	}
	if err = l.Close(err); err != nil {
		return fmt.Errorf("%w; nothing was deleted (to copy the rest, delete the keys of the scope first)", err)
	}
	return nil
}

// readSnapshot requests a full sync, and checks its RDB file.
func (c *replaceCheck) readSnapshot(conn *wire.Conn) error {
	if err := sendHandshake(conn); err != nil {
		return err
	}
	reply, err := psync(conn, position{"?", -1})
	if err == nil {
		_, err = parseFullResync(reply)
	}
	if err == nil {
		err = readFileHeader(conn, new(sourceCopy))
	}
	if err != nil {
		return err
	}
	file, err := rdb.OpenFile(linkReader{conn}, MaxArgument)
	if err != nil {
		return err
	}
	c.applier = applier{l: c.l, live: true}
	return cmp.Or(liveSnapshot(c.l, file).Keys(c.record), c.failure())
}

// linkReader reads from a source that may be silent for up to linkTimeout.
type linkReader struct{ conn *wire.Conn }

func (r linkReader) Read(p []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(linkTimeout)) // Read reports a closed connection
	return r.conn.Reader().Read(p)
}

func (m *Migration) mayUseScope(ctx context.Context, addr string) bool {
	return withConn(ctx, m.Target, addr, func(conn *wire.Conn) error {
		dbs, err := conn.Databases()
		return cmp.Or(err, m.checkScopeEmpty(conn, dbs))
	}) != nil
}

// failure returns an error if anything has been left out so far.
func (c *replaceCheck) failure() error {
	if c.l.failed.Load() == 0 {
		return nil
	}
	return errors.New(strings.Join(c.l.Samples(), "; "))
}

func (c *replaceCheck) record(args []string) error {
	if args[0] == refetchRecord {
		args = []string{"JSON.SET", args[1], "$", "null"}
	}
	switch err := cmp.Or(ignoreErr(c.check(args), errValueSkipped), c.failure()); {
	case err != nil:
		return err
	case c.l.Scope.IsPartial() && (args[0] == "FUNCTION" || firstKeyOnly(args[0]) && !c.l.Scope.Selects(args[1])):
		return nil
	case args[0] == "FUNCTION":
		return c.library(args[len(args)-1])
	case args[0] == "RESTORE" && c.l.rdbVersion == 0:
		if module, _ := rdb.ModuleOf(args[3]); module != "" && !isKnownModule(module) {
			return fmt.Errorf("the key %s has the module type %s, which is not supported", quoted(args[1]), module)
		}
	}
	return c.permission(args)
}

func isKnownModule(name string) bool {
	for d := range types.All() {
		if d.RDB.Module == name {
			return true
		}
	}
	return false
}

// permission queues the first write of each kind in a transaction that is never executed.
func (c *replaceCheck) permission(original []string) error {
	if c.allowed[original[0]] || !firstKeyOnly(original[0]) {
		return nil
	}
	c.allowed[original[0]] = true
	args := slices.Clone(original)
	args[1] = c.l.Scope.Key(args[1])
	return withConn(c.l.ctx, c.l.endpoint, c.l.primary(slotOf(args[1])), func(conn *wire.Conn) error {
		if v, err := conn.Do("MULTI"); err != nil || v.IsError() {
			return err
		}
		v, err := conn.Do(args...)
		if wire.IsReply(v.Err(), "NOPERM") {
			return errors.New(DescribeFailure(args, v.Text))
		}
		return err
	})
}

// library fails if the target has other code under the name in a library's first line.
func (c *replaceCheck) library(code string) error {
	shebang, _, _ := strings.Cut(code, "\n")
	words := strings.Fields(strings.NewReplacer(`"`, "", "'", "").Replace(shebang))
	list, err := c.l.callFirst("FUNCTION", "LIST", "WITHCODE")
	for _, e := range list.Elems {
		if name := e.Field("library_name").Text; slices.Contains(words, "name="+name) && e.Field("library_code").Text != code {
			return fmt.Errorf("the function library %s already exists with other code, which a load of some of the target's keys does not replace", quoted(name))
		}
	}
	return err
}
