package searchnet

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/engine/search"
)

// In Redis, an index that was created with SKIPINITIALSCAN lacks the keys that preceded it, so
// FT.DROPINDEX DD spares them. Here an index can be rebuilt from the keys at any time, and keys do
// not record when they were written. The definition therefore retains the option, which makes the
// deletion fail, unless there were no keys to skip.

var errSkippedKeys = errors.New("ERR the index was created with SKIPINITIALSCAN and may hold keys that preceded it, " +
	"so nothing was deleted; use FT.DROPINDEX without DD, and delete the keys separately")

// skipCheckTimeout limits how long FT.CREATE waits for the backfill.
const skipCheckTimeout = 2 * time.Second

// clearSkipIfEmpty removes SKIPINITIALSCAN from the definition of a new index, if the index is
// complete and has no documents. After a failure the option remains, which is safe.
func (s *Service) clearSkipIfEmpty(ctx context.Context, c Caller, name string) {
	c.ReadOnly = false // a replica may lack recent keys
	all := matchAllQuery(name)
	all.Timeout = skipCheckTimeout
	err := s.coordinate(ctx, c, all, func(ctx context.Context, def Definition, q search.Query) error {
		res, err := s.gather(ctx, c, def, &search.Request{Query: q})
		if err != nil || res.Total > 0 || len(res.Warnings) > 0 {
			return err
		}
		return s.define(ctx, c, &change{Kind: clearSkipInitialScan, DB: c.DB, Name: def.Entry.Name, Expect: def.Entry.Version})
	})
	if err != nil {
		s.log.Info("failed to check a new index for skipped keys; FT.DROPINDEX DD will be rejected", "index", name, "err", err)
	}
}
