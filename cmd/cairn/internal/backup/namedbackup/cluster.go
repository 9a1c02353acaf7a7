package namedbackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// A named backup of a cluster takes four steps, and their order makes it consistent: each shard
// starts a snapshot; a cut (one offset in each shard's log) is taken after all snapshots have
// started; the snapshots and logs are uploaded; and finally the cut is stored under its name.

const (
	// cutPause is the longest that a cut pauses a shard's writes, and cutTries is the minimum
	// number of attempts.
	cutPause = 250 * time.Millisecond
	cutTries = 12
	// cutTimeout is how long a cut is retried.
	cutTimeout = 10 * time.Second
	// backupTries is the number of attempts at the whole backup if failovers interrupt it.
	backupTries    = 3
	requestTimeout = 5 * time.Second
)

// errShardChanged means that a failover or a lost connection invalidated the current attempt.
var errShardChanged = errors.New("a shard changed during the backup")

// clusterBackup is one attempt to back up a cluster.
type clusterBackup struct {
	req     Request
	monitor *monitor
	shards  []*shardBackup
	// skipped is the error of a node that could not be queried, which may explain a missing shard.
	skipped error
}

// shardBackup is one shard's state in a clusterBackup.
type shardBackup struct {
	slots   string
	primary *wire.Conn
	members []string
	// snapshotter is the connection to the member that takes the snapshot and reports its progress.
	snapshotter *wire.Conn
	status      jobStatus
	position    repo.CutLine
	slotMapID   string // identifies the primary's slot map
	shardCount  int64  // number of shards that own slots in that map
	wall        int64
}

// backUpCluster coordinates the backup of a cluster, and starts again if a shard changes meanwhile.
func backUpCluster(ctx context.Context, req Request, m *monitor) (result *Result, err error) {
	if req.Background {
		return nil, ErrNeedsCoordinator
	}
	for range backupTries {
		b := &clusterBackup{req: req, monitor: m}
		result, err = b.run(ctx)
		if err != nil && ctx.Err() != nil && !errors.As(err, new(*unknownOutcomeError)) {
			return nil, stoppedWaiting(ctx, "the backup "+req.Name+" was not made")
		}
		if !errors.Is(err, errShardChanged) {
			return result, err
		}
		if b.skipped != nil {
			err = fmt.Errorf("%w; failed to query %w", err, b.skipped)
		}
		m.printf("%v; starting again", err)
	}
	return nil, err
}

func (b *clusterBackup) run(ctx context.Context) (*Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // closes this attempt's connections
	began := time.Now()
	if err := b.discoverShards(ctx); err != nil {
		return nil, err
	}
	var members []string
	for _, s := range b.shards {
		members = append(members, s.members...)
	}
	defer b.monitor.watch(ctx, members...)()
	if err := b.each(func(s *shardBackup) error { return b.beginSnapshot(ctx, s) }); err != nil {
		return nil, err
	}
	result := &Result{Name: b.req.Name}
	if err := b.cut(ctx, result); err != nil {
		return nil, err
	}
	if err := b.awaitUploads(ctx); err != nil {
		return nil, err
	}
	for _, s := range b.shards {
		result.add(s)
	}
	result.Seconds = time.Since(began).Seconds()
	return result, b.saveCut(result)
}

// discoverShards finds the shards and connects to their primaries.
func (b *clusterBackup) discoverShards(ctx context.Context) error {
	client := &admin.Client{Access: b.req.Access, Timeout: requestTimeout}
	answers, err := client.Cluster(ctx, []string{b.req.Addr})
	if err != nil {
		return err
	}
	for i := range answers {
		if err := answers[i].Err; err != nil {
			b.skipped = fmt.Errorf("%s: %w", answers[i].Addr, err)
			continue
		}
		self := answers[i].Self()
		if self.Primary != "" || len(self.Slots)+len(self.Open) == 0 {
			continue
		}
		s := &shardBackup{members: []string{answers[i].Addr}}
		for _, r := range self.Slots {
			s.slots = strings.TrimPrefix(s.slots+","+r.String(), ",")
		}
		for j := range answers {
			if answers[j].Err == nil && answers[j].Self().Primary == self.ID {
				s.members = append(s.members, answers[j].Addr)
			}
		}
		b.shards = append(b.shards, s)
		if s.primary, err = b.req.dial(ctx, answers[i].Addr); err != nil {
			return fmt.Errorf("%w: %w", errShardChanged, err)
		}
	}
	if len(b.shards) == 0 {
		if b.skipped != nil {
			return fmt.Errorf("no node that responds owns any slots; failed to query %w", b.skipped)
		}
		return errors.New("no node owns any slots")
	}
	return nil
}

// each calls fn for all shards concurrently.
func (b *clusterBackup) each(fn func(*shardBackup) error) error {
	var g errgroup.Group
	for _, s := range b.shards {
		g.Go(func() error { return fn(s) })
	}
	return g.Wait()
}

// beginSnapshot starts a snapshot on the member responsible for the shard's snapshots, and returns
// once the checkpoint exists.
func (b *clusterBackup) beginSnapshot(ctx context.Context, s *shardBackup) error {
	for until := time.Now().Add(requestTimeout); ; {
		for _, addr := range slices.Backward(s.members) {
			conn, err := b.req.dial(ctx, addr)
			if err != nil {
				return fmt.Errorf("%w: %w", errShardChanged, err)
			}
			conn.Timeout = 2 * time.Minute // the node flushes first
			v, err := conn.Must("CAIRN.CUT", "SNAPSHOT")
			if err == nil && v.Int() == 1 {
				s.snapshotter = conn
				return nil
			}
			_ = conn.Close()
			if err != nil {
				return err
			}
		}
		if time.Now().After(until) {
			return fmt.Errorf("%w: no node for slots %s takes snapshots; see INFO backup", errShardChanged, s.slots)
		}
		if err := wake.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// awaitUploads waits until all snapshots and logs are in the storage, and shows the progress.
func (b *clusterBackup) awaitUploads(ctx context.Context) error {
	var mu sync.Mutex
	done, total := make([]int64, len(b.shards)), make([]int64, len(b.shards))
	show := func(i int, status jobStatus) {
		mu.Lock()
		defer mu.Unlock()
		done[i], total[i] = status.progress()
		if !slices.Contains(total, 0) {
			b.monitor.setProgress(sum(done), sum(total))
		}
	}
	var g errgroup.Group
	for i, s := range b.shards {
		// A replica's snapshot is complete only once the matching log is archived. The primary
		// uploads the log every few seconds, or on request.
		g.Go(func() error { return s.awaitLog(ctx) })
		g.Go(func() error { return s.awaitSnapshot(ctx, func() { show(i, s.status) }) })
	}
	return g.Wait()
}

func sum(all []int64) (n int64) {
	for _, x := range all {
		n += x
	}
	return n
}

func (s *shardBackup) awaitSnapshot(ctx context.Context, show func()) error {
	for {
		var err error
		if s.status, err = readJobStatus(s.snapshotter); err != nil {
			return fmt.Errorf("%w: %w", errShardChanged, err)
		}
		show()
		switch s.status["state"] {
		case backup.JobDone:
			return nil
		case backup.JobFailed:
			return fmt.Errorf("slots %s: snapshot failed: %s", s.slots, s.status["error"])
		}
		if err := wake.Sleep(ctx, jobPollInterval); err != nil {
			return err
		}
	}
}

// awaitLog waits until the shard's log is archived up to the cut.
func (s *shardBackup) awaitLog(ctx context.Context) error {
	for ctx.Err() == nil {
		v, err := s.primary.Do("CAIRN.CUT", "ARCHIVED", s.position.Terms.Last(), strconv.FormatUint(s.position.Offset, 10))
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", errShardChanged, err)
		case !v.IsError():
			return nil
		case strings.HasPrefix(v.Text, "TRYAGAIN"):
		case strings.HasPrefix(v.Text, "LOST"):
			return fmt.Errorf("%w: %s", errShardChanged, v.Text)
		default:
			return fmt.Errorf("%s: %w", s.members[0], v.Err())
		}
	}
	return ctx.Err()
}

// add adds a shard whose snapshot is complete.
func (r *Result) add(s *shardBackup) {
	size := s.status.size()
	r.Shards = append(r.Shards, ShardResult{Slots: s.slots, SnapshotBy: s.snapshotter.RemoteAddr().String(), Size: size})
	r.Files += size.Files
	r.FilesSent += size.FilesSent
	r.Bytes += size.Bytes
	r.BytesSent += size.BytesSent
}
