package lifecycle

import (
	"context"
	"fmt"
)

// planRestoredJoin plans a cluster of the restored primaries. Later plans add the empty nodes.
func (r *reconciliation) planRestoredJoin(ctx context.Context) (*Plan, error) {
	client := r.unpinnedClient()
	creation, err := client.PlanRestoredJoin(ctx, r.goal.Nodes[:r.goal.Size()], r.goal.SeparateZones)
	if err != nil {
		return nil, fmt.Errorf("no cluster is formed: %w", err)
	}
	p := r.newPlan("The restored cluster is formed, and all slots are served.")
	p.step("create", r.goal.Nodes[0], "Form a cluster from the restored nodes", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, r.Wait)
		defer cancel()
		return creation.Form(ctx, client)
	})
	return p, nil
}
