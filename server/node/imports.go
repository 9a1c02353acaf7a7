package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// The source drives a slot migration (cluster/migrate). A node that is asked to import slots
// connects to the source as a client and starts the job there. It then polls the source, to learn
// the outcome of a job that never reaches the target.

const (
	importPollInterval = 250 * time.Millisecond
	importTimeout      = 10 * time.Second
)

// ImportSlots asks source to migrate slots to this node, and returns the name of the job.
func (n *Node) ImportSlots(ctx context.Context, slots *slotmap.Set, source *cluster.Node) (name slotmap.NodeID, err error) {
	if err := n.View().Self().Storage.CheckImport(); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	p, err := n.dialOwner(ctx, source)
	if err != nil {
		return "", err
	}
	defer p.Close()
	request := []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}
	for _, r := range slots.Ranges() {
		request = append(request, strconv.Itoa(int(r.First)), strconv.Itoa(int(r.Last)))
	}
	self := n.View().Self().ID
	if _, err := p.call(append(request, "NODE", string(self))...); err != nil {
		return "", err
	}
	jobs, err := p.migrations()
	if err != nil {
		return "", fmt.Errorf("the migration has started, see CLUSTER GETSLOTMIGRATIONS: %w", err)
	}
	wanted := migrate.Status{Slots: slots}
	for _, job := range jobs { // newest first
		if job["target_node"] == string(self) && job["slot_ranges"] == wanted.SlotRanges() {
			name = slotmap.NodeID(job["name"])
			n.Moves.Expect(name, slots, source.ID)
			n.Go(func() { n.followImport(name, source.ID) })
			return name, nil
		}
	}
	return "", fmt.Errorf("the source at %s does not list the migration that it started", p.addr)
}

func (n *Node) dialOwner(ctx context.Context, owner *cluster.Node) (*peer, error) {
	p, err := n.dialPeer(ctx, net.JoinHostPort(owner.IP, strconv.Itoa(owner.ClientPort(n.Config.TLSReplication()))))
	if err != nil {
		return nil, err
	}
	if err := p.ExpectNode(string(owner.ID)); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// migrations returns the source's jobs, each as a map from field name to value.
func (p *peer) migrations() ([]map[string]string, error) {
	answer, err := p.call("CLUSTER", "GETSLOTMIGRATIONS")
	if err != nil {
		return nil, err
	}
	jobs := make([]map[string]string, len(answer.Elems))
	for i, fields := range answer.Elems {
		jobs[i] = make(map[string]string)
		for j := 0; j+1 < len(fields.Elems); j += 2 {
			jobs[i][fields.Elems[j].Text] = fields.Elems[j+1].Text
		}
	}
	return jobs, nil
}

// followImport polls the source until the job has ended there.
func (n *Node) followImport(name, source slotmap.NodeID) {
	for wake.Sleep(n.ctx, importPollInterval) == nil {
		owner := n.View().Node(source)
		if owner == nil {
			n.Moves.Conclude(name, migrate.Failed, "the source has left the cluster")
			return
		}
		end, reason, err := n.importState(name, owner)
		if err == nil && end.Ended() {
			if end != migrate.Success { // this node learns of success through the migration itself
				n.Moves.Conclude(name, end, reason)
			}
			return
		}
	}
}

var errUnknownState = errors.New("unknown state")

// importState returns the state of a job on its source.
func (n *Node) importState(name slotmap.NodeID, owner *cluster.Node) (state migrate.State, reason string, err error) {
	ctx, cancel := context.WithTimeout(n.ctx, importTimeout)
	defer cancel()
	p, err := n.dialOwner(ctx, owner)
	if err != nil {
		return 0, "", err
	}
	defer p.Close()
	jobs, err := p.migrations()
	if err != nil {
		return 0, "", err
	}
	for _, job := range jobs {
		if job["name"] == string(name) {
			state, ok := migrate.ParseState(job["state"])
			if !ok {
				return 0, "", errUnknownState
			}
			return state, job["message"], nil
		}
	}
	return migrate.Failed, "the source has no record of the migration; it may have restarted", nil
}

// CancelMigration cancels a slot migration from or to this node, and reports whether it could still
// be canceled. An import is canceled on its source.
func (n *Node) CancelMigration(ctx context.Context, job *migrate.Status) (bool, error) {
	if job.State.Ended() {
		return false, nil
	}
	if job.Export {
		return n.Moves.CancelOne(job.Name), nil
	}
	owner := n.View().Node(job.Source)
	if owner == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	p, err := n.dialOwner(ctx, owner)
	if err != nil {
		return false, err
	}
	defer p.Close()
	answer, err := p.call("CLUSTER", "MIGRATION", "CANCEL", "ID", string(job.Name))
	return answer.Text == "1", err
}
