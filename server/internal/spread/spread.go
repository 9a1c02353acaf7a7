// Package spread synchronizes a small state between the nodes of a cluster, without consensus. The
// owner of the state encodes it as text, and merges another node's text such that the order of
// merges does not matter.
//
// A node pushes its own changes to all reachable nodes. Nodes catch up on missed changes by syncing
// in pairs: when a node joins or reconnects, and periodically with a random peer. The protocol is:
//
//	caller → node: digest(8) of its text
//	node → caller: 1 if it has saved that text, which ends the exchange; otherwise 0 and its text
//	caller → node: the caller's text, merged with the node's
//	node → caller: 1 once it has applied and saved that, or 0 if it could not
//
// A text is preceded by its length(4, big endian).
package spread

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
)

// Options configure a Syncer.
type Options struct {
	Subject string // names the state in the log
	Cluster *cluster.Cluster
	// Dial opens a stream, which the other node passes to Serve.
	Dial func(context.Context, slotmap.NodeID) (net.Conn, error)
	// Text returns this node's state, which has at most MaxText bytes.
	Text    func() string
	MaxText int
	// Merge applies another node's state, and reports whether that has changed this node's.
	Merge func(text string) (changed bool)
	// Saved, if not nil, reports whether this node would still have all of a state after a restart.
	// Until it does, the other node repeats the sync.
	Saved  func(text string) bool
	Logger *slog.Logger
}

// Syncer synchronizes one state with the other nodes.
type Syncer struct {
	o    Options
	wake chan struct{} // pending has new entries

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
	// time between syncs with a random node.
	membershipCheckDelay = 100 * time.Millisecond
	syncRetryDelay       = time.Second
	syncIdleInterval     = time.Minute
	// maxJoinSyncs limits the nodes to sync with when many join at once, so that when a large
	// cluster starts, each node syncs with only some of the others. A node that learns of a change
	// in a sync then syncs with syncFanout more nodes.
	maxJoinSyncs = 8
	syncFanout   = 3
)

// New returns a Syncer. The caller must pass incoming streams to Serve, and call Run even if it has
// no state yet: other nodes do not retry a sync that this one has rejected while it was starting.
func New(o Options) *Syncer {
	if o.Saved == nil {
		o.Saved = func(string) bool { return true }
	}
	return &Syncer{o: o, wake: make(chan struct{}, 1), pending: make(map[slotmap.NodeID]bool)}
}

// Push sends a local change to all reachable nodes, and leaves it to the run loop to retry failed
// syncs.
func (s *Syncer) Push(ctx context.Context) {
	s.schedule(s.o.Cluster.Reachable()...)
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	s.syncPending(ctx)
	wake.Notify(s.wake)
}

// merge applies another node's text, and forwards a change to a few more nodes; see maxJoinSyncs.
func (s *Syncer) merge(text string) {
	if !s.o.Merge(text) {
		return
	}
	if others := s.o.Cluster.Reachable(); len(others) > maxJoinSyncs {
		s.scheduleRandom(others, syncFanout)
		wake.Notify(s.wake)
	}
}

func (s *Syncer) schedule(ids ...slotmap.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		s.pending[id] = true
	}
}

// scheduleRandom schedules a sync with up to limit randomly chosen nodes.
func (s *Syncer) scheduleRandom(ids []slotmap.NodeID, limit int) {
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	s.schedule(ids[:min(len(ids), limit)]...)
}

// takePending returns the nodes that are due for a sync, and clears the list.
func (s *Syncer) takePending() (ids []slotmap.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.pending {
		ids = append(ids, id)
	}
	clear(s.pending)
	return ids
}

// Run syncs with nodes that join, and periodically with others, until ctx is canceled.
func (s *Syncer) Run(ctx context.Context) {
	known := map[slotmap.NodeID]bool{}
	idle := time.NewTicker(syncIdleInterval)
	defer idle.Stop()
	for {
		changed := s.o.Cluster.ViewChanged()
		peers := s.o.Cluster.Reachable()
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
		var retry <-chan time.Time
		if !s.syncPending(ctx) {
			retry = time.After(syncRetryDelay)
		}
		if wake.Sleep(ctx, membershipCheckDelay) != nil {
			return
		}
		select {
		case <-changed:
		case <-s.wake:
		case <-retry:
		case <-idle.C:
			s.scheduleRandom(peers, 1)
		case <-ctx.Done():
			return
		}
	}
}

// syncPending syncs with all nodes that are due. It returns false if any sync must be retried.
func (s *Syncer) syncPending(ctx context.Context) (done bool) {
	sem := make(chan struct{}, syncConcurrency)
	var all sync.WaitGroup
	for _, id := range s.takePending() {
		all.Go(func() {
			sem <- struct{}{}
			defer func() { <-sem }()
			err := s.SyncWith(ctx, id)
			if err == nil || isStreamRejected(err) && ctx.Err() == nil {
				return
			}
			s.o.Logger.Debug("failed to sync with node", "subject", s.o.Subject, "node", id, "err", err)
			if o := s.o.Cluster.View().Node(id); o != nil && !o.Fail { // a failed node is synced when it reconnects
				s.schedule(id)
			}
		})
	}
	all.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.pending) == 0
}

// isStreamRejected reports whether err means that a node does not serve these streams yet. It will
// initiate a sync itself once it does.
func isStreamRejected(err error) bool {
	return errors.Is(err, gossip.ErrHandshake) && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, context.DeadlineExceeded)
}

var digestTable = crc64.MakeTable(crc64.ECMA)

func digestOf(text string) uint64 { return crc64.Checksum([]byte(text), digestTable) }

var errNotSaved = errors.New("the node has failed to apply or save the state")

// SyncWith runs the caller's side of the sync protocol. If it succeeds, this node has merged the
// other's state, and the other has saved this one's.
func (s *Syncer) SyncWith(ctx context.Context, id slotmap.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	conn, err := s.o.Dial(ctx, id)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, digestOf(s.o.Text()))); err != nil {
		return err
	}
	if same, err := readFlag(conn); err != nil || same {
		return err
	}
	text, err := readText(conn, s.o.MaxText)
	if err != nil {
		return err
	}
	s.merge(text)
	if err := writeText(conn, nil, s.o.Text()); err != nil {
		return err
	}
	if saved, err := readFlag(conn); err != nil || saved {
		return err
	}
	return errNotSaved
}

// Serve runs the responding side of the sync protocol.
func (s *Syncer) Serve(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(syncTimeout))
	var digest [8]byte
	if _, err := io.ReadFull(conn, digest[:]); err != nil {
		return
	}
	local := s.o.Text()
	if binary.BigEndian.Uint64(digest[:]) == digestOf(local) && s.o.Saved(local) {
		_, _ = conn.Write([]byte{1})
		return
	}
	if writeText(conn, []byte{0}, local) != nil {
		return
	}
	text, err := readText(conn, s.o.MaxText)
	if err != nil {
		return
	}
	s.merge(text)
	var saved byte
	if s.o.Saved(text) {
		saved = 1
	}
	_, _ = conn.Write([]byte{saved})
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
func readText(r io.Reader, limit int) (string, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return "", err
	}
	text, err := codec.ReadBody(r, nil, int(binary.BigEndian.Uint32(head[:])), limit)
	return string(text), err
}
