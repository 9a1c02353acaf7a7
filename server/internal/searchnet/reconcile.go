package searchnet

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// checkInterval is how often a node checks for new, returning and promoted primaries, and
	// reconcileInterval how often it compares catalogs with the others.
	checkInterval     = 250 * time.Millisecond
	reconcileInterval = 30 * time.Second
	// exchangeTimeout limits one exchange of catalogs, so that a node that hangs delays a definition
	// only briefly.
	exchangeTimeout = 2 * time.Second
	// replicaTimeout is how long a definition waits for a replica to receive it in its log.
	replicaTimeout = 500 * time.Millisecond
)

// peerEpoch identifies a primary's term.
type peerEpoch struct {
	id    slotmap.NodeID
	epoch uint64
}

// reconcileLoop keeps the catalogs of the primaries equal. A node with an empty catalog initiates
// no exchange. The nodes that have definitions contact it instead.
func (s *Service) reconcileLoop() {
	due := map[peerEpoch]time.Time{}
	for wake.Sleep(s.ctx, checkInterval) == nil {
		s.pool.discard(func(_ slotmap.NodeID, l *link) bool { return time.Since(l.idleSince) > maxLinkIdle })
		if !s.o.Cluster.Serving() {
			clear(due)
			continue
		}
		next := map[peerEpoch]time.Time{}
		var peers []*cluster.Node
		for _, n := range s.peers(true) {
			key := peerEpoch{n.ID, n.Epoch}
			if next[key] = due[key]; !time.Now().Before(due[key]) {
				peers = append(peers, n)
			}
		}
		if due = next; len(peers) == 0 {
			continue
		}
		errs := make([]error, len(peers))
		if len(s.entries()) > 0 {
			errs = s.reconcileWith(s.ctx, peers)
		}
		for i, n := range peers {
			if errs[i] == nil {
				due[peerEpoch{n.ID, n.Epoch}] = time.Now().Add(reconcileInterval)
			}
		}
	}
}

// peers returns the other primaries, or the other replicas, that are reachable.
func (s *Service) peers(primaries bool) (nodes []*cluster.Node) {
	for _, n := range s.view().Nodes() {
		if !n.Myself && (n.Primary == "") == primaries && !n.Fail && !n.Suspected {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// eachPeer calls fn for all nodes concurrently, with a timeout, and returns the errors by position.
func (s *Service) eachPeer(ctx context.Context, nodes []*cluster.Node, fn func(context.Context, slotmap.NodeID) error) []error {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			defer guard.Recover(&errs[i])
			errs[i] = fn(ctx, n.ID)
		})
	}
	wg.Wait()
	for i, n := range nodes {
		if errs[i] = s.logPanic(errs[i]); errs[i] != nil {
			s.log.Debug("search: failed to send index definitions to node; retrying later", "node", n.ID, "err", errs[i])
		}
	}
	return errs
}

// reconcile exchanges catalogs with all reachable primaries.
func (s *Service) reconcile(ctx context.Context) {
	if s.view().Self().Primary == "" {
		s.reconcileWith(ctx, s.peers(true))
	}
}

func (s *Service) reconcileWith(ctx context.Context, nodes []*cluster.Node) []error {
	if len(nodes) == 0 {
		return nil
	}
	sum := digestOf(s.entries())
	return s.eachPeer(ctx, nodes, func(ctx context.Context, id slotmap.NodeID) error { return s.exchangeCatalogs(ctx, id, sum) })
}

// BeforeMove gives the target of a slot migration this node's definitions, so that it indexes the
// keys as they arrive. If that fails, the target learns of them later and backfills.
func (s *Service) BeforeMove(ctx context.Context, to slotmap.NodeID) {
	if n := s.view().Node(to); n != nil && len(s.entries()) > 0 {
		s.reconcileWith(ctx, []*cluster.Node{n})
	}
}

// exchangeCatalogs leaves both nodes with the greater version of every name.
func (s *Service) exchangeCatalogs(ctx context.Context, with slotmap.NodeID, sum *digest) error {
	res, err := s.call(ctx, with, &request{Op: opCompare, Digest: sum})
	if err != nil || res.Same {
		return err
	}
	if err := s.merge(ctx, res.Entries, true); err != nil {
		return err
	}
	if missing := newer(s.entries(), res.Entries); len(missing) > 0 {
		_, err = s.call(ctx, with, &request{Op: opMerge, Entries: missing, Missed: true})
	}
	return err
}

func (s *Service) compare(ctx context.Context, sum *digest) (res *response, err error) {
	res = &response{}
	return res, s.withStore(ctx, func(_ context.Context, a *attachment) error {
		entries := a.indexes.Entries()
		if res.Same = *digestOf(entries) == *sum; !res.Same {
			res.Entries = entries
		}
		return nil
	})
}

// distribute sends new entries to the other primaries, and then waits for the replicas to have
// them, so that the next command may go to any node. A node that misses them reconciles later.
func (s *Service) distribute(ctx context.Context, c committed) {
	for _, primaries := range []bool{true, false} {
		s.eachPeer(ctx, s.peers(primaries), func(ctx context.Context, id slotmap.NodeID) error { return s.send(ctx, id, c) })
	}
}

// merge stores those entries that are newer than this node's. missed is set if other nodes have had
// them for a while; see index.Manager.PutMissedLocked.
func (s *Service) merge(ctx context.Context, entries []index.Entry, missed bool) error {
	return s.withStore(ctx, func(ctx context.Context, a *attachment) error {
		missing := slices.DeleteFunc(slices.Clone(entries), a.has)
		if len(missing) == 0 {
			return nil
		}
		if s.view().Self().Primary != "" {
			return a.awaitEntries(ctx, missing)
		}
		put := a.indexes.PutLocked
		if missed {
			put = a.indexes.PutMissedLocked
		}
		return s.writeCatalog(ctx, a, func(t *engine.Txn) error { return put(t, missing...) })
	})
}

// writeCatalog commits the changes that write makes under the world lock, and waits until they are
// final.
func (s *Service) writeCatalog(ctx context.Context, a *attachment, write func(*engine.Txn) error) error {
	t := a.store.NewTxn()
	defer t.Discard()
	if err := s.lockForWrite(ctx, a.store, t, nil, t.LockWorld); err != nil {
		return err
	}
	if err := write(t); err != nil {
		return err
	}
	if err := t.Commit(); err != nil {
		return err
	}
	return s.o.Host.WaitFinal(ctx, a.store, t.Barrier())
}

// has reports whether the catalog holds e or a newer version.
func (a *attachment) has(e index.Entry) bool {
	known, ok := a.indexes.Entry(e.DB, e.Name)
	return ok && known.Version.Compare(e.Version) >= 0
}

func (a *attachment) awaitEntries(ctx context.Context, entries []index.Entry) error {
	for retry := (backoff{}); ; {
		if entries = slices.DeleteFunc(entries, a.has); len(entries) == 0 {
			return nil
		}
		if !retry.wait(ctx, replicaTimeout) {
			return errNotServed
		}
	}
}

// newer returns the entries of ours that theirs lacks, or has in an older version.
func newer(ours, theirs []index.Entry) (entries []index.Entry) {
	type name struct {
		db   int
		name string
	}
	versions := make(map[name]index.Version, len(theirs))
	for _, e := range theirs {
		versions[name{e.DB, e.Name}] = e.Version
	}
	for _, e := range ours {
		if v, ok := versions[name{e.DB, e.Name}]; !ok || e.Version.Compare(v) > 0 {
			entries = append(entries, e)
		}
	}
	return entries
}

// digestOf summarizes the names and versions of a catalog, regardless of their order.
func digestOf(entries []index.Entry) *digest {
	var sum digest
	var buf []byte
	for _, e := range entries {
		buf = fmt.Appendf(buf[:0], "%d %d %q %s", e.DB, e.Version.Counter, e.Version.Node, e.Name)
		for i, b := range sha256.Sum256(buf) {
			sum[i] ^= b
		}
	}
	return &sum
}
