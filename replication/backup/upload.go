package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/internal/timescale"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

const (
	// senders is the number of files that are uploaded concurrently.
	senders = 3
	// reuseWindow is how long an object that no manifest references yet may be reused. Prune
	// deletes only older ones.
	reuseWindow = 12 * time.Hour
)

// upload copies a checkpoint's files to the bucket.
type upload struct {
	m      *Manager
	c      *engine.Checkpoint
	run    *SnapshotRun
	snap   *repo.Snapshot
	now    int64
	target string          // the bucket and its recipients
	parent map[string]bool // objects of the previous snapshot
	known  *knownFiles
	// sinceParent is the age of the previous snapshot, or 0.
	sinceParent time.Duration
	// checked is when checkObjects last started.
	checked time.Time

	// sums holds a *sync.Mutex per content hash, so that identical files, such as empty ones, share
	// one object.
	sums sync.Map

	mu   sync.Mutex
	used []knownFile
}

// loadParent reads the object list of the previous snapshot. Those objects are retained while this
// snapshot runs.
func (s *upload) loadParent(ctx context.Context, parent string) error {
	before, err := repo.Get[repo.Snapshot](ctx, s.m.b, parent)
	if errors.Is(err, bucket.ErrNotFound) || errors.Is(err, repo.ErrCorrupt) || errors.Is(err, bucket.ErrArchived) {
		return nil // upload everything again
	}
	if err != nil {
		return err
	}
	s.snap.Parent = parent
	s.sinceParent = time.Duration(s.snap.WallUntil-before.WallUntil) * time.Millisecond
	s.parent = make(map[string]bool, len(before.Files))
	for i := range before.Files {
		s.parent[before.Files[i].Key] = true
	}
	return nil
}

// usable reports whether this snapshot may reuse an object.
func (s *upload) usable(k *knownFile) bool {
	return k.For == s.target && (s.parent[k.Key] || s.now-k.Sent < timescale.Period(reuseWindow).Milliseconds())
}

func (s *upload) all(ctx context.Context) (err error) {
	if s.known, err = s.m.stateDir.loadKnown(); err != nil {
		return err
	}
	complete := false
	defer func() {
		if !complete {
			s.used = nil
		}
		err = errors.Join(err, s.known.close(s.used))
	}()
	for _, f := range s.c.Files {
		s.run.Total.Add(f.Size)
	}
	s.run.Files.Store(int64(len(s.c.Files)))
	s.snap.Bytes = s.run.Total.Load()
	s.snap.Files = make([]repo.File, len(s.c.Files))
	if err := s.audit(ctx); err != nil {
		return err
	}
	g, inner := errgroup.WithContext(ctx)
	g.SetLimit(senders)
	for i, f := range s.c.Files {
		g.Go(func() error {
			if err := inner.Err(); err != nil {
				return err
			}
			var err error
			if s.snap.Files[i], err = s.file(inner, f); err != nil {
				return fmt.Errorf("%s: %w", f.Name, err)
			}
			return s.c.Drop(f.Name)
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if err := s.checkObjects(ctx); err != nil {
		return err
	}
	complete = true
	return nil
}

// file returns the object that holds a file's content, uploading it if necessary. Each object
// is verified once, so an intact object is reused even if the local file is corrupted later.
func (s *upload) file(ctx context.Context, f engine.CheckpointFile) (repo.File, error) {
	fs := s.m.o.FS
	file, err := fs.Open(fs.PathJoin(s.c.Dir, f.Name), vfs.SequentialReadsOption)
	if err != nil {
		return repo.File{}, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return repo.File{}, err
	}
	id := idOf(f.Name, info)
	if k, ok := s.known.find(id, s.usable); ok && k.Verified {
		return s.reuse(k, id), nil
	}
	src := &summedReader{file: io.NewSectionReader(file, 0, f.Size)}
	hash := sha256.New()
	hashed := s.m.paced(ctx, io.TeeReader(src, hash))
	if n, err := io.CopyBuffer(onlyWriter{io.Discard}, hashed, make([]byte, workChunk)); err != nil || n != f.Size {
		return repo.File{}, errors.Join(err, fmt.Errorf("%d of %d bytes read", n, f.Size))
	}
	if err := s.c.Verify(ctx, f.Name); err != nil {
		return repo.File{}, err
	}
	var sum [sha256.Size]byte
	hash.Sum(sum[:0])
	lock, _ := s.sums.LoadOrStore(sum, &sync.Mutex{})
	lock.(*sync.Mutex).Lock()
	defer lock.(*sync.Mutex).Unlock()
	if k, ok := s.known.findSum(sum[:16], s.usable); ok && k.Size == f.Size {
		return s.reuse(k, id), nil
	}
	return s.send(ctx, id, src, sum)
}

// reuse references an existing object.
func (s *upload) reuse(k knownFile, id fileID) repo.File {
	s.run.Reused.Add(k.Size)
	k.fileID, k.Verified = id, true
	s.use(k)
	return k.file(id.Name)
}

func (s *upload) use(k knownFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used = append(s.used, k)
}

func (s *upload) send(ctx context.Context, id fileID, src *summedReader, sum [sha256.Size]byte) (repo.File, error) {
	if free, ok := s.m.stateDir.free(); ok && free < 2*s.m.o.Settings().Reserve {
		return repo.File{}, errLowSpace(free)
	}
	verified := src.crc
	if _, err := src.Seek(0, io.SeekStart); err != nil {
		return repo.File{}, err
	}
	k := knownFile{fileID: id, Key: repo.DataKey(sum, s.snap.Run), Stored: s.m.sealer.SealedSize(id.Size), For: s.target, Verified: true}
	sealed := s.m.sealer.Seal(src)
	began := s.m.now()
	at, err := s.m.b.Put(ctx, k.Key, s.m.paced(ctx, sealed), k.Stored)
	if err != nil {
		return repo.File{}, err
	}
	s.m.archive.compareClocks(began, at)
	if src.crc != verified {
		return repo.File{}, fmt.Errorf("%w: the file changed during its upload", engine.ErrCorrupt)
	}
	k.CRC, k.Sent = sealed.CRC(), s.m.now()
	s.run.Sent.Add(1)
	s.run.New.Add(id.Size)
	s.use(k)
	return k.file(id.Name), s.known.record(k)
}

// summedReader computes the checksum of the bytes read since the last Seek to the start, which
// shows whether two passes over a file have read the same content.
type summedReader struct {
	file io.ReadSeeker
	crc  uint32
}

func (r *summedReader) Read(p []byte) (int, error) {
	n, err := r.file.Read(p)
	r.crc = crc32.Update(r.crc, castagnoli, p[:n])
	return n, err
}

func (r *summedReader) Seek(offset int64, whence int) (int64, error) {
	at, err := r.file.Seek(offset, whence)
	if at == 0 {
		r.crc = 0
	}
	return at, err
}

// recheckAfter is how long a snapshot may wait for its log before it checks its objects again.
// Unreferenced objects are deleted after repo.GracePeriod.
const recheckAfter = time.Hour

// awaitLog blocks until the log is archived up to the snapshot's end, and ensures that all objects
// still exist.
func (s *upload) awaitLog(ctx context.Context, until uint64) error {
	if err := s.m.WaitArchived(ctx, until); err != nil {
		return fmt.Errorf("waiting for the snapshot's log to be archived: %w", err)
	}
	now := s.m.o.Now()
	if now.Sub(s.checked) < timescale.Period(recheckAfter) {
		return nil
	}
	for _, k := range s.used {
		if !s.parent[k.Key] && now.UnixMilli()-k.Sent > timescale.Period(repo.GracePeriod-recheckAfter).Milliseconds() {
			return errors.Join(errors.New("archiving the snapshot's log took so long that its files may have been pruned; starting a new snapshot"), s.m.stateDir.forgetKnown())
		}
	}
	return s.checkObjects(ctx)
}

// checkObjects checks that each object that the manifest will reference is usable, and records its
// modification time. After a failure, the next snapshot's audit finds the same objects.
func (s *upload) checkObjects(ctx context.Context) error {
	s.checked = s.m.o.Now()
	want := make(map[string]knownFile, len(s.used))
	for _, k := range s.used {
		want[k.Key] = k
	}
	listed, bad, err := s.listObjects(ctx, want)
	if err != nil {
		return err
	}
	for name := range bad {
		return fmt.Errorf("%d uploaded objects are missing, corrupt or archived, such as %s; uploading again", len(bad), name)
	}
	for i := range s.used {
		// If the object has changed since the audit, the next audit must notice.
		if k := &s.used[i]; k.Modified == 0 {
			k.Modified = listed[k.Key].Time.UnixMilli()
		}
	}
	return nil
}

// olderObjects returns the objects whose locks must be renewed to last as long as the manifest's.
// Unchanged files, the identity and the slot map are written once but needed indefinitely.
func (s *upload) olderObjects(role *Role) []string {
	names := map[string]bool{repo.IdentityName: true}
	for _, m := range role.Maps[max(0, len(role.Maps)-1):] {
		names[m.Name()] = true
	}
	for _, f := range s.snap.Files {
		if _, run, _ := repo.ParseDataKey(f.Key); run != s.snap.Run {
			names[f.Key] = true
		}
	}
	return slices.Collect(maps.Keys(names))
}

const dataPrefix = "data/"
