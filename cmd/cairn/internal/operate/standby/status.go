package standby

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
)

// The states of a standby.
const (
	Copying      = "copying"      // slots are being copied, or it is catching up
	Live         = "live"         // it is complete, and at most maxLiveLag behind
	Disconnected = "disconnected" // it has no writer, or the writer cannot reach the active cluster
)

// maxLiveLag allows for a few missed saves.
const maxLiveLag = 5 * time.Second

// Status describes a cluster's part in a pair. Only a standby has the fields from State on.
type Status struct {
	Role      string `json:"role"`
	ClusterID string `json:"cluster_id"`
	PeerID    string `json:"peer_id,omitempty"`
	State     string `json:"state,omitempty"`
	LagMillis *int64 `json:"lag_ms,omitempty"`
	// Problem is the reason why functions, indexes or users are not being copied.
	Problem string `json:"problem,omitempty"`
}

// Status asks all primaries for the cluster's status.
func (c *Cluster) Status(ctx context.Context) (Status, error) {
	r, err := c.record(ctx)
	status := Status{Role: r.role.String(), ClusterID: c.ID, PeerID: r.peer}
	if err != nil || r.role != epoch.RoleStandby {
		return status, err
	}
	s, err := c.progress(ctx, r.peer, r.term)
	status.State, status.LagMillis, status.Problem = s.state(), new(s.lag.Milliseconds()), s.Problem
	return status, err
}

func (s *saved) state() string {
	switch {
	case !s.Connected || s.age > maxLiveLag:
		return Disconnected
	case !s.Complete || s.Copying || s.lag > maxLiveLag:
		return Copying
	}
	return Live
}

// Err returns an error if the cluster is fenced, or is a standby that is not live.
func (s *Status) Err() error {
	switch {
	case s.Role == epoch.RoleFenced.String():
		return errors.New("the cluster rejects writes: if no switchover or rejoin is running, repeat that command")
	case s.State == Disconnected:
		return errors.New("the standby is disconnected: cairn standby run is stopped, fails, or cannot reach the active cluster")
	case s.State == Copying:
		return errors.New("the standby has not caught up yet")
	case s.Problem != "":
		return fmt.Errorf("the standby is incomplete: %s", s.Problem)
	}
	return nil
}
