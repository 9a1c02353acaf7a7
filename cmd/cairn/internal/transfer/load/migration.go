package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// Migration copies a running server or cluster, with Follow or Scan.
type Migration struct {
	Source, Target wire.Endpoint
	Replace        bool // delete the target's keys and functions first
	// Loss has the losses that the user accepts. loss.NoVerify turns off the comparison.
	Loss *loss.Policy
	// Scope confines the copy and Replace.
	Scope remote.Scope
	// CursorFile, if set, is where a live copy from Cairn saves its progress, and resumes from.
	// ReverseCursorFile, if set, receives such a file for the opposite direction at the cutover.
	CursorFile, ReverseCursorFile string
	// Log reports events and failed commands as they occur. It is called from several goroutines.
	Log func(format string, args ...any)

	peers []compare.Server // the other sources of a Live
}

func (m *Migration) newLoader(ctx context.Context, target wire.Endpoint) (*Loader, error) {
	l, err := New(ctx, target)
	if err == nil {
		m.configure(l)
	}
	return l, err
}

func (m *Migration) configure(l *Loader) {
	l.Scope, l.peers, l.OnProblem = m.Scope, m.peers, func(text string) { m.Log("%s", text) }
}

// method is how a migration reads its source.
type method int

const (
	byScan method = iota
	byReplication
	byFeed
)

// plan is the result of the checks before a migration.
type plan struct {
	source wire.Topology
	// libraries has the names of the target's own function libraries.
	libraries []string
	// indexes has the names of the target's own search indexes.
	indexes []indexdef.Definition
	method  method
	// resumed is the content of Migration.CursorFile, if the copy continues from there.
	resumed cursorFile
	// relativeExpiry is set if the source reports TTLs instead of expiry times, as Redis does
	// before 7.0. A key then expires later on the target, by the time that its command was in
	// transit.
	relativeExpiry bool
	// unsynced is the address of a source that is a replica without its primary's data, if any.
	unsynced string
	// detached is the address of a source that is a replica and has lost its primary, if any.
	detached string

	targets   []string // the target's primaries
	evictions string   // see targetEvictions
}

// prepare checks everything that can be checked before the target is changed or the source forks.
func (m *Migration) prepare(ctx context.Context, t *target, how method) (plan, error) {
	m.Log("migrating from %s to %s", m.Source, m.Target)
	source, err := sourceTopology(ctx, m.Source, m.Source.Addr)
	if err == nil {
		err = source.Covered()
	}
	if err == nil && how != byFeed {
		err = m.checkCluster(ctx, &source)
	}
	if err != nil {
		return plan{}, fmt.Errorf("the source: %w", err)
	}
	if err := t.checkUp(ctx); err != nil {
		return plan{}, err
	}
	if err := t.topology.Covered(); err != nil {
		return plan{}, fmt.Errorf("%s: %w", m.Target, err)
	}
	p := plan{source: source, method: how, targets: t.Primaries()}
	if p.resumed, err = m.readCursorFile(ctx, t); err != nil {
		return plan{}, err
	}
	p.evictions = m.targetEvictions(ctx, p.targets)
	identities, dbs, err := m.inspectSource(ctx, &p)
	if err != nil {
		return plan{}, fmt.Errorf("the source: %w", err)
	}
	for _, addr := range t.Primaries() {
		err := withConn(ctx, m.Target, addr, func(conn *wire.Conn) error {
			libraries, err := conn.Do("FUNCTION", "LIST")
			if err != nil {
				return err
			}
			if !m.Replace {
				p.libraries = append(p.libraries, libraryNames(libraries)...)
				indexes, _ := indexdef.List(conn) // it may be denied
				p.indexes = append(p.indexes, indexes...)
			}
			return m.checkTargetNode(conn, addr, identities, m.Replace || p.resumed.State != "")
		})
		if err != nil {
			return plan{}, err
		}
	}
	if p.resumed.State != "" && !p.resumed.CutOver {
		p.libraries, p.indexes = p.resumed.ownDefinitions()
	}
	if m.Scope.IsPartial() { // the copy fails at a selected key in a database that the target lacks
		dbs = nil
	}
	for _, db := range dbs {
		if err := t.checkDatabase(ctx, db); err != nil {
			return plan{}, fmt.Errorf("the source has keys in database %d: %w", db, err)
		}
	}
	if err = m.checkAccess(ctx, &p); p.unsynced != "" && !errors.As(err, new(*loss.Error)) {
		return p, nil // the replica answers LOADING: Follow waits for it, and Scan rejects it
	}
	return p, err
}

// inspectSource returns values that identify the source's nodes, and the databases that have keys,
// to the extent that the user's permissions allow.
func (m *Migration) inspectSource(ctx context.Context, p *plan) (identities []string, dbs []int, err error) {
	for _, addr := range primaries(&p.source) {
		err := withConn(ctx, m.Source, addr, func(conn *wire.Conn) error {
			identities = append(identities, conn.RemoteAddr().String())
			if hello, _ := conn.Do("HELLO", "2"); rdb.ServerVersion(hello.Field("server").Text, hello.Field("version").Text) < rdb.Version {
				p.relativeExpiry = true
			}
			info, err := conn.Info("default")
			if wire.IsReply(err, "") {
				return nil
			} else if err != nil {
				return err
			}
			identities = append(identities, info["run_id"], info["master_replid"])
			used, err := conn.Databases()
			switch {
			case info["master_link_status"] != "down":
			case info["master_link_down_since_seconds"] == "-1" || info["master_sync_in_progress"] == "1" || len(used) == 0:
				p.unsynced = addr
			default:
				p.detached = addr
			}
			dbs = append(dbs, used...)
			return err
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return identities, dbs, nil
}

// checkTargetNode verifies that a primary of the target is not part of the source, and that it has
// no keys unless mayHaveKeys is set: keys that the source lacks would remain.
func (m *Migration) checkTargetNode(conn *wire.Conn, addr string, source []string, mayHaveKeys bool) error {
	info, err := conn.Info("default")
	if err != nil {
		return fmt.Errorf("cannot check that the target is empty and is not the source: %w", err)
	}
	for _, id := range []string{conn.RemoteAddr().String(), info["run_id"], info["master_replid"]} {
		if strings.Trim(id, "0") != "" && slices.Contains(source, id) {
			return fmt.Errorf("%s is the source itself, or replicates with it", addr)
		}
	}
	if info["role"] == "slave" {
		return fmt.Errorf("%s is a replica: use the address of its primary", addr)
	}
	dbs, err := conn.Databases()
	if err == nil && len(dbs) > 0 && !mayHaveKeys {
		if !m.Scope.IsZero() {
			return m.checkScopeEmpty(conn, dbs)
		}
		return fmt.Errorf("%s already has keys, but the target must be empty: use --replace to delete all of its data", addr)
	}
	return err
}

// targetEvictions returns the nodes' counts of evicted keys, for a later check that they have not
// changed.
func (m *Migration) targetEvictions(ctx context.Context, addrs []string) (counts string) {
	for _, addr := range addrs {
		// A failure also changes the result, so the later check notices it.
		_ = withConn(ctx, m.Target, addr, func(conn *wire.Conn) error {
			info, err := conn.Info("stats")
			counts += info["evicted_keys"] + " "
			return err
		})
	}
	return counts
}

// checkEvictions stands in for the comparison, as far as the target's evictions are concerned.
func (m *Migration) checkEvictions(ctx context.Context, p *plan) error {
	if m.targetEvictions(ctx, p.targets) == p.evictions {
		return nil
	}
	return m.Loss.Check(loss.Partial, "the target has lost a node, or has evicted keys")
}

// emptyTarget implements Replace.
func (m *Migration) emptyTarget(l *Loader) error {
	if !m.Replace {
		return nil
	}
	if l.isConfined() {
		return l.wipe(nil, allDatabases)
	}
	if err := l.callAll(0, "FLUSHALL"); err != nil {
		return err
	}
	return l.flushFunctions()
}
