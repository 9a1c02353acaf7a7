package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/replication/throttle"
)

// Options holds the immutable configuration of a Manager.
type Options struct {
	// Dir is the store's data directory, and FS its file system (vfs.Default if nil).
	Dir string
	FS  vfs.FS
	// Store returns the current store. A replica's store may be replaced by a sync.
	Store func() *engine.Store
	Line  Line
	// URL locates the bucket; see bucket.Open. If Bucket is set, it is used instead.
	URL    string
	Bucket bucket.Bucket
	// Recipients lists the public keys that can decrypt the backup, or only repo.Plain.
	Recipients []string
	// Settings returns the current settings. It is called whenever they are needed.
	Settings func() Settings
	// Version is the program version to record in manifests.
	Version string
	// Logger receives log output. If nil, the output is discarded.
	Logger *slog.Logger
	// Now is the clock; time.Now if nil.
	Now func() time.Time

	retry time.Duration // initial retry delay; firstRetry if 0
	piece uint64        // piece size; pieceBytes if 0
}

// Settings holds the configuration that may change at run time.
type Settings struct {
	LogInterval      time.Duration // how far the archive may lag
	SnapshotInterval time.Duration
	Keep             time.Duration // point-in-time recovery window
	MaxHeld          uint64        // log bytes retained for archiving; 0 is unlimited
	Reserve          uint64        // free-space-reserve
	Bandwidth        int64         // snapshot bytes per second; 0 is unlimited
}

// DefaultSettings returns the configuration's defaults.
func DefaultSettings() Settings {
	return Settings{
		LogInterval: 10 * time.Second, SnapshotInterval: 24 * time.Hour, Keep: 30 * 24 * time.Hour,
		Reserve: 256 << 20, Bandwidth: 100 << 20,
	}
}

// Manager backs up a node's store to a bucket.
type Manager struct {
	o   Options
	log *slog.Logger
	b   bucket.Bucket
	// cleanup is the same bucket for merges, prunes and lock renewals. Its retries end, and its
	// failures are tracked separately.
	cleanup  bucket.Bucket
	sealer   *repo.Sealer
	pacer    pacer
	stateDir stateDir
	// sharesDisk indicates that the bucket is a directory on the same disk as the data.
	sharesDisk bool
	archive    archiver
	merger     merger
	snapshots  snapshotter
	jobs       jobs
	conflicts  conflictWatcher
	needed     neededLine
	origin     string // see repo.Head.Origin

	// ctx is cancelled when all work must stop. work, which every task except the archiver uses, is
	// cancelled as soon as Close is called.
	ctx, work          context.Context
	cancel, cancelWork context.CancelFunc
	closing            chan struct{}
	closeOnce          sync.Once
	wg                 sync.WaitGroup

	errs errorTracker
	// unrenewed lists the objects of the last snapshot until their locks have been renewed.
	unrenewed atomic.Pointer[[]string]

	// identity serializes checks of the bucket's identity. A bucket that another goroutine is still
	// initializing would appear to have lost its backups.
	identity sync.Mutex
}

// New starts backing up. It does not wait for the storage, so a node can start while the storage is
// unreachable. An invalid URL or recipient is reported immediately.
func New(o Options) (*Manager, error) {
	o.FS = cmp.Or(o.FS, vfs.Default)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Now == nil {
		o.Now = time.Now
	}
	o.retry = cmp.Or(o.retry, firstRetry)
	o.piece = cmp.Or(o.piece, pieceBytes)
	m := &Manager{o: o, log: o.Logger, b: o.Bucket, closing: make(chan struct{})}
	var err error
	if m.sealer, err = repo.NewSealer(o.Recipients); err != nil {
		return nil, err
	}
	if m.b == nil {
		if m.b, err = bucket.Open(o.URL, bucket.Options{Logger: o.Logger, OnRetry: m.errs.storage}); err != nil {
			return nil, err
		}
	}
	if bucket.ReadOnly(m.b) {
		return nil, bucket.ErrReadOnly
	}
	m.cleanup = bucket.WithRetryTimeout(m.b, cleanupTimeout, func(err error) { m.errs.record(taskCleanupRequest, err) })
	host, _ := os.Hostname() // informational only
	dir, _ := filepath.Abs(o.Dir)
	m.origin = host + ":" + dir
	bandwidth := func() int64 { return o.Settings().Bandwidth }
	m.pacer.Throttle, m.pacer.limited = throttle.New(bandwidth), func() bool { return bandwidth() > 0 }
	m.stateDir = newStateDir(o.FS, o.Dir)
	m.sharesDisk = o.Bucket == nil && sharesDisk(o.URL, o.Dir)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.work, m.cancelWork = context.WithCancel(m.ctx)
	m.archive.init(m)
	m.merger.m, m.merger.queue = m, make(chan *mergedPiece, maxPendingMerges)
	m.snapshots.init(m)
	m.conflicts.m, m.conflicts.rounds = m, make(chan archivedTerm, 1)
	for _, run := range []func(){m.archive.run, m.archive.watch, m.merger.run, m.snapshots.run, m.conflicts.run, m.runPruner} {
		m.wg.Go(run)
	}
	return m, nil
}

// cleanupTimeout is how long a request for cleanup is retried.
const cleanupTimeout = 30 * time.Second

// Bucket returns the bucket that holds the backups.
func (m *Manager) Bucket() bucket.Bucket { return m.b }

const (
	// closeTimeout is how long Close waits for the rest of the log to be archived.
	closeTimeout = 5 * time.Second
	// failingTimeout replaces closeTimeout while the storage is failing.
	failingTimeout = time.Second
	// stuckTimeout is the additional time allowed for calls that cannot be cancelled, such as those
	// on an unreachable network file system.
	stuckTimeout = time.Second
)

// Close archives the rest of the log, waiting at most a few seconds, and stops all tasks. It must
// be called before the store is closed. It is idempotent.
func (m *Manager) Close() {
	m.closeOnce.Do(func() {
		m.cancelWork()
		close(m.closing)
		timeout := closeTimeout
		if m.errs.retried() != nil || m.errs.first(taskArchive) != nil {
			timeout = failingTimeout
		}
		timer := time.AfterFunc(timeout, m.cancel)
		defer timer.Stop()
		defer m.cancel()
		ended := make(chan struct{})
		go func() {
			m.wg.Wait()
			close(ended)
		}()
		select {
		case <-ended:
			m.archive.releaseArchived()
		case <-time.After(timeout + stuckTimeout):
			m.log.Warn("backup: storage did not respond to cancellation; shutting down without waiting")
		}
	})
}

func (m *Manager) now() int64 { return m.o.Now().UnixMilli() }

// Errors that require operator action.
var (
	// ErrForeign indicates that the bucket holds another cluster's backups.
	ErrForeign = errors.New("these are another cluster's backups; use a separate prefix in backup-url")
	// ErrNotMounted indicates that the backups that this node made earlier have disappeared.
	ErrNotMounted = errors.New("this node's earlier backups are missing, so the storage may not be mounted. To start over, remove the file")
)

// identify checks that the bucket belongs to this cluster, and initializes it if it is new.
func (m *Manager) identify(ctx context.Context, role *Role) error {
	m.identity.Lock()
	defer m.identity.Unlock()
	id, err := repo.GetIdentity(ctx, m.b)
	if err == nil && id.Cluster != role.Cluster && slices.Contains(role.Lines, id.Cluster) {
		id.Cluster = role.Cluster // initialized by a single node that has since become a cluster
		if err := repo.Put(ctx, m.b, id); err != nil {
			return err
		}
	}
	switch {
	case err == nil && id.Cluster != role.Cluster:
		return fmt.Errorf("%s: %w", m.b, ErrForeign)
	case err == nil:
		return m.stateDir.markHasBackups(m.b.String())
	case !errors.Is(err, repo.ErrNoBackups):
		return err
	}
	hasBackups, err := m.stateDir.hasBackups(m.b.String())
	if err != nil {
		return err
	}
	if hasBackups {
		return fmt.Errorf("%s: %w %s", m.b, ErrNotMounted, m.stateDir.path(usedBucketsFile))
	}
	if err := repo.Put(ctx, m.b, &repo.Identity{Cluster: role.Cluster, Recipients: m.sealer.Recipients()}); err != nil {
		return err
	}
	return m.stateDir.markHasBackups(m.b.String())
}

// checkMounted verifies that an upload reached the real bucket before it counts as archived.
// Unmounting a file system leaves an empty directory that accepts all writes.
func (m *Manager) checkMounted(ctx context.Context, role *Role) error {
	if strings.HasPrefix(m.b.String(), "s3:") {
		return nil
	}
	return m.identify(ctx, role)
}
