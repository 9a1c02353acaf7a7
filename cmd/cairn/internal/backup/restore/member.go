package restore

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/slotshare"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// A Member prepares the data directory of one node of a cluster that starts from a backup. It runs
// before every start of the node. The members keep these invariants:
//
//  1. A restore starts only after every other node has reported that it is empty or restoring. An
//     unreachable node could belong to a cluster with newer data.
//  2. All members restore the point in time that the first one has chosen.
//  3. No directory is complete before all are restored, and a complete one has its slots.
type Member struct {
	Request
	Identities []string
	Dir        string
	ConfigFile string // the path of nodes.conf
	// Nodes lists the client addresses of all nodes, and Index is this node's position. The first
	// Shards nodes become the primaries.
	Nodes         []string
	Index, Shards int
	Client        *admin.Client
	// Wait limits how long another node may be unreachable.
	Wait time.Duration
}

// HasStore reports whether a server can start on the existing data in dir.
func HasStore(dir string) bool {
	return !datadir.IsFresh(vfs.Default, dir) && backup.CheckRestored(vfs.Default, dir) == nil
}

// Prepare restores the node's share of the backup, unless the node must start empty. The directory
// must not have a store.
func (m *Member) Prepare(ctx context.Context) error {
	reason := "this node is not one of the initial primaries"
	if m.Index < m.Shards {
		err := m.restore(ctx)
		if !errors.Is(err, errClusterExists) {
			return err
		}
		reason = err.Error()
	}
	if backup.CheckRestored(vfs.Default, m.Dir) != nil {
		return fmt.Errorf("%s holds an incomplete restore, but %s: empty the directory", m.Dir, reason)
	}
	fmt.Fprintf(m.Stdout, "nothing to restore: %s\n", reason)
	return nil
}

func (m *Member) restore(ctx context.Context) error {
	// The backup and its credentials may be gone once the cluster exists, so check for that first.
	if _, err := m.survey(ctx); err != nil {
		return err
	}
	src, err := OpenSource(m.URL, m.Identities)
	if err != nil {
		return err
	}
	j := NewJob(src.Bucket, src.Opener, m.Request)
	j.dir, j.req.Node = m.Dir, fmt.Sprintf("%d/%d", m.Index+1, m.Shards)
	if err := j.loadListing(ctx); err != nil {
		return err
	}
	state, want, err := j.resume()
	if err != nil {
		return err
	}
	own := memberStatus{Addr: m.Nodes[m.Index], Request: crc32.ChecksumIEEE(fmt.Appendln(nil, m.URL, m.At, m.Branch, m.TTL, m.Shards))}
	if state.Resumed {
		own.Time = state.Moment.UnixMilli()
	}
	// Every member plans, so that each reports an impossible request without waiting for the others.
	plan, err := repo.Plan(j.listing, want)
	if err == nil {
		err = j.checkPlan(ctx, j.listing, want, plan)
	}
	if err != nil {
		return err
	}
	r, err := startResponder(own)
	if err != nil {
		return err
	}
	defer r.stop()
	if own.Time, err = m.agreeOnTime(ctx, own, plan.Time); err != nil {
		return err
	}
	r.set(own)
	if want, err = m.share(ctx, j, want, time.UnixMilli(own.Time)); err != nil {
		return err
	}
	j.beforeFinish = func() error {
		own.Done = true
		r.set(own)
		if err := m.awaitRestored(ctx, own); err != nil {
			return err
		}
		return cluster.WriteInitialConfig(vfs.Default, m.ConfigFile, uint64(m.Index+1), want.Slots)
	}
	if err := j.restoreWithFallback(ctx, want, state); err != nil {
		return err
	}
	fmt.Fprintf(m.Stdout, "%s is ready, with %d slots\n", m.Dir, want.Slots.Len())
	return nil
}

// share narrows a target to this member's slots at the agreed time.
func (m *Member) share(ctx context.Context, j *Job, want repo.Target, agreed time.Time) (repo.Target, error) {
	if want.Cut == "" {
		want.Time = agreed
	}
	if err := j.loadListing(ctx); err != nil { // the time may come from a newer listing
		return want, err
	}
	plan, err := repo.Plan(j.listing, want)
	if err == nil {
		want.Slots = slotsOf(plan, slotshare.Share{Index: m.Index, Nodes: m.Shards})
	}
	return want, err
}
