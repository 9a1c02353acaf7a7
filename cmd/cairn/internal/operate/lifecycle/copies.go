package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/wake"
)

// A node is forgotten or erased only when the members that stay hold its data. This file finds
// those members, checks that they are intact, and waits until they have the data on disk.

const corruptPrimaryAdvice = "first promote an intact replica with cairn cluster failover, or restore a backup"

func (n *node) corrupt() bool { return n.live() && n.state.ReportsCorruption() }

func (n *node) number(field string) int64 { return admin.Number(n.fields[field]) }

// offset returns the end of the node's log, or -1 if it is unknown.
func (n *node) offset() int64 { return n.number("master_repl_offset") }

// among reports whether the node is one of nodes, which may belong to another view.
func (n *node) among(nodes []*node) bool {
	return slices.ContainsFunc(nodes, func(m *node) bool { return m.ID == n.ID })
}

// containsLog reports whether the log of another node is a prefix of this node's log.
func (n *node) containsLog(other *node) bool {
	id, end := other.fields["master_replid"], other.offset()
	return id != "" && (id == n.fields["master_replid"] || id == n.fields["master_replid2"] && end <= n.number("second_repl_offset"))
}

// holder returns the primary with slots that is responsible for n's data, or nil.
func (v *view) holder(n *node) *node {
	if primary := v.byID(v.shardOf(n)); primary != nil && primary.Slots > 0 {
		return primary
	}
	for _, primary := range v.owners() {
		if primary.containsLog(n) {
			return primary
		}
	}
	return nil
}

// checkCopies records the reasons why a leaving node may have the last intact copy of some data.
func (o *Operator) checkCopies(p *Plan, v *view, n *node, leaving []*node) {
	primary := v.holder(n)
	if primary == nil {
		// The replica of a drained primary may not have applied the drop of the slots yet.
		if upstream := v.byID(v.shardOf(n)); n.live() && n.state.KeyCount() != 0 && (upstream == nil || !upstream.live()) {
			o.rejectUnlessForced(p, "%s may have the only copy of its keys, because no primary's log continues its own: "+
				"to keep them, stop it and save its data directory", n)
		}
		return
	}
	own, holder := n.describe(primary, []*node{n}), primary.describe(primary, leaving)
	// A replica saves its divergent writes before a sync starts.
	own.Diverged = own.Unlinked && n.live() && primary.live() && n.state.KeyCount() != 0 &&
		n.fields["master_sync_in_progress"] != "1" && !primary.containsLog(n)
	members := []cluster.Member{own}
	for _, m := range append(v.replicas(primary), primary) {
		if m.ID != n.ID {
			members = append(members, m.describe(primary, leaving))
		}
	}
	_, refusals := cluster.MayRemove(members, own.ID)
	for _, r := range refusals {
		switch {
		case r.Reason == cluster.ReasonDown: // syncBarrier waits for a primary
		case r.Reason == cluster.ReasonAhead:
			o.rejectUnlessForced(p, "%s has data that its primary %s has lost: to keep that data, run cairn cluster failover %[1]s --force", n, primary)
		case r.Reason == cluster.ReasonDiverged:
			o.rejectUnlessForced(p, "%s may have writes that its primary %s lacks: first let it connect, so that it saves them in a rollback file", n, primary)
		case r.Reason == cluster.ReasonDiffers:
			o.rejectUnlessForced(p, "%s differs from another member, and may have the correct data: first choose the copy to keep (see cairn cluster status)", n)
		case r.Reason != cluster.ReasonCorrupt:
			o.rejectUnlessForced(p, "%s cannot replace the copy on %s: %s", r.ID, n, r.Reason)
		case r.ID != holder.ID:
			o.rejectUnlessForced(p, "%s reports corruption, but would stay while the intact %s is erased: first repair, replace or remove %[1]s", r.ID, n)
		case n.live() && !n.corrupt():
			p.reject("the primary %s reports corruption, so %s may have the last intact copy: %s", primary, n, corruptPrimaryAdvice)
		default:
			o.rejectUnlessForced(p, "the primary %s reports corruption, so it may lack keys that %s has: %s", primary, n, corruptPrimaryAdvice)
		}
	}
}

// checkErasable rejects the removal of a running primary that has keys but serves no slots. No
// other node is known to have these keys, and the node rejects CLUSTER RESET.
func (o *Operator) checkErasable(ctx context.Context, p *Plan, n *node) {
	if !n.live() || n.Primary != "" || n.Slots > 0 || n.state.Self().Primary != "" {
		return
	}
	if n.state.KeyCount() <= 0 {
		if info, _ := o.contents(ctx, NewNode{n.state.Addr, o.Access}, true); admin.HasOnlyHiddenKeys(info) {
			p.reject("%s is not erased, because %w. Once it has stopped, remove it as a lost node", n, admin.ErrHiddenKeys)
		}
		return
	}
	// The source or target of a migration that has just ended is in the same state for a moment.
	_ = wake.Sleep(ctx, time.Second)
	client := o.client(o.Access)
	info, err := client.Call(ctx, n.state.Addr, "INFO", "cluster")
	if err != nil || !strings.Contains(info.Text, "cluster_slot_migration_slots_to_drop:0") {
		return
	}
	if now := client.Node(ctx, n.state.Addr); now.KeyCount() > 0 && now.Self().Primary == "" {
		p.reject("%w. Once it has stopped, remove it as a lost node", errFormerPrimary(n))
	}
}

func errFormerPrimary(n *node) error {
	return fmt.Errorf("%s is a former primary with %s, and is not erased because it may have writes that no other node has: "+
		"stop it, check that the cluster has the keys that you need, and delete its data directory", n, human.Count(n.state.KeyCount(), "key", "keys"))
}

// syncBarrier waits until the remaining members of a shard have synced the log that their primary
// had when the wait started. A fixed offset can be reached even under constant writes.
type syncBarrier struct {
	o       *Operator
	leaving []*node

	history  string // the replication ID to which offset refers
	offset   int64
	received map[string]int64 // each member's progress at the last check
}

// check returns nil once n's copy of the data is no longer needed. The disk of a lost node is left
// untouched, so its removal does not wait for other replicas.
func (b *syncBarrier) check(ctx context.Context, v *view, n *node) error {
	p := newPlan()
	b.o.checkCopies(p, v, n, b.leaving)
	if err := errors.Join(p.problems...); err != nil {
		return permanentError{err}
	}
	primary := v.holder(n)
	switch {
	case primary == nil:
		return nil
	case !primary.live():
		return v.errPrimaryDown(primary)
	case n.live() && primary.among(b.leaving):
		return permanentError{fmt.Errorf("%s is to be removed too, but has become the primary of %s", primary, n)}
	}
	history, end := primary.fields["master_replid"], primary.number("log_end_offset")
	if history == "" || end < 0 {
		return fmt.Errorf("%s does not report its log offsets: this user needs INFO", primary)
	}
	if history != b.history {
		b.history, b.offset, b.received = history, end, map[string]int64{}
	}
	members := []*node{primary}
	if n.live() {
		members = append(members, slices.DeleteFunc(v.replicas(primary), func(r *node) bool { return r.among(b.leaving) || r.lost() })...)
	}
	var pending error
	for _, m := range members {
		pending = errors.Join(pending, b.checkMember(m))
	}
	if pending == nil {
		return nil
	}
	// With appendfsync no, logs are synced only on request. The reply does not identify the
	// replicas that it counts, so the next check reads their offsets.
	replicas, timeout := strconv.Itoa(len(v.replicas(primary))+1), strconv.FormatInt(pollInterval.Milliseconds(), 10)
	_ = b.o.send(ctx, primary.state.Addr, "WAITAOF", "0", replicas, timeout)
	return fmt.Errorf("%s is kept until the other members of its shard have its data on disk: %w", n, pending)
}

func (b *syncBarrier) checkMember(m *node) error {
	current := m.fields["master_replid"] == b.history && (m.Primary == "" || m.inSync())
	if current && m.number("log_synced_offset") >= b.offset {
		return nil
	}
	if received := min(m.number("log_end_offset"), b.offset) + m.number("master_sync_read_bytes"); received > b.received[m.ID] {
		b.received[m.ID] = received
		return errProgress
	}
	if !current {
		return fmt.Errorf("%s is not in sync with its primary: see its log, or remove it first", m)
	}
	return fmt.Errorf("%s has synced its log up to offset %d of %d", m, m.number("log_synced_offset"), b.offset)
}

// checkForcedPromotion compares a replica with the other running members of its shard, which
// replace their data with the replica's once it is promoted.
func (v *view) checkForcedPromotion(p *Plan, next, primary *node) {
	incomplete := func(n *node) bool {
		return n.fields["master_sync_in_progress"] == "1" || !n.inSync() && n.state.KeyCount() == 0
	}
	for _, m := range append(v.replicas(primary), primary) {
		switch ahead := m.offset() - next.offset(); {
		case !m.live() || m.state.CompareLog(next.state) <= 0 || incomplete(m):
		case next != primary && incomplete(next) && !m.corrupt():
			p.reject("%s has not completed its sync, so promoting it would erase the data of %s: wait for the sync, or make that node the primary", next, m)
		case m != primary && ahead <= 0:
			p.warn("%s has the writes of a later primary, which %s lacks, and discards them. To keep them, promote that replica instead.", m, next)
		case m != primary:
			p.warn("%s has %s of writes that %s lacks, and discards them. To keep them, promote that replica instead.", m, human.Bytes(ahead), next)
		}
	}
}
