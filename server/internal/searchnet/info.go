package searchnet

import (
	"context"
	"errors"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
)

// Info describes an index on all shards.
type Info struct {
	Definition
	index.Info
	// Cursors counts the index's cursors on this node.
	Cursors int
}

// Info returns the statistics of an index, summed over the shards.
func (s *Service) Info(ctx context.Context, c Caller, name string) (info Info, err error) {
	err = s.coordinate(ctx, c, matchAllQuery(name), func(ctx context.Context, def Definition, q search.Query) error {
		g, err := s.scatter(ctx, c, def, &request{Op: opInfo, Search: &search.Request{Query: q}})
		if err != nil {
			return err
		}
		info = Info{Definition: def}
		var nodes []slotmap.NodeID // a node answers twice if it has received slots meanwhile
		for _, p := range g.parts {
			if p.Info == nil {
				return errProtocol
			}
			if info.Docs += p.Info.Docs; !slices.Contains(nodes, p.node) {
				addInfo(&info.Info, p.Info, len(nodes))
				nodes = append(nodes, p.node)
			}
		}
		return nil
	})
	if err != nil {
		return Info{}, err
	}
	info.Cursors = s.cursors.count(func(cur *Cursor) bool {
		return cur.isOpen() && cur.db == c.DB && cur.Stream.index == info.Entry.Name && !s.isDropped(cur.db, cur.Stream)
	})
	return info, nil
}

// addInfo adds one node's statistics, except Docs, to sum, which already covers n other nodes.
func addInfo(sum, node *index.Info, n int) {
	sum.MaxDoc += node.MaxDoc
	sum.Terms += node.Terms
	sum.Records += node.Records
	sum.Segments += node.Segments
	sum.Bytes += node.Bytes
	sum.MemoryBytes += node.MemoryBytes
	sum.Failures += node.Failures
	if node.LastError != "" {
		sum.LastError, sum.LastErrorKey = node.LastError, node.LastErrorKey
	}
	sum.Indexing = sum.Indexing || node.Indexing
	sum.Progress += (node.Progress - sum.Progress) / float64(n+1)
}

// info describes the index on this shard.
func (j *shardJob) info(ctx context.Context) (*index.Info, error) {
	q := &j.search.Query
	q.AllowPartial = true // the reply reports the keys that cannot be indexed
	if j.t != nil {
		return j.infoInTransaction(ctx)
	}
	info, err := j.a.indexes.InfoInSlots(ctx, q.DB, q.Index, q.Slots)
	if keysAreMoving := j.claim.migrating != nil || j.claim.importing; err == nil && keysAreMoving && !info.Indexing {
		info.Docs, info.Reach, err = j.a.shard.Count(ctx, nil, q)
	}
	return &info, err
}

// infoInTransaction only counts the documents, because a transaction cannot wait for the indexer,
// which has the other statistics.
func (j *shardJob) infoInTransaction(ctx context.Context) (*index.Info, error) {
	q := &j.search.Query
	docs, _, err := j.a.shard.Count(ctx, j.t, q)
	if errors.Is(err, index.ErrBehind) && j.a.indexes.Backfilling(q.DB, q.Index) {
		return &index.Info{Indexing: true}, nil
	}
	return &index.Info{Docs: docs, MaxDoc: docs, Progress: 1}, err
}
