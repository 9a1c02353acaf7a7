package lifecycle

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// This file checks the contents of a node whose key count is zero.

// contents returns the reply to admin.ContentsCommand.
func (o *Operator) contents(ctx context.Context, n NewNode, member bool) (string, error) {
	v, err := o.client(n.Access).Call(ctx, n.Addr, admin.ContentsCommand()...)
	if member && admin.HasOnlyHiddenKeys(v.Text) {
		// The target of a migration has the same symptoms until its first key is complete.
		_ = wake.Sleep(ctx, time.Second)
		return o.contents(ctx, n, false)
	}
	return v.Text, err
}

// checkContents records the keys and search indexes of a new node that ref's shard does not have.
func (o *Operator) checkContents(ctx context.Context, p *Plan, n, ref *profile, newShard bool) {
	switch info, err := o.contents(ctx, n.NewNode, len(n.state.Peers()) > 1); {
	case err != nil:
		p.reject("failed to check that %s is empty: %w", n, err)
	case admin.HasOnlyHiddenKeys(info):
		p.reject("%s is not empty: %w", n, admin.ErrHiddenKeys)
	case admin.Number(wire.Fields(info)["search_number_of_indexes"]) > 0:
		o.compareIndexes(ctx, p, n, ref, newShard)
	}
}

// compareIndexes accepts the definitions that a node retains from an earlier membership. A replica
// would lose any others, and a primary would spread them to all shards.
func (o *Operator) compareIndexes(ctx context.Context, p *Plan, n, ref *profile, newShard bool) {
	have, err := o.indexes(ctx, n)
	want, refErr := o.indexes(ctx, ref)
	if err := cmp.Or(err, refErr); err != nil {
		o.rejectUnlessForced(p, "failed to compare the search indexes of %s with those of %s: %v", n, ref, err)
		return
	}
	for _, d := range have {
		switch i := slices.IndexFunc(want, d.SameName); {
		case i >= 0 && cmp.Or(d.Err, want[i].Err) != nil:
			// A replica adopts its primary's definition. The reconciler's nodes are former members,
			// whose definitions are never newer than the cluster's.
			if newShard && !o.reconciling {
				o.rejectUnlessForced(p, "%s has its own definition of the search index %q, which cannot be compared and could replace the cluster's: "+
					"start it with an empty data directory", n, d.Name)
			}
		case i < 0 || !d.Matches(want[i].Args):
			o.rejectUnlessForced(p, "%s has the search index %q, which %s lacks or defines differently: start it with an empty data directory", n, d.Name, ref)
		}
	}
}

func (o *Operator) indexes(ctx context.Context, n *profile) (all []indexdef.Definition, err error) {
	err = o.client(n.Access).Session(ctx, n.Addr, func(conn *wire.Conn) error {
		if all, err = indexdef.List(conn); err == nil {
			_, err = indexdef.FetchAll(conn, all)
		}
		return err
	})
	return all, err
}
