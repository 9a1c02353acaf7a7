package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// A removed node erases its values in CLUSTER RESET. INFO shows whether it has finished, because a
// reply can be lost, and a removal can be resumed by another run. A reset keeps rollback files,
// which only Operator.Force deletes.

// The field that reports a node's erasure, and its values other than "none". Earlier releases lack
// it.
const (
	resetField      = "reset_state"
	resetErasing    = "erasing"
	resetUnfinished = "unfinished"
)

const deleteDirAdvice = "delete its data directory before you reuse the disk"

// erasesOnReset reports whether a reset removes the node's values from its files.
func (n *node) erasesOnReset() bool { return n.fields[resetField] != "" }

func (n *node) hasRollbackFiles() bool { return n.erasesOnReset() && n.number("rollback_bytes") > 0 }

func errRollbackFiles(n *node) error {
	return fmt.Errorf("%s has rollback files, which may hold the only copy of some writes, and which an erasure deletes: "+
		"first restore those writes with cairn load, and move the files out of its data directory", n)
}

// planErasure records whether a leaving node can be erased, and returns the end of the sentence
// that describes its removal.
func (o *Operator) planErasure(p *Plan, n *node) string {
	switch {
	case errors.Is(n.err, errSuperseded):
		p.notErased(n, "a new node has its address: if the lost node's disk still exists, erase it before you reuse it")
		return "without erasing its data"
	case !n.live():
		p.notErased(n, "it does not respond: "+deleteDirAdvice)
		return "without erasing its data"
	case !n.erasesOnReset():
		p.notErased(n, "it runs an earlier release: "+deleteDirAdvice)
		return "and delete its keys without erasing its files"
	case n.hasRollbackFiles() && o.reconciling: // no operator could accept their loss, or move them
		p.notErased(n, "its rollback files may hold the only copy of some writes: load or delete them before you reuse the disk")
		return "and erase its copy of the data, except for its rollback files"
	case n.hasRollbackFiles():
		o.rejectUnlessForced(p, "%v", errRollbackFiles(n))
	}
	return "and erase its copy of the data"
}

// notErased records that a removed node keeps values in its files.
func (p *Plan) notErased(n *node, reason string) {
	if !slices.Contains(p.NotErased, n.String()) {
		p.NotErased = append(p.NotErased, n.String())
		p.epilogue += fmt.Sprintf("\n%s was not erased, because %s.", n, reason)
	}
}

// planUnfinishedErasure adds a step, and returns true, if the node at addr has left its cluster but
// has not erased its data.
func (o *Operator) planUnfinishedErasure(ctx context.Context, p *Plan, addr string) bool {
	state := o.client(o.Access).Node(ctx, addr)
	n := &node{Addr: addr, state: &state, fields: state.Fields()}
	if state.Err != nil || len(state.Peers()) > 1 || len(state.Self().Slots) > 0 {
		return false
	}
	if erasure := n.fields[resetField]; erasure != resetErasing && erasure != resetUnfinished && !n.hasRollbackFiles() {
		return false
	}
	p.step("remove", addr, fmt.Sprintf("Finish the removal of %s, which has already left the cluster, %s", addr, o.planErasure(p, n)),
		func(ctx context.Context) error { return o.reset(ctx, n) })
	return true
}

// reset erases a node that the cluster has forgotten, and gives it a new ID, so that it can be
// added again immediately. It returns nil once the node has confirmed the erasure.
//
// The wait is bounded: only an erasure that advances extends it, and one that fails after this
// call has requested it is not requested again.
func (o *Operator) reset(ctx context.Context, n *node) error {
	requested, progress := false, int64(0)
	return o.await(ctx, func() error {
		state := o.client(o.Access).Node(ctx, n.state.Addr)
		if state.Err != nil {
			return fmt.Errorf("%s has been removed, but has not confirmed its erasure (%w): start it, or %s", n, state.Err, deleteDirAdvice)
		}
		now := &node{Addr: n.Addr, state: &state, fields: state.Fields()}
		switch left, erasure := state.Self().ID != n.ID, now.fields[resetField]; {
		case erasure == resetErasing && now.number("reset_progress") != progress:
			progress = now.number("reset_progress")
			return errProgress
		case erasure == resetErasing:
			return errNotErased(now)
		case left && erasure == resetUnfinished && requested:
			return permanentError{errNotErased(now)}
		case left && erasure != resetUnfinished:
			return o.finishErasure(ctx, now)
		}
		if err := o.confirmArchived(ctx, now); err != nil {
			return err
		}
		requested = true
		if err := o.send(ctx, n.state.Addr, "CLUSTER", "RESET", "HARD"); err != nil {
			return err
		}
		return fmt.Errorf("%s has not confirmed its reset yet", n)
	})
}

func errNotErased(n *node) error {
	cause := n.fields["reset_detail"]
	if cause == "" {
		cause = "it is still rewriting its files"
	}
	return fmt.Errorf("%s has left the cluster, but has not erased its data (%s): run this command again, or stop the node and %s",
		n, cause, deleteDirAdvice)
}

// finishErasure returns nil once a node that has been reset has no values that it should not keep.
func (o *Operator) finishErasure(ctx context.Context, n *node) error {
	switch {
	case n.state.KeyCount() != 0:
		return fmt.Errorf("%s has been reset, but still has keys: stop it, and %s", n, deleteDirAdvice)
	case !n.hasRollbackFiles() || o.reconciling:
		return nil
	case !o.Force: // it has saved them since the plan was made
		return permanentError{fmt.Errorf("%w. It has left the cluster. To delete the files instead, pass --force", errRollbackFiles(n))}
	}
	if err := o.send(ctx, n.state.Addr, "CAIRN.PURGE", "ROLLBACKS"); err != nil {
		return err
	}
	return fmt.Errorf("%s still has rollback files: %s", n, deleteDirAdvice)
}
