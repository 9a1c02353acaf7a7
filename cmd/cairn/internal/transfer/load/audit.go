package load

import (
	"context"
	"fmt"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/server/wire"
)

// Audit reports a bulk deletion to the target's audit logs; see remote.Audit.Start. The loader may
// be closed before the call of end.
func (l *Loader) Audit(operation string, db int, names []string) (end func(ok bool)) {
	return remote.Audit{Dial: l.endpoint.Dial, Nodes: l.auditedNodes, Operation: operation, DB: db, Names: names}.Start(l.ctx)
}

// auditedNodes returns the primaries that can hold the loader's keys, if they are Cairn nodes.
func (l *Loader) auditedNodes(ctx context.Context) []string {
	if l.rdbVersion != 0 {
		return nil
	}
	_, now, err := l.locate(ctx)
	if err != nil {
		now = l.topology
	}
	side := l.Scope.Target()
	if slot, ok := side.Slot(); ok {
		for _, shard := range now.Shards {
			if shard.Has(int(slot)) {
				return []string{shard.Primary}
			}
		}
	}
	return primaries(&now)
}

// auditWipe is Audit for the arguments of wipe.
func (l *Loader) auditWipe(slots *wire.Shard, db int) (end func(ok bool)) {
	names := patternsOf(l.Scope.Target())
	if slots != nil {
		ranges := make([]string, len(slots.Ranges))
		for i, r := range slots.Ranges {
			ranges[i] = fmt.Sprintf("%d-%d", r[0], r[1])
		}
		names = append(names, fmt.Sprint("slots=", ranges))
	}
	if db == allDatabases {
		return l.Audit("load|flushall", 0, names)
	}
	return l.Audit("load|flushdb", db, names)
}

// patternsOf returns glob patterns that match at least the keys of a side.
func patternsOf(side remote.Side) (patterns []string) {
	for _, prefix := range side.Prefixes() {
		patterns = append(patterns, keytool.Escape(prefix)+"*")
	}
	return patterns
}
