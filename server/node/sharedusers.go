package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/throttle"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
)

// The nodes of a cluster share users (acl.Shared). A node that is told of a change saves it, puts
// it in force, and tells all nodes that can be reached. A node gets the changes that it has missed
// by a comparison, which two nodes make when one of them comes or comes back, and some two from
// time to time:
//
//	caller → node: digest(8) of the text of all that is shared
//	node → caller: 1 if the node's own digest is the same, which ends it; else 0, and its text
//	caller → node: the text, with what the node has told
//	node → caller: 1 when that is in force
//
// A text is length(4, big endian) and as acl.Users.SharedText writes it. Nodes of earlier releases
// refuse the stream.
type sharedUsers struct {
	mu      sync.Mutex    // one change at a time, also while the disk works
	stirred chan struct{} // the cluster's nodes may have changed

	owedMu sync.Mutex
	owed   map[slotmap.NodeID]bool // those to compare with
}

const (
	sharedFile = "cluster-users.acl"
	// maxShared bounds the text of all users, in bytes.
	maxShared = 16 << 20
	// tellTimeout is how long a command waits for other nodes to have its change.
	tellTimeout = 2 * time.Second
	// compareTimeout bounds one comparison, compareAtOnce how many are made at a time.
	compareTimeout = 5 * time.Second
	compareAtOnce  = 16
	// lookPause is the least time between two looks at the cluster's nodes, retryPause the time
	// until a node that could not be told is tried again, restPause that between two comparisons
	// while nothing happens.
	lookPause  = 100 * time.Millisecond
	retryPause = time.Second
	restPause  = time.Minute
	// mostCome bounds the nodes that this one compares with when many come at once: when all nodes of
	// a large cluster start, each hears from some others. A node that has learned something in a
	// comparison compares with passOn more nodes.
	mostCome = 8
	passOn   = 3
)

// loadShared puts the users of the cluster, as the node knew them last, over those of its files.
func loadShared(conf *config.Config, users *acl.Users) error {
	if !conf.ClusterEnabled() {
		return nil
	}
	path := filepath.Join(conf.Dir(), sharedFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("can't read the cluster's users: %w", err)
	}
	said, err := users.ParseShared(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w (the other nodes have the cluster's users, too: without this file the node gets them from there)", path, err)
	}
	users.Merge(said)
	return nil
}

// startSharing has the node share users with the others.
func (n *Node) startSharing() {
	n.shared.stirred, n.shared.owed = make(chan struct{}, 1), make(map[slotmap.NodeID]bool)
	if password := n.Config.RequirePass(); password != "" && n.Users.OverrulesPassword(password) {
		n.Logger.Warn("requirepass has no effect: the default user is set for the whole cluster; change the password by cairn cluster acl")
	}
	if !n.Cluster.Protected() {
		return
	}
	n.Cluster.HandleUsers(n.serveUsers)
	n.Go(n.keepUsersAlike)
}

var errOpenBus = errors.New("whoever reaches the cluster bus could set users: protect it with cluster-bus-secret or tls-cluster first")

// ShareUsers puts in force what draft says of users: here, or not at all if that can't be saved,
// and then on the nodes that can be reached. The others get it when they are back.
//
// by is the client that asked for the change: its connection is left to the caller.
func (n *Node) ShareUsers(ctx context.Context, by *Client, draft func() ([]*acl.Shared, error)) ([]acl.Change, error) {
	if !n.Cluster.Protected() {
		return nil, errOpenBus
	}
	changes, err := n.saveDraft(by, draft)
	if err != nil {
		return nil, err
	}
	n.owe(n.Cluster.Reachable()...)
	ctx, cancel := context.WithTimeout(ctx, tellTimeout)
	defer cancel()
	n.compareOwed(ctx)
	n.stirUsers()
	return changes, nil
}

func (n *Node) saveDraft(by *Client, draft func() ([]*acl.Shared, error)) ([]acl.Change, error) {
	n.shared.mu.Lock()
	defer n.shared.mu.Unlock()
	said, err := draft()
	if err != nil {
		return nil, err
	}
	if err := n.saveShared(said...); err != nil {
		return nil, fmt.Errorf("the users can't be saved, and stay as they were: %w", err)
	}
	return n.enforce(said, by), nil
}

// hear puts in force what another node has told. It counts even if it can't be saved: a user may
// have lost rights.
func (n *Node) hear(text string) {
	n.shared.mu.Lock()
	defer n.shared.mu.Unlock()
	said, err := n.Users.ParseShared(text)
	if err != nil {
		n.Logger.Warn("another node has told of users that can't be set here", "err", err)
	}
	before := n.Users.SharedText(false)
	if n.Users.SharedText(false, said...) == before {
		return
	}
	if err := n.saveShared(said...); err != nil {
		n.Logger.Error("the cluster's users can't be saved", "err", err)
	}
	n.enforce(said, nil)
	if others := n.Cluster.Reachable(); len(others) > mostCome {
		n.oweSome(others, passOn)
		n.stirUsers()
	}
}

func (n *Node) enforce(said []*acl.Shared, by *Client) []acl.Change {
	changes := n.Users.Merge(said)
	n.UsersChanged(changes, by)
	for _, change := range changes {
		name := change.User.Name
		n.Logger.Info("a user was set for the cluster", "user", name, "deleted", change.After == nil)
		if n.Users.Curtailed(name) {
			n.Logger.Warn("a user has fewer rights on this node: its release lacks what the rules name", "user", name)
		}
	}
	return changes
}

// saveShared writes what is shared to its file, with what is said besides. The caller holds
// shared.mu.
func (n *Node) saveShared(said ...*acl.Shared) error {
	text := n.Users.SharedText(true, said...)
	if len(text) > maxShared {
		return fmt.Errorf("they would take more than %d MiB", maxShared>>20)
	}
	path := filepath.Join(n.Config.Dir(), sharedFile)
	f, err := os.OpenFile(path, os.O_CREATE, 0o600) // has password hashes; ReplaceFile keeps the mode
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), config.ReplaceFile(path, text))
}

// keepOwn notes that the node's own files have been given the users as they are here.
func (n *Node) keepOwn() error {
	n.shared.mu.Lock()
	defer n.shared.mu.Unlock()
	if !n.Users.KeepOwn() {
		return nil
	}
	return n.saveShared()
}

// Unshare forgets the cluster's users when the node has left the cluster. They stay until the next
// start, unless they are saved.
func (n *Node) Unshare() error {
	n.shared.mu.Lock()
	defer n.shared.mu.Unlock()
	n.Users.Unshare()
	err := os.Remove(filepath.Join(n.Config.Dir(), sharedFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// stirUsers has the node look at the cluster's members again.
func (n *Node) stirUsers() {
	select {
	case n.shared.stirred <- struct{}{}:
	default:
	}
}

func (n *Node) owe(ids ...slotmap.NodeID) {
	n.shared.owedMu.Lock()
	defer n.shared.owedMu.Unlock()
	for _, id := range ids {
		n.shared.owed[id] = true
	}
}

// oweSome owes a comparison to some of the nodes, of which there may be many.
func (n *Node) oweSome(ids []slotmap.NodeID, most int) {
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	n.owe(ids[:min(len(ids), most)]...)
}

// takeOwed returns the nodes that are owed a comparison, and clears the list.
func (n *Node) takeOwed() (ids []slotmap.NodeID) {
	n.shared.owedMu.Lock()
	defer n.shared.owedMu.Unlock()
	for id := range n.shared.owed {
		ids = append(ids, id)
	}
	clear(n.shared.owed)
	return ids
}

// keepUsersAlike compares with nodes that come, and with others from time to time, until the node
// ends.
func (n *Node) keepUsersAlike() {
	known := map[slotmap.NodeID]bool{}
	for {
		peers := n.Cluster.Reachable()
		now := make(map[slotmap.NodeID]bool, len(peers))
		var come []slotmap.NodeID
		for _, id := range peers {
			now[id] = true
			if !known[id] {
				come = append(come, id)
			}
		}
		known = now
		n.oweSome(come, mostCome)
		pause := restPause
		if !n.compareOwed(n.ctx) {
			pause = retryPause
		}
		if throttle.Sleep(n.ctx, lookPause) != nil {
			return
		}
		select {
		case <-n.shared.stirred:
		case <-time.After(pause):
			if pause == restPause && len(peers) > 0 {
				n.owe(peers[rand.IntN(len(peers))])
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// compareOwed compares with all nodes that are owed a comparison. It returns false if one has to be
// tried again.
func (n *Node) compareOwed(ctx context.Context) (done bool) {
	places := make(chan struct{}, compareAtOnce)
	var all sync.WaitGroup
	for _, id := range n.takeOwed() {
		all.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			err := n.compareUsers(ctx, id)
			if err == nil || refused(err) {
				return
			}
			n.Logger.Debug("users can't be compared with a node's", "node", id, "err", err)
			if o := n.View().Node(id); o != nil && !o.Fail { // else it is owed that when it is back
				n.owe(id)
			}
		})
	}
	all.Wait()
	n.shared.owedMu.Lock()
	defer n.shared.owedMu.Unlock()
	return len(n.shared.owed) == 0
}

// refused reports whether a node serves no such streams: it has an earlier release, or just starts,
// and then compares by itself.
func refused(err error) bool {
	return errors.Is(err, gossip.ErrHandshake) && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, context.DeadlineExceeded)
}

var digestTable = crc64.MakeTable(crc64.ECMA)

func digestOf(text string) uint64 { return crc64.Checksum([]byte(text), digestTable) }

// compareUsers is the caller's side.
func (n *Node) compareUsers(ctx context.Context, id slotmap.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	conn, err := n.Cluster.DialUsers(ctx, id)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, digestOf(n.Users.SharedText(false)))); err != nil {
		return err
	}
	if same, err := readMark(conn); err != nil || same {
		return err
	}
	text, err := readText(conn)
	if err != nil {
		return err
	}
	n.hear(text)
	if err := writeText(conn, nil, n.Users.SharedText(false)); err != nil {
		return err
	}
	_, err = readMark(conn)
	return err
}

// serveUsers is the other side.
func (n *Node) serveUsers(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(compareTimeout))
	var digest [8]byte
	if _, err := io.ReadFull(conn, digest[:]); err != nil {
		return
	}
	mine := n.Users.SharedText(false)
	if binary.BigEndian.Uint64(digest[:]) == digestOf(mine) {
		_, _ = conn.Write([]byte{1})
		return
	}
	if writeText(conn, []byte{0}, mine) != nil {
		return
	}
	if text, err := readText(conn); err == nil {
		n.hear(text)
		_, _ = conn.Write([]byte{1})
	}
}

func readMark(r io.Reader) (set bool, err error) {
	var mark [1]byte
	_, err = io.ReadFull(r, mark[:])
	return mark[0] == 1, err
}

func writeText(w io.Writer, before []byte, text string) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(before, uint32(len(text))), text...))
	return err
}

// readText lets its buffer grow with what arrives, so that a length alone costs nothing.
func readText(r io.Reader) (string, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return "", err
	}
	size := int64(binary.BigEndian.Uint32(head[:]))
	if size > maxShared {
		return "", fmt.Errorf("the users of another node take %d bytes", size)
	}
	text, err := io.ReadAll(io.LimitReader(r, size))
	if err == nil && int64(len(text)) < size {
		err = io.ErrUnexpectedEOF
	}
	return string(text), err
}
