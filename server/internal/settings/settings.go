// Package settings keeps the cluster-wide directives (config.ClusterWide) equal on all nodes.
// Package config versions and saves the values, and package spread carries them.
//
// A change reads from a quorum of the voters first, so that its version is the highest regardless
// of clock skew, and succeeds once a quorum has saved it. A lease needs the values of a quorum
// (epoch.Settings), so a primary has every change that had succeeded when it last renewed.
package settings

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/spread"
)

// Options configure a Manager.
type Options struct {
	Config  *config.Config
	Cluster *cluster.Cluster
	// Pinned calls fn while the store cannot be replaced, which the watchers of Config require.
	Pinned func(fn func())
	Logger *slog.Logger
}

// Manager synchronizes a node's cluster-wide directives with the other nodes.
type Manager struct {
	o     Options
	peers *spread.Syncer
	// followMu orders the changes of Config's cluster.
	followMu wake.Mutex
	followed slotmap.NodeID
}

const (
	maxText = 64 << 10
	// quorumTimeout is how long unresponsive voters can delay each phase of a change.
	quorumTimeout = 2 * time.Second
	// A joining node asks up to joinPeers nodes for the values, with a pause that grows from
	// firstJoinPause to lastJoinPause.
	joinPeers      = 8
	firstJoinPause = 50 * time.Millisecond
	lastJoinPause  = time.Minute
)

// Start starts to answer other nodes. The caller must call Run.
func Start(o Options) *Manager {
	m := &Manager{o: o}
	m.peers = spread.New(spread.Options{
		Subject: "directives", Cluster: o.Cluster, Dial: o.Cluster.DialSettings, MaxText: maxText,
		Text: m.text, Merge: m.merge, Saved: o.Config.SavedClusterValues, Logger: o.Logger,
	})
	m.logSaveError(o.Config.ResumeCluster(string(o.Cluster.Membership().Cluster)))
	m.follow()
	o.Cluster.HandleSettings(m.peers.Serve)
	return m
}

// Run synchronizes the directives until ctx is canceled.
func (m *Manager) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.peers.Run(ctx) })
	wg.Go(func() { m.o.Cluster.MergeVoterSettings(ctx, func(text string) { m.merge(text) }) })
	var joining slotmap.NodeID
	for {
		changed := m.o.Cluster.ViewChanged()
		if id := m.follow().Cluster; id != joining {
			joining = id
			wg.Go(func() { m.join(ctx, id) })
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// follow informs Config of the node's cluster.
func (m *Manager) follow() cluster.Membership {
	m.followMu.Lock()
	defer m.followMu.Unlock()
	in := m.o.Cluster.Membership()
	if in.Cluster == "" || in.Cluster == m.followed {
		return in
	}
	m.followed = in.Cluster
	// A member without saved values was upgraded and keeps its own, unless it was still joining.
	joining := m.o.Config.AwaitsClusterValues(string(in.Cluster))
	err := m.o.Config.JoinCluster(string(in.Cluster))
	if in.Established && !joining {
		err = m.o.Config.InitClusterValues()
	}
	m.logSaveError(err)
	return in
}

// Leave discards the cluster's versions after the node has left it.
func (m *Manager) Leave() error {
	m.followMu.Lock()
	defer m.followMu.Unlock()
	m.followed = ""
	return m.o.Config.JoinCluster("")
}

// join obtains the cluster's values. If no node has any, those of a shard's primary apply.
func (m *Manager) join(ctx context.Context, id slotmap.NodeID) {
	c := m.o.Cluster
	for pause := firstJoinPause; id != "" && m.follow().Cluster == id && !m.o.Config.HasClusterValues(); pause = min(2*pause, lastJoinPause) {
		peers := c.Reachable()
		rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
		asked := peers[:min(len(peers), joinPeers)]
		if m.syncWith(ctx, asked, len(asked)) && c.Leads() && len(c.View().Self().Slots) > 0 {
			m.logSaveError(m.o.Config.InitClusterValues())
		}
		if wake.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func (m *Manager) logSaveError(err error) {
	if err != nil {
		m.o.Logger.Error("failed to save the cluster-wide directives", "err", err)
	}
}

func (m *Manager) text() string {
	m.follow()
	return m.o.Config.ClusterValues()
}

func (m *Manager) merge(text string) (merged bool) {
	var changed []config.Change
	var err error
	m.follow()
	m.o.Pinned(func() { changed, merged, err = m.o.Config.MergeClusterValues(text) })
	for _, c := range changed {
		notice.Log(m.o.Logger, "adopted the cluster's value of a directive", "directive", c.Name, "value", c.Value, "previous", c.Previous)
	}
	if err != nil {
		m.o.Logger.Error("failed to apply or save the cluster-wide directives", "err", err)
	}
	return merged
}

// Errors of Change.
var (
	ErrNoQuorum    = errors.New("the directive has one value per cluster, and a majority of the voters is unreachable, starting, not upgraded or unable to save it; nothing was changed")
	ErrUnconfirmed = errors.New("the value is set on this node, but a majority of the voters has not saved it; it spreads when they are available")
)

// Covers reports whether setting the name/value pairs changes the whole cluster. m may be nil.
func (m *Manager) Covers(pairs [][2]string) bool {
	return m != nil && slices.ContainsFunc(pairs, func(p [2]string) bool { return config.ClusterWide(p[0]) }) && m.o.Cluster.Formed()
}

// Change calls set, which changes Config, and applies the cluster-wide directives among its changes
// on all reachable nodes. The caller must not have pinned the store.
func (m *Manager) Change(ctx context.Context, set func() error) (err error) {
	if !m.syncWithQuorum(ctx) {
		return ErrNoQuorum
	}
	if m.o.Pinned(func() { err = set() }); err != nil {
		return err
	}
	m.peers.Push(ctx)
	if !m.syncWithQuorum(ctx) {
		return ErrUnconfirmed
	}
	return nil
}

func (m *Manager) syncWithQuorum(ctx context.Context) bool {
	voters := m.follow().Voters
	return m.syncWith(ctx, voters, len(voters)/2+1)
}

// syncWith syncs with the given nodes, until the needed number of them agree with this one.
func (m *Manager) syncWith(ctx context.Context, ids []slotmap.NodeID, needed int) bool {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	synced := make(chan bool, len(ids))
	for _, id := range ids {
		wg.Go(func() { synced <- id == m.o.Cluster.View().Self().ID || m.peers.SyncWith(ctx, id) == nil })
	}
	for left := len(ids); needed > 0 && left >= needed; left-- {
		if <-synced {
			needed--
		}
	}
	return needed == 0
}
