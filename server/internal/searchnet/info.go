package searchnet

import (
	"context"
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

// info describes the index on this shard. A transaction cannot wait for the indexer, which has the
// other statistics, so it only counts the documents.
func (j *shardJob) info(ctx context.Context) (*index.Info, error) {
	q := &j.search.Query
	if j.t == nil {
		info, err := j.a.indexes.InfoInSlots(ctx, q.DB, q.Index, q.Slots)
		return &info, err
	}
	res, err := j.a.shard.Search(ctx, j.t, &search.Request{Query: *q})
	if err != nil {
		return nil, err
	}
	info := &index.Info{Docs: res.Total, MaxDoc: res.Total, Indexing: len(res.Warnings) > 0}
	if !info.Indexing {
		info.Progress = 1
	}
	return info, nil
}
