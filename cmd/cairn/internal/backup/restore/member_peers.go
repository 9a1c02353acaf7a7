package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/wake"
)

// The pause between two surveys doubles from minSurveyPause to maxSurveyPause.
const (
	minSurveyPause = 50 * time.Millisecond
	maxSurveyPause = 2 * time.Second
)

var errClusterExists = errors.New("the cluster already exists")

// peer is what a Member knows about another node.
type peer struct {
	addr    string
	primary bool          // it must restore a share
	err     error         // why neither a Member nor a server responds
	status  *memberStatus // set if a Member responds
	stage   admin.Stage   // set if a server responds
}

// survey queries the other nodes. It returns errClusterExists if one of them is in a cluster.
func (m *Member) survey(ctx context.Context) (peers []*peer, err error) {
	var wg sync.WaitGroup
	for i, addr := range m.Nodes {
		if i == m.Index {
			continue
		}
		p := &peer{addr: addr, primary: i < m.Shards}
		peers = append(peers, p)
		wg.Go(func() {
			if node := m.Client.Node(ctx, addr); node.Err == nil {
				p.stage = node.Stage()
			} else if p.status = queryMember(ctx, addr, m.Client.Timeout); p.status == nil {
				p.err = node.Err
			}
		})
	}
	wg.Wait()
	for _, p := range peers {
		if p.stage == admin.StageMember {
			return nil, fmt.Errorf("%w (%s is a member)", errClusterExists, p.addr)
		}
	}
	return peers, nil
}

// obstacle returns why the peer prevents the restore that own describes, or nil.
func (p *peer) obstacle(own memberStatus) error {
	const startOver = "to start over, empty the data directories of all nodes"
	switch {
	case p.err != nil:
		return fmt.Errorf("%s does not respond, and a restore needs all nodes: %w", p.addr, p.err)
	case p.status == nil && p.stage == admin.StageEmpty && p.primary:
		return fmt.Errorf("%s has started without its share of the backup; %s", p.addr, startOver)
	case p.status == nil && p.stage == admin.StageUnjoined && (!p.primary || own.Time == 0):
		return fmt.Errorf("%s already has data; %s", p.addr, startOver)
	case p.status == nil:
	case p.status.Request != own.Request:
		return fmt.Errorf("%s restores with other arguments", p.addr)
	case p.status.Time != 0 && own.Time != 0 && p.status.Time != own.Time:
		return fmt.Errorf("%s restores another point in time; %s", p.addr, startOver)
	}
	return nil
}

// await surveys the peers until none is an obstacle and pending returns "". Only obstacles count
// towards m.Wait, because the restore of a peer can take any time.
func (m *Member) await(ctx context.Context, own memberStatus, pending func([]*peer) string) error {
	deadline, reported := time.Now().Add(m.Wait), ""
	for pause := minSurveyPause; ; pause = min(2*pause, maxSurveyPause) {
		peers, err := m.survey(ctx)
		if err != nil {
			return err
		}
		for _, p := range peers {
			err = cmp.Or(err, p.obstacle(own))
		}
		var reason string
		switch {
		case err == nil:
			deadline, reason = time.Now().Add(m.Wait), pending(peers)
		case time.Now().After(deadline):
			return err
		default:
			reason = err.Error()
		}
		if reason == "" {
			return nil
		}
		if reason != reported {
			reported = reason
			fmt.Fprintln(m.Stderr, "waiting: "+reason)
		}
		if err := wake.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// agreeOnTime returns the time that any member is already restoring, or else the first member's
// proposal.
func (m *Member) agreeOnTime(ctx context.Context, own memberStatus, proposal time.Time) (agreed int64, err error) {
	agreed = own.Time
	err = m.await(ctx, own, func(peers []*peer) string {
		for _, p := range peers {
			if p.status != nil {
				agreed = cmp.Or(agreed, p.status.Time)
			}
		}
		if agreed == 0 && m.Index > 0 {
			return m.Nodes[0] + " has not chosen the point in time yet"
		}
		return ""
	})
	return cmp.Or(agreed, proposal.UnixMilli()), err
}

// awaitRestored waits until all other primaries have restored their shares.
func (m *Member) awaitRestored(ctx context.Context, own memberStatus) error {
	return m.await(ctx, own, func(peers []*peer) string {
		for _, p := range peers {
			if p.status != nil && !p.status.Done {
				return p.addr + " is still restoring"
			}
		}
		return ""
	})
}
