package admin

import (
	"context"
	"maps"
	"time"
)

// Status asks a cluster, the first of the seeds that answers and all that it knows, and again for a
// little while as long as nodes differ, which they do for moments whenever anything changes.
func (a *Asker) Status(ctx context.Context, seeds []string) (*Report, error) {
	const (
		again = 3
		pause = 300 * time.Millisecond
	)
	answers, err := a.Cluster(ctx, seeds)
	if err != nil {
		return nil, err
	}
	report := assess(answers)
	for i := 0; i < again && len(report.doubts) > 0; i++ {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		if answers, err = a.Cluster(ctx, seeds); err != nil {
			return nil, err
		}
		next := assess(answers)
		next.confirm(report)
		report = next
	}
	return report, nil
}

// Look asks a cluster once, for a caller that looks again and again: before is the report of the
// last look, nil for the first one.
func (a *Asker) Look(ctx context.Context, seeds []string, before *Report) (*Report, []Answer, error) {
	answers, err := a.Cluster(ctx, seeds)
	if err != nil {
		return nil, nil, err
	}
	report := assess(answers)
	doubts := maps.Clone(report.doubts)
	if before == nil {
		before = &Report{}
	}
	report.confirm(before)
	report.doubts = doubts // the next look may confirm them
	return report, answers, nil
}
