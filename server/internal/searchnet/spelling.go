package searchnet

import (
	"context"

	"github.com/cairndb/cairn/engine/search"
)

// Spelling compares the words of a query with the terms of all shards; see search.Shard.Spelling.
func (s *Service) Spelling(ctx context.Context, c Caller, q search.Query, distance int) (res *search.Spelling, err error) {
	err = s.coordinate(ctx, c, q, func(ctx context.Context, def Definition, q search.Query) error {
		g, err := s.scatter(ctx, c, def, &request{Op: opSpelling, Search: &search.Request{Query: q}, Distance: distance})
		if err != nil {
			return err
		}
		res = new(search.Spelling)
		for _, p := range g.parts {
			if p.Spelling != nil {
				res.Add(p.Spelling)
			}
		}
		return nil
	})
	return res, err
}
