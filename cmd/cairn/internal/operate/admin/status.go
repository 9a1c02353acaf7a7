package admin

import (
	"context"
	"maps"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// Status queries a cluster through the first seed that responds, and assesses its health. If nodes
// disagree, which happens briefly after every change, it retries for a short time.
func (a *Client) Status(ctx context.Context, seeds []string) (*Report, error) {
	return a.status(ctx, func() ([]NodeState, error) { return a.Cluster(ctx, seeds) })
}

// Refresh is like Status, but skips seeds that have left the cluster. before is the previous
// report, or nil.
func (a *Client) Refresh(ctx context.Context, seeds []string, before *Report) (*Report, error) {
	return a.status(ctx, func() ([]NodeState, error) { return a.follow(ctx, seeds, before) })
}

func (a *Client) status(ctx context.Context, query func() ([]NodeState, error)) (*Report, error) {
	const (
		again = 3
		pause = 300 * time.Millisecond
	)
	answers, err := query()
	if err != nil {
		return nil, err
	}
	a.findStrayKeys(ctx, answers)
	a.queryStorage(ctx, answers)
	report := assess(answers)
	for i := 0; i < again && len(report.tentative) > 0; i++ {
		if wake.Sleep(ctx, pause) != nil {
			return nil, context.Cause(ctx)
		}
		if answers, err = query(); err != nil {
			return nil, err
		}
		a.findStrayKeys(ctx, answers)
		a.queryStorage(ctx, answers)
		next := assess(answers)
		next.confirm(report)
		report = next
	}
	if len(answers) > 1 {
		report.addSettings(a.Settings(ctx, answers), answers)
	}
	return report, nil
}

// Poll queries a cluster once, for a caller that polls. before is the previous report, or nil.
func (a *Client) Poll(ctx context.Context, seeds []string, before *Report) (*Report, []NodeState, error) {
	answers, err := a.follow(ctx, seeds, before)
	if err != nil {
		return nil, nil, err
	}
	a.queryStorage(ctx, answers)
	report := assess(answers)
	tentative := maps.Clone(report.tentative)
	if before == nil {
		before = &Report{}
	}
	report.confirm(before)
	report.tentative = tentative // the next poll may confirm them
	return report, answers, nil
}
