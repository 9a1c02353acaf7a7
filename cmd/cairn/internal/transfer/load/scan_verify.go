package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
)

// maxScanComparisons bounds how often all keys are compared with a source that keeps changing.
const maxScanComparisons = 3

// verifyScan compares all keys, and copies those that differ again. A scan cannot learn which keys
// have changed, so it starts over if the source may have been written to meanwhile. Expiry can also
// advance the source's counters, but it causes no differences.
func (m *Migration) verifyScan(ctx context.Context, p *plan) error {
	v := &verifier{Migration: m, plan: p}
	v.locate = func(context.Context) (string, string, error) { return m.Source.Addr, m.Target.Addr, nil }
	v.catchUp = func(context.Context) error { return nil }
	v.recopy = func(ctx context.Context, stale []staleKey) error { return m.recopyScanned(ctx, p, stale) }
	m.Log("comparing all keys")
	wasEqual := false
	for range maxScanComparisons {
		before := m.writeCounters(ctx, &p.source)
		equal, err := v.compareAll(ctx, keyState{Sourced: true}) // the target was empty
		if err != nil {
			return err
		}
		var out outcome
		for repairs := 0; repairs == 0 || out.differing > 0 && repairs <= maxRecopies; repairs++ {
			if out, err = v.pass(ctx, &v.pending, repairKind(repairs)); err != nil {
				return err
			}
			equal = equal || repairs == 0 && out.differing == 0 // keys have expired between two reads
		}
		unchanged := before != nil && slices.Equal(before, m.writeCounters(ctx, &p.source))
		switch {
		case out.differing > 0 && (unchanged || before == nil):
			return v.mismatch(out)
		case unchanged, equal && (wasEqual || before == nil):
			return v.finish(ctx)
		}
		wasEqual = equal
	}
	return m.Loss.Check(loss.Partial, "the source is still receiving writes, which a scan does not copy: stop its clients first")
}

func (m *Migration) recopyScanned(ctx context.Context, p *plan, stale []staleKey) error {
	l, err := m.newLoader(ctx, m.Target)
	if err != nil {
		return err
	}
	a := &applier{l: l}
	for i := 0; i < len(p.source.Shards) && err == nil; i++ {
		shard := &p.source.Shards[i]
		r := newRereader(m.Source, func() string { return shard.Primary })
		if p.source.Cluster {
			err = r.recopy(a, keysIn(shard, stale))
		} else {
			err = r.recopy(a, stale)
		}
		r.pool.Close()
	}
	if err == nil {
		err = l.awaitDurable(ctx)
	}
	if n := l.failed.Load(); n > 0 {
		err = cmp.Or(err, fmt.Errorf("%d keys could not be copied again, so the copy differs", n))
	}
	return l.Close(err)
}

// writeCounters returns values of which at least one changes with every write to the source, or nil
// if they are not available.
func (m *Migration) writeCounters(ctx context.Context, source *wire.Topology) (counters []string) {
	for _, addr := range primaries(source) {
		err := withConn(ctx, m.Source, addr, func(conn *wire.Conn) error {
			info, err := conn.Info("default")
			if err == nil && info["rdb_changes_since_last_save"] == "" {
				err = errors.New("no write counter")
			}
			for _, name := range []string{"run_id", "rdb_changes_since_last_save", "rdb_last_save_time", "rdb_saves", "master_repl_offset", "evicted_keys"} {
				counters = append(counters, info[name])
			}
			return err
		})
		if err != nil {
			return nil
		}
	}
	return counters
}
