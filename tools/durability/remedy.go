package durability

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/tools/lincheck"
)

// This file has the operator's steps for the node whose disk a round has destroyed. Each one is the
// remedy that the status or the manual gives for a condition that the cluster has reported. A step
// that loses writes is a violation if the shard has a current copy.

// awaitRecovery waits until the node has recovered, unless it must be replaced.
func (r *round) awaitRecovery(ctx context.Context, seed int) error {
	switch m := r.destroyed; {
	case r.damage == restored:
		return r.startRestored(ctx, r.hasOtherCopy(m))
	case r.damage == squeezed:
		r.damage = resolved
		return errors.Join(r.awaitSync(ctx, m), r.Testbed.GrowDisk(m))
	case r.damage == corrupted && r.stopped[m]: // start has checked the reason
		r.outcomes["cannot start"]++
		r.damage = unusable
	case r.damage == corrupted:
		return r.awaitSelfRepair(ctx, seed)
	}
	return nil
}

func (r *round) awaitSelfRepair(ctx context.Context, seed int) (err error) {
	outcome := "automatic"
	for range 3 { // a primary can need a failover, and then a repair
		if err = AwaitRepair(ctx, r.Cluster, r.addr(r.destroyed)); !errors.Is(err, ErrNeedsOperator) {
			break
		}
		r.Logf("node%d: %v", r.destroyed, err)
		outcome = "left to the operator"
		if remedyErr := r.assistRepair(ctx, seed, err.Error()); remedyErr != nil {
			return errors.Join(err, remedyErr)
		}
	}
	r.outcomes[outcome]++
	r.damage = resolved
	return err
}

// assistRepair follows "Blocked repairs" in docs/reference/corruption.md.
func (r *round) assistRepair(ctx context.Context, seed int, reason string) error {
	addr := r.addr(r.destroyed)
	table, err := r.Cluster.Table(addr)
	switch replicas := replicasOf(table, r.destroyedID); {
	case err != nil:
	case strings.Contains(reason, "repaired twice"):
		_, err = r.Cluster.Query(addr, "CAIRN.SCRUB", "REPAIR")
	case strings.Contains(reason, "already handed over") && len(replicas) > 0:
		err = r.operate(ctx, seed, Command{Name: "failover", Nodes: replicas[:1]})
	case strings.Contains(reason, "no replica is up to date") && len(replicas) > 0:
		err = r.force(ctx, seed, replicas[0], "--force")
		if err != nil && strings.Contains(strings.ToLower(err.Error()), "takeover") {
			err = r.force(ctx, seed, replicas[0], "--takeover")
		}
	default:
		err = errors.New("the faults do not justify that")
	}
	return err
}

// endWait runs the command that the status prints for a shard that waits for a better copy.
func (r *round) endWait(ctx context.Context, seed int) error {
	if r.destroyed == none {
		return nil
	}
	var status struct {
		Shards []struct {
			Waiting struct {
				AcceptLoss string `json:"accept_loss"`
			}
		}
	}
	text, err := r.Testbed.Status(ctx, r.addr(seed))
	if err == nil {
		err = json.Unmarshal(text, &status)
	}
	for _, s := range status.Shards {
		switch words := strings.Fields(s.Waiting.AcceptLoss); {
		case len(words) == 0:
		case len(words) == 5 && words[2] == "failover":
			return r.force(ctx, seed, words[3], words[4])
		default:
			return fmt.Errorf("the status suggests %q", s.Waiting.AcceptLoss)
		}
	}
	return err
}

// force promotes the destroyed node or one of its replicas, with --force or --takeover.
func (r *round) force(ctx context.Context, seed int, replica, flag string) error {
	if replica != r.addr(r.destroyed) && r.self(slices.Index(r.Cluster.Addrs(), replica)).Primary != r.destroyedID {
		return fmt.Errorf("%s needs %s, although the disk of its primary is intact", replica, flag)
	}
	if err := r.justifyLoss(flag == "--takeover"); err != nil {
		return err
	}
	return r.operate(ctx, seed, Command{Name: "failover", Nodes: []string{replica}, Flag: flag})
}

// justifyLoss accepts a loss in the destroyed node's shard, unless that has a current copy. Only a
// takeover also overrides replication-acks.
func (r *round) justifyLoss(takeover bool) error {
	if slices.ContainsFunc(r.shards, func(s shard) bool {
		return slices.Contains(s, r.destroyed) && r.hasCurrentCopy(without(s, r.reserved...))
	}) {
		return fmt.Errorf("%w: the shard of node%d needs a forced failover, although it has a current copy", ErrOutage, r.destroyed)
	}
	r.outcomes["forced failover"]++
	r.acceptLoss(r.shardOf(r.destroyed))
	r.report.Lossless = r.report.Lossless && !takeover
	return nil
}

// replaceDestroyed replaces a node that is wiped or cannot start with a new node at its address. It
// erases nothing until the shard has another primary.
func (r *round) replaceDestroyed(ctx context.Context, seed int) error {
	if r.damage == resolved {
		return nil
	}
	m, addr := r.destroyed, r.addr(r.destroyed)
	table, err := r.Cluster.Table(r.addr(seed))
	if err != nil {
		return err
	}
	if slices.ContainsFunc(table, func(n lincheck.NodeInfo) bool { return n.ID == r.destroyedID && len(n.Slots) > 0 && !r.servesAgain(n) }) {
		return fmt.Errorf("node%d has lost its data, but is still a primary", m)
	}
	if r.damage == unusable {
		r.damage, err = wiped, r.erase(m)
	}
	if err = errors.Join(err, r.start(m)); err != nil {
		return err
	}
	if err := r.operate(ctx, seed, Command{Name: "replace", Nodes: []string{addr, addr}}); err != nil {
		return err
	}
	r.damage = resolved
	return nil
}

// servesAgain reports whether a primary that has lost its data but not its ID has replicas again.
// It may have synced and been promoted since.
func (r *round) servesAgain(n lincheck.NodeInfo) bool {
	_, err := connectedMembers(senderTo(r.Cluster, n.Address), nil)
	return err == nil
}
