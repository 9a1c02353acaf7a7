package peers

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	meetRetryInterval = 250 * time.Millisecond
	minMeetTime       = time.Second
	prepareTimeout    = 5 * time.Second
)

// ErrNotAdmitted marks an error of Meet's prepare function after which it does not try again.
var ErrNotAdmitted = errors.New("the nodes cannot meet")

// Meet joins this node and the node at a bus address, and all nodes known to either, into one
// cluster. It returns immediately and keeps trying in the background for one node timeout. Each
// attempt starts with prepare. After its first call, the channel yields ErrNotAdmitted or nil.
func (m *Manager) Meet(ip string, busPort int, prepare func(context.Context) error) <-chan error {
	addr, deadline := joinAddr(ip, busPort), time.Now().Add(max(m.nodeTimeout(), minMeetTime))
	verdict := make(chan error, 1)
	m.tasks.Go(func() {
		for first := true; ; first = false {
			ctx, cancel := context.WithTimeout(m.ctx, prepareTimeout)
			err := prepare(ctx)
			cancel()
			if first {
				if errors.Is(err, ErrNotAdmitted) {
					verdict <- err
				}
				close(verdict)
			}
			if err == nil {
				err = m.exchanger.exchangeWith(m.ctx, addr, flagMeet, "")
			}
			if err == nil || m.ctx.Err() != nil {
				return
			}
			if endsMeet(err) || time.Now().After(deadline) {
				m.log.Warn("cluster: CLUSTER MEET failed", "addr", addr, "err", err)
				return
			}
			if wake.Sleep(m.ctx, meetRetryInterval) != nil {
				return
			}
		}
	})
	return verdict
}

// endsMeet reports whether another attempt would fail in the same way.
func endsMeet(err error) bool {
	return slices.ContainsFunc([]error{ErrNotAdmitted, gossip.ErrHandshake, topology.ErrForeign, topology.ErrOldRelease},
		func(final error) bool { return errors.Is(err, final) })
}
