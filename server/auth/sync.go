package auth

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc64"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/codec"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/acl"
)

// syncer synchronizes cluster-wide users (acl.Shared) between nodes. A node that receives a
// change saves it, applies it, and pushes it to all reachable nodes. Nodes catch up on missed
// changes by syncing in pairs: when a node joins or reconnects, and periodically with a random
// peer. The protocol is:
//
//	caller → node: digest(8) of the text of all shared users
//	node → caller: 1 if its own digest matches, which ends the exchange; otherwise 0 and its text
//	caller → node: the caller's text, merged with the node's
//	node → caller: 1 once that has been applied
//
// A text is length(4, big endian) followed by the output of acl.Users.SharedText.
type syncer struct {
	users   *acl.Users
	cluster *cluster.Cluster
	logger  *slog.Logger
	merge   func(text string) // applies the users received from another node
	wake    chan struct{}     // cluster membership may have changed

	mu      sync.Mutex
	pending map[slotmap.NodeID]bool // nodes to sync with
}

const (
	// pushTimeout is how long a command waits for other nodes to receive its change.
	pushTimeout = 2 * time.Second
	// syncTimeout bounds one sync, and syncConcurrency the number of concurrent syncs.
	syncTimeout     = 5 * time.Second
	syncConcurrency = 16
	// membershipCheckDelay is the minimum time between two checks of cluster membership.
	// syncRetryDelay is the delay before retrying a failed sync, and syncIdleInterval the
	// time between syncs when nothing changes.
	membershipCheckDelay = 100 * time.Millisecond
	syncRetryDelay       = time.Second
	syncIdleInterval     = time.Minute
	// maxJoinSyncs limits the nodes to sync with when many join at once, so that when a large
	// cluster starts, each node syncs with only some of the others. A node that learns of a change
	// in a sync then syncs with syncFanout more nodes.
	maxJoinSyncs = 8
	syncFanout   = 3
)

func newSyncer(o Options, merge func(text string)) *syncer {
	return &syncer{
		users: o.Users, cluster: o.Cluster, logger: o.Logger, merge: merge,
		wake: make(chan struct{}, 1), pending: make(map[slotmap.NodeID]bool),
	}
}

// push sends a local change to all reachable nodes, and leaves it to the run loop to retry failed
// syncs.
func (s *syncer) push(ctx context.Context) {
	s.schedule(s.cluster.Reachable()...)
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	s.syncPending(ctx)
	wake.Notify(s.wake)
}

// spread forwards a change from another node to a few more; see maxJoinSyncs.
func (s *syncer) spread() {
	if others := s.cluster.Reachable(); len(others) > maxJoinSyncs {
		s.scheduleRandom(others, syncFanout)
		wake.Notify(s.wake)
	}
}

func (s *syncer) schedule(ids ...slotmap.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		s.pending[id] = true
	}
}

// scheduleRandom schedules a sync with up to limit randomly chosen nodes.
func (s *syncer) scheduleRandom(ids []slotmap.NodeID, limit int) {
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	s.schedule(ids[:min(len(ids), limit)]...)
}

// takePending returns the nodes that are due for a sync, and clears the list.
func (s *syncer) takePending() (ids []slotmap.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.pending {
		ids = append(ids, id)
	}
	clear(s.pending)
	return ids
}

// run syncs with nodes that join, and periodically with others, until ctx is canceled.
func (s *syncer) run(ctx context.Context) {
	known := map[slotmap.NodeID]bool{}
	for {
		peers := s.cluster.Reachable()
		now := make(map[slotmap.NodeID]bool, len(peers))
		var joined []slotmap.NodeID
		for _, id := range peers {
			now[id] = true
			if !known[id] {
				joined = append(joined, id)
			}
		}
		known = now
		s.scheduleRandom(joined, maxJoinSyncs)
		pause := syncIdleInterval
		if !s.syncPending(ctx) {
			pause = syncRetryDelay
		}
		if wake.Sleep(ctx, membershipCheckDelay) != nil {
			return
		}
		select {
		case <-s.wake:
		case <-time.After(pause):
			if pause == syncIdleInterval && len(peers) > 0 {
				s.schedule(peers[rand.IntN(len(peers))])
			}
		case <-ctx.Done():
			return
		}
	}
}

// syncPending syncs with all nodes that are due. It returns false if any sync must be retried.
func (s *syncer) syncPending(ctx context.Context) (done bool) {
	sem := make(chan struct{}, syncConcurrency)
	var all sync.WaitGroup
	for _, id := range s.takePending() {
		all.Go(func() {
			sem <- struct{}{}
			defer func() { <-sem }()
			err := s.syncWith(ctx, id)
			if err == nil || isStreamRejected(err) {
				return
			}
			s.logger.Debug("failed to sync users with node", "node", id, "err", err)
			if o := s.cluster.View().Node(id); o != nil && !o.Fail { // a failed node is synced when it reconnects
				s.schedule(id)
			}
		})
	}
	all.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.pending) == 0
}

// isStreamRejected reports whether err means that a node does not serve user sync streams. It
// is still starting, and will initiate a sync itself.
func isStreamRejected(err error) bool {
	return errors.Is(err, gossip.ErrHandshake) && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, context.DeadlineExceeded)
}

var digestTable = crc64.MakeTable(crc64.ECMA)

func digestOf(text string) uint64 { return crc64.Checksum([]byte(text), digestTable) }

// syncWith runs the caller's side of the sync protocol.
func (s *syncer) syncWith(ctx context.Context, id slotmap.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	conn, err := s.cluster.DialUsers(ctx, id)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, digestOf(s.users.SharedText(false)))); err != nil {
		return err
	}
	if same, err := readFlag(conn); err != nil || same {
		return err
	}
	text, err := readText(conn)
	if err != nil {
		return err
	}
	s.merge(text)
	if err := writeText(conn, nil, s.users.SharedText(false)); err != nil {
		return err
	}
	_, err = readFlag(conn)
	return err
}

// serve runs the responding side of the sync protocol.
func (s *syncer) serve(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(syncTimeout))
	var digest [8]byte
	if _, err := io.ReadFull(conn, digest[:]); err != nil {
		return
	}
	local := s.users.SharedText(false)
	if binary.BigEndian.Uint64(digest[:]) == digestOf(local) {
		_, _ = conn.Write([]byte{1})
		return
	}
	if writeText(conn, []byte{0}, local) != nil {
		return
	}
	if text, err := readText(conn); err == nil {
		s.merge(text)
		_, _ = conn.Write([]byte{1})
	}
}

func readFlag(r io.Reader) (set bool, err error) {
	var mark [1]byte
	_, err = io.ReadFull(r, mark[:])
	return mark[0] == 1, err
}

func writeText(w io.Writer, before []byte, text string) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(before, uint32(len(text))), text...))
	return err
}

// readText reads a length-prefixed text.
func readText(r io.Reader) (string, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return "", err
	}
	text, err := codec.ReadBody(r, nil, int(binary.BigEndian.Uint32(head[:])), maxShared)
	return string(text), err
}
