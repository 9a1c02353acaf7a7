package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/replication/throttle"
)

// Options of a Manager; they don't change.
type Options struct {
	// Dir is the store's data folder, and FS where it is; vfs.Default if nil.
	Dir string
	FS  vfs.FS
	// Store is the one in use: a replica's is replaced now and then.
	Store func() *engine.Store
	Line  Line
	// URL is the bucket's, see bucket.Open; Bucket is used in its place if it is set.
	URL    string
	Bucket bucket.Bucket
	// Recipients are the public keys that can read the backup, or repo.Plain alone.
	Recipients []string
	// Settings are asked for each time that they are needed.
	Settings func() Settings
	// Version is the program's, for the manifests.
	Version string
	// Logger is discarded if nil.
	Logger *slog.Logger
	// Now is the clock; time.Now if nil.
	Now func() time.Time

	retry time.Duration // the first pause after a failure, firstRetry if it is 0
	piece uint64        // pieceBytes if it is 0
}

// Settings may change at any time.
type Settings struct {
	LogInterval      time.Duration // how far the archive may be behind
	SnapshotInterval time.Duration
	Keep             time.Duration // for how long any moment can be restored
	MaxHeld          uint64        // bytes of the log that wait for the bucket, 0 for no bound
	Reserve          uint64        // free-space-reserve
	Bandwidth        int64         // of snapshots, bytes a second; 0 for no limit
}

// DefaultSettings are the defaults of the configuration.
func DefaultSettings() Settings {
	return Settings{
		LogInterval: 10 * time.Second, SnapshotInterval: 24 * time.Hour, Keep: 30 * 24 * time.Hour,
		MaxHeld: 16 << 30, Reserve: 256 << 20, Bandwidth: 100 << 20,
	}
}

// Manager keeps the history of a node's store in a bucket.
type Manager struct {
	o      Options
	log    *slog.Logger
	b      bucket.Bucket
	sealer *repo.Sealer
	pace   pace
	folder folder
	// sharesDisk: the bucket is a folder on the disk of the data.
	sharesDisk bool
	archive    archiver
	shots      snapshotter
	jobs       jobs
	conflicts  conflictWatcher
	origin     string // see repo.Head.Origin

	// ctx ends when nothing may go on; work, which all but the archiver works under, ends when
	// Close begins.
	ctx, work    context.Context
	cancel, rest context.CancelFunc
	closing      chan struct{}
	closeOnce    sync.Once
	wg           sync.WaitGroup

	trouble trouble

	// identity has one at a time find out whose bucket this is: a bucket that another goroutine is
	// beginning looks like a lost one.
	identity sync.Mutex
}

// New begins to back up. It waits for nothing, so a node starts while its storage is away; what is
// wrong with the URL or the recipients it says at once.
func New(o Options) (*Manager, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.retry == 0 {
		o.retry = firstRetry
	}
	if o.piece == 0 {
		o.piece = pieceBytes
	}
	m := &Manager{o: o, log: o.Logger, b: o.Bucket, closing: make(chan struct{})}
	var err error
	if m.sealer, err = repo.NewSealer(o.Recipients); err != nil {
		return nil, err
	}
	if m.b == nil {
		if m.b, err = bucket.Open(o.URL, bucket.Options{Logger: o.Logger, Failing: m.trouble.storage}); err != nil {
			return nil, err
		}
	}
	if bucket.ReadOnly(m.b) {
		return nil, bucket.ErrReadOnly
	}
	host, _ := os.Hostname() // only shown to people
	dir, _ := filepath.Abs(o.Dir)
	m.origin = host + ":" + dir
	bandwidth := func() int64 { return o.Settings().Bandwidth }
	m.pace.Throttle, m.pace.limited = throttle.New(bandwidth), func() bool { return bandwidth() > 0 }
	m.folder = newFolder(o.FS, o.Dir)
	m.sharesDisk = o.Bucket == nil && sharesDisk(o.URL, o.Dir)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.work, m.rest = context.WithCancel(m.ctx)
	m.archive.init(m)
	m.shots.init(m)
	m.conflicts.m, m.conflicts.rounds = m, make(chan archivedTerm, 1)
	for _, run := range []func(){m.archive.run, m.archive.watch, m.shots.run, m.conflicts.run, m.runPruner} {
		m.wg.Go(run)
	}
	return m, nil
}

// Bucket is where the backups lie.
func (m *Manager) Bucket() bucket.Bucket { return m.b }

const (
	// closeTimeout is how long Close waits until all that is written is archived.
	closeTimeout = 5 * time.Second
	// failingTimeout is the same while the storage fails.
	failingTimeout = time.Second
	// stuckTimeout is how long after that calls may take that can't be given up.
	stuckTimeout = time.Second
)

// Close archives what is written, for some seconds at most, and ends everything. The store is
// closed after it. Idempotent.
func (m *Manager) Close() {
	m.closeOnce.Do(func() {
		m.rest()
		close(m.closing)
		timeout := closeTimeout
		if m.trouble.last() != nil {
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
		case <-time.After(timeout + stuckTimeout):
			m.log.Warn("backup: the storage answers not even that it is given up, as a network folder without its server; the node ends without it")
		}
	})
}

func (m *Manager) now() int64 { return m.o.Now().UnixMilli() }

// Errors that an operator has to deal with.
var (
	// ErrForeign: the bucket has another cluster's backups.
	ErrForeign = errors.New("these are another cluster's backups: give backup-url a prefix of its own")
	// ErrNotMounted: the backups that this node has made are gone.
	ErrNotMounted = errors.New("this node has made backups here, and now there are none: the storage may not be mounted. To begin anew, remove the file")
)

// identify makes sure that the bucket is this cluster's, and begins one that is new.
func (m *Manager) identify(ctx context.Context, place *Place) error {
	m.identity.Lock()
	defer m.identity.Unlock()
	id, err := repo.GetIdentity(ctx, m.b)
	if err == nil && id.Cluster != place.Cluster && slices.Contains(place.Lines, id.Cluster) {
		id.Cluster = place.Cluster // a node alone began this bucket, and others have come since
		if err := repo.Put(ctx, m.b, id); err != nil {
			return err
		}
	}
	switch {
	case err == nil && id.Cluster != place.Cluster:
		return fmt.Errorf("%s: %w", m.b, ErrForeign)
	case err == nil:
		return m.folder.noteBegun(m.b.String())
	case !errors.Is(err, repo.ErrNoBackups):
		return err
	}
	begun, err := m.folder.hasBegun(m.b.String())
	if err != nil {
		return err
	}
	if begun {
		return fmt.Errorf("%s: %w %s", m.b, ErrNotMounted, m.folder.path(begunFile))
	}
	if err := repo.Put(ctx, m.b, &repo.Identity{Cluster: place.Cluster, Recipients: m.sealer.Recipients()}); err != nil {
		return err
	}
	return m.folder.noteBegun(m.b.String())
}

// stillThere makes sure that what was put went to the backups, before it counts as archived: a
// folder that was unmounted leaves an empty one, which takes everything.
func (m *Manager) stillThere(ctx context.Context, place *Place) error {
	if strings.HasPrefix(m.b.String(), "s3:") {
		return nil
	}
	return m.identify(ctx, place)
}

// trouble is what keeps the backup from going on.
type trouble struct {
	mu      sync.Mutex
	failing error            // of the storage, while it repeats what fails
	parts   map[string]error // the last outcome of each part of the work, if it was an error
}

func (t *trouble) storage(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failing = err
}

// retried returns the storage's error while a request is being retried, and otherwise nil.
func (t *trouble) retried() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failing
}

// note keeps the outcome of a part of the work, and reports whether the error is news.
func (t *trouble) note(part string, err error) (news bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.parts == nil {
		t.parts = map[string]error{}
	}
	old := t.parts[part]
	if err == nil {
		delete(t.parts, part)
		return old != nil
	}
	t.parts[part] = err
	return old == nil || old.Error() != err.Error()
}

func (t *trouble) last() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failing != nil {
		return t.failing
	}
	for _, part := range []string{partArchive, partSnapshot, partLocks, partPrune} {
		if err := t.parts[part]; err != nil {
			return err
		}
	}
	return nil
}

const (
	partArchive   = "the log is not archived"
	partSnapshot  = "no snapshot"
	partPrune     = "nothing old is removed"
	partOwners    = "who owns which slots is not noted on the disk"
	partLocks     = "failed to renew object locks"
	partConflicts = "failed to check for conflicting histories"
)

// done logs and keeps the outcome of a part of the work.
func (m *Manager) done(part string, err error) {
	if m.ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return
	}
	switch news := m.trouble.note(part, err); {
	case err != nil && news:
		m.log.Warn("backup: "+part, "err", err)
	case err == nil && news:
		m.log.Info("backup: goes on", "after", part)
	}
}
