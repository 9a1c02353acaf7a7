package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// target describes the server or cluster that is loaded.
type target struct {
	endpoint   wire.Endpoint
	topology   wire.Topology
	maxBulkLen int           // proto-max-bulk-len, in bytes
	rdbVersion int           // newest RDB version that it reads; 0 for Cairn, which reads all
	databases  map[int]error // results of checkDatabase
}

func inspectTarget(ctx context.Context, e wire.Endpoint) (target, error) {
	t := target{endpoint: e, databases: map[int]error{0: nil}}
	conn, err := e.Dial(ctx, e.Addr)
	if err != nil {
		return t, err
	}
	defer conn.Close()
	defer conn.CloseOnDone(ctx)()
	switch t.topology, err = conn.Topology(e.Addr); {
	case wire.IsReply(err, "NOAUTH"):
		return t, fmt.Errorf("%s requires a password: use --password-file, or set CAIRN_PASSWORD", e.Addr)
	case err != nil:
		return t, err
	case len(t.topology.Shards) == 0:
		return t, fmt.Errorf("%s: %w", e.Addr, t.topology.Covered())
	}
	if !t.topology.Cluster {
		info, _ := conn.Info("replication") // may be denied
		if err := remote.RequireNode(info); err != nil {
			return t, fmt.Errorf("%s: %w", e.Addr, err)
		}
	}
	if t.maxBulkLen = directive(conn, "proto-max-bulk-len"); t.maxBulkLen == 0 {
		t.maxBulkLen = MaxArgument
	}
	cairn, err := supports(conn, loadValue)
	if err != nil || cairn {
		return t, err
	}
	hello, err := conn.Do("HELLO", "2")
	t.rdbVersion = rdb.ServerVersion(hello.Field("server").Text, hello.Field("version").Text)
	return t, err
}

// directive returns the value of a numeric directive, or 0 if the node does not report it.
func directive(conn *wire.Conn, name string) int {
	v, _ := conn.Do("CONFIG", "GET", name)
	return int(v.Field(name).Int())
}

// supports reports whether a node has a command.
func supports(conn *wire.Conn, name string) (bool, error) {
	v, err := conn.Do("COMMAND", "INFO", name)
	return len(v.Elems) == 1 && !v.Elems[0].Null, err
}

// acceptsPayload reports whether the target accepts the RDB version of a payload.
func (t *target) acceptsPayload(payload string) bool {
	return t.rdbVersion == 0 || rdb.Readable(payload, t.rdbVersion)
}

// Primaries returns the addresses of the nodes that own slots.
func (t *target) Primaries() []string { return primaries(&t.topology) }

// locate returns the address of a node that answers, and the topology that it reports now. In a
// cluster, any node that was known at the start can be used instead of the one that the user named.
func (t *target) locate(ctx context.Context) (addr string, now wire.Topology, failed error) {
	if !t.topology.Cluster {
		return t.endpoint.Addr, t.topology, nil
	}
	for i, addr := range append([]string{t.endpoint.Addr}, nodes(&t.topology)...) {
		if i > 0 && addr == t.endpoint.Addr {
			continue
		}
		err := withConn(ctx, t.endpoint, addr, func(conn *wire.Conn) (err error) {
			now, err = conn.Topology(addr)
			return err
		})
		if err == nil && (!now.Cluster || len(now.Shards) == 0) {
			err = fmt.Errorf("%s is no longer part of the cluster", addr)
		}
		if err == nil {
			return addr, now, nil
		}
		failed = cmp.Or(failed, err)
	}
	return "", wire.Topology{}, failed
}

// currentOwners is like Primaries, but reflects failovers and slot moves since the start.
func (t *target) currentOwners(ctx context.Context) ([]string, error) {
	_, now, err := t.locate(ctx)
	return primaries(&now), err
}

// checkFailover returns an error if a replica has been promoted since the start.
func (t *target) checkFailover(ctx context.Context) error {
	if len(replicas(&t.topology)) == 0 {
		return nil
	}
	_, now, err := t.locate(ctx)
	if err != nil {
		return fmt.Errorf("%w: all commands succeeded, but the check for a failover failed: %w", errUnproven, err)
	}
	return t.failoverIn(&now)
}

// failoverIn is like checkFailover, for a topology that is already known. Replication is
// asynchronous, so a failover can undo writes that were acknowledged.
func (t *target) failoverIn(now *wire.Topology) error {
	before := replicas(&t.topology)
	for _, addr := range primaries(now) {
		if slices.Contains(before, addr) {
			return fmt.Errorf("%w: the target failed over to %s, which may not have received every write", errUnproven, addr)
		}
	}
	return nil
}

// nodes returns the addresses of the primaries, and then those of the replicas.
func nodes(t *wire.Topology) []string { return append(primaries(t), replicas(t)...) }

func replicas(t *wire.Topology) (addrs []string) {
	for _, shard := range t.Shards {
		addrs = append(addrs, shard.Replicas...)
	}
	return addrs
}

func primaries(t *wire.Topology) []string {
	addrs := make([]string, len(t.Shards))
	for i, shard := range t.Shards {
		addrs[i] = shard.Primary
	}
	return addrs
}

// withConn is like remote.With, but reports the cause of a cancellation.
func withConn(ctx context.Context, e wire.Endpoint, addr string, fn func(*wire.Conn) error) error {
	return remote.With(ctx, e.Dial, addr, func(conn *wire.Conn) (err error) {
		if err = fn(conn); err != nil && ctx.Err() != nil {
			return fmt.Errorf("no reply from %s: %w", addr, context.Cause(ctx))
		}
		return err
	})
}

// clusterGrace is how long a cluster that was just formed may take to report that it is up.
const clusterGrace = 5 * time.Second

// checkUp returns an error if the target is a cluster that is down.
func (t *target) checkUp(ctx context.Context) error {
	if !t.topology.Cluster {
		return nil
	}
	return withConn(ctx, t.endpoint, t.endpoint.Addr, func(conn *wire.Conn) error {
		for deadline := time.Now().Add(clusterGrace); ; {
			v, err := conn.Do("CLUSTER", "INFO")
			if err != nil || wire.Fields(v.Text)["cluster_state"] != "fail" {
				return err
			}
			if time.Now().After(deadline) || wake.Sleep(ctx, 100*time.Millisecond) != nil {
				if err := t.topology.Covered(); err != nil {
					return fmt.Errorf("%s: %w", t.endpoint, err)
				}
				return fmt.Errorf("%s: the cluster is down (CLUSTERDOWN); `cairn cluster status` shows the cause", t.endpoint)
			}
		}
	})
}

// missingDatabase reports that the target cannot select a database.
type missingDatabase struct {
	db    int
	cause string
}

func (e *missingDatabase) Error() string { return fmt.Sprintf("SELECT %d: %s", e.db, e.cause) }

// checkDatabase returns a *missingDatabase unless every primary has the database. A SELECT must
// never fail in a pipeline, where the commands after it would go to the previous database.
func (t *target) checkDatabase(ctx context.Context, db int) error {
	if err, known := t.databases[db]; known {
		return err
	}
	var missing error
	for _, addr := range t.Primaries() {
		err := withConn(ctx, t.endpoint, addr, func(conn *wire.Conn) error {
			v, err := conn.Do("SELECT", strconv.Itoa(db))
			if v.IsError() {
				missing = &missingDatabase{db, t.explainSelect(conn, db, v.Text)}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	t.databases[db] = missing
	return missing
}

func (t *target) explainSelect(conn *wire.Conn, db int, reply string) string {
	name, subject := "databases", "the target"
	if t.topology.Cluster {
		name, subject = "cluster-databases", "the cluster"
	}
	switch n := directive(conn, name); {
	case n > db || strings.HasPrefix(reply, "NOPERM"):
		return reply
	case n == 0:
		return fmt.Sprintf("%s (%s must be at least %d)", reply, name, db+1)
	case n == 1 && t.topology.Cluster:
		return fmt.Sprintf("a cluster has database 0 only, unless %s is set to at least %d", name, db+1)
	default:
		return fmt.Sprintf("%s has %d databases (%s), and needs at least %d", subject, n, name, db+1)
	}
}

// flushFunctions deletes the target's function libraries, if it supports any.
func (l *Loader) flushFunctions() error {
	if err := l.callAll(0, "FUNCTION", "FLUSH"); !wire.IsReply(err, "ERR unknown") {
		return err
	}
	return nil
}
