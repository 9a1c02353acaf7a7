package lifecycle

import (
	"context"
	"fmt"
	"slices"
)

// A removed node erases its data directory in CLUSTER RESET. INFO shows whether it has finished,
// because a reply can be lost, and a removal can be resumed by another run.

// The field that reports a node's erasure, and two of its values. Earlier releases lack it.
const (
	resetField   = "reset_state"
	resetNone    = "none"
	resetErasing = "erasing"
)

// erasesOnReset reports whether a reset removes the node's values from its files.
func (n *node) erasesOnReset() bool { return n.fields[resetField] != "" }

// checkRollbacks records a problem if a reset would erase rollback files.
func (o *Operator) checkRollbacks(p *Plan, n *node) {
	if n.erasesOnReset() && n.number("rollback_bytes") > 0 {
		o.rejectUnlessForced(p, "%s has rollback files, which may hold the only copy of some writes, and would be erased: "+
			"first restore those writes with cairn load, and move the files out of its data directory", n)
	}
}

// describeEviction returns the description of the step that removes a node. It records in the plan
// if the node will keep its data.
func describeEviction(p *Plan, n *node) string {
	switch {
	case !n.live():
		p.notErased(n.String(), "it does not respond")
		return fmt.Sprintf("Remove the lost node %s (%.8s) from the cluster, without erasing its data", n, n.ID)
	case !n.erasesOnReset():
		p.notErased(n.String(), "it runs an earlier release")
		return fmt.Sprintf("Remove %s from the cluster, and delete its keys without erasing its files", n)
	}
	return fmt.Sprintf("Remove %s from the cluster, and erase its copy of the data", n)
}

// notErased records that a removed node keeps values in its files.
func (p *Plan) notErased(addr, reason string) {
	if !slices.Contains(p.NotErased, addr) {
		p.NotErased = append(p.NotErased, addr)
		p.epilogue += fmt.Sprintf("\n%s was not erased, because %s: delete its data directory before you reuse the disk.", addr, reason)
	}
}

// planUnfinishedErasure adds a step, and returns true, if the node at addr has left its cluster but
// has not erased its data.
func (o *Operator) planUnfinishedErasure(ctx context.Context, p *Plan, addr string) bool {
	state := o.client(o.Access).Node(ctx, addr)
	n := &node{Addr: addr, state: &state, fields: state.Fields()}
	alone := state.Err == nil && len(state.Peers()) <= 1 && len(state.Self().Slots) == 0
	if !alone || !n.erasesOnReset() || n.fields[resetField] == resetNone {
		return false
	}
	o.checkRollbacks(p, n)
	p.step("remove", addr, fmt.Sprintf("Finish erasing the data of %s, which has already left the cluster", addr),
		func(ctx context.Context) error { return o.reset(ctx, n) })
	return true
}

// reset erases a node that the cluster has forgotten, and gives it a new ID, so that it can be
// added again immediately. It returns nil once the node has confirmed the erasure.
func (o *Operator) reset(ctx context.Context, n *node) error {
	return o.await(ctx, func() error {
		state := o.client(o.Access).Node(ctx, n.state.Addr)
		if state.Err != nil {
			return fmt.Errorf("%s has been removed, but not reset or erased: %w", n, state.Err)
		}
		now := &node{Addr: n.Addr, state: &state, fields: state.Fields()}
		switch left := state.Self().ID != n.ID; {
		case now.fields[resetField] == resetErasing:
			return errProgress // the node limits its own waits
		case left && state.KeyCount() != 0:
			return fmt.Errorf("%s has been reset, but still has keys: stop it, and delete its data directory", n)
		case left && (now.fields[resetField] == resetNone || !n.erasesOnReset()):
			return nil
		}
		p := newPlan()
		if o.checkRollbacks(p, now); len(p.problems) > 0 {
			return permanentError{p.problems[0]}
		}
		return o.send(ctx, n.state.Addr, "CLUSTER", "RESET", "HARD")
	})
}
