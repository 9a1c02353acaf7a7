package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

const (
	// senders is how many files are sent at a time.
	senders = 3
	// takenFor is how long an object may be taken over that no manifest names yet: what is deleted
	// is older.
	takenFor = 12 * time.Hour
)

// sending brings a checkpoint's files into the bucket.
type sending struct {
	m      *Manager
	c      *engine.Checkpoint
	run    *Run
	snap   *repo.Snapshot
	now    int64
	target string          // the bucket, and who can read it
	parent map[string]bool // the objects of the snapshot before
	known  *knownFiles

	// sums has a *sync.Mutex for each content: two files with the same one, as empty ones, have one
	// object.
	sums sync.Map

	mu   sync.Mutex
	used []knownFile
}

// takeOver reads which objects the snapshot before has: they stay for as long as this one takes.
func (s *sending) takeOver(ctx context.Context, parent string) error {
	before, err := repo.Get[repo.Snapshot](ctx, s.m.b, parent)
	if errors.Is(err, bucket.ErrNotFound) || errors.Is(err, repo.ErrDamaged) || errors.Is(err, bucket.ErrArchived) {
		return nil // all is sent again
	}
	if err != nil {
		return err
	}
	s.snap.Parent = parent
	s.parent = make(map[string]bool, len(before.Files))
	for i := range before.Files {
		s.parent[before.Files[i].Key] = true
	}
	return nil
}

// usable reports whether an object may be named by this snapshot, too.
func (s *sending) usable(k *knownFile) bool {
	return k.For == s.target && (s.parent[k.Key] || s.now-k.Sent < takenFor.Milliseconds())
}

func (s *sending) all(ctx context.Context) (err error) {
	if s.known, err = s.m.folder.loadKnown(); err != nil {
		return err
	}
	whole := false
	defer func() {
		if !whole {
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
	if err := s.lookUp(ctx); err != nil {
		return err
	}
	whole = true
	return nil
}

// file returns the object that has a file's content, which it sends if there is none.
func (s *sending) file(ctx context.Context, f engine.CheckpointFile) (repo.File, error) {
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
	if k, ok := s.known.find(id, s.usable); ok {
		return s.take(k, id), nil
	}
	src := io.NewSectionReader(file, 0, f.Size)
	hash := sha256.New()
	hashed := s.m.paced(ctx, io.TeeReader(src, hash))
	if n, err := io.CopyBuffer(onlyWriter{io.Discard}, hashed, make([]byte, pieceOfWork)); err != nil || n != f.Size {
		return repo.File{}, errors.Join(err, fmt.Errorf("%d of %d bytes read", n, f.Size))
	}
	var sum [sha256.Size]byte
	hash.Sum(sum[:0])
	lock, _ := s.sums.LoadOrStore(sum, &sync.Mutex{})
	lock.(*sync.Mutex).Lock()
	defer lock.(*sync.Mutex).Unlock()
	if k, ok := s.known.findSum(sum[:16], s.usable); ok && k.Size == f.Size {
		return s.take(k, id), nil
	}
	return s.send(ctx, id, src, sum)
}

// take names an object that is there.
func (s *sending) take(k knownFile, id fileID) repo.File {
	s.run.Reused.Add(k.Size)
	k.fileID = id
	s.use(k)
	return k.file(id.Name)
}

func (s *sending) use(k knownFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used = append(s.used, k)
}

func (s *sending) send(ctx context.Context, id fileID, src io.ReadSeeker, sum [sha256.Size]byte) (repo.File, error) {
	if free, ok := s.m.folder.free(); ok && free < 2*s.m.o.Settings().Reserve {
		return repo.File{}, errRoom(free)
	}
	if _, err := src.Seek(0, io.SeekStart); err != nil {
		return repo.File{}, err
	}
	k := knownFile{fileID: id, Key: repo.DataKey(sum, s.snap.Run), Stored: s.m.sealer.SealedSize(id.Size), For: s.target}
	sealed := s.m.sealer.Seal(src)
	began := s.m.now()
	at, err := s.m.b.Put(ctx, k.Key, s.m.paced(ctx, sealed), k.Stored)
	if err != nil {
		return repo.File{}, err
	}
	s.m.archive.compareClocks(began, at)
	k.CRC, k.Sent = sealed.CRC(), s.m.now()
	s.run.Sent.Add(1)
	s.run.New.Add(id.Size)
	s.use(k)
	return k.file(id.Name), s.known.note(k)
}

// lookAgain is how long the log may wait for the storage before the objects are looked up again:
// what no manifest names is deleted after repo.Grace.
const lookAgain = time.Hour

// awaitLog returns when the bucket has the log up to the snapshot's end, and all objects still.
func (s *sending) awaitLog(ctx context.Context, until uint64) error {
	began := s.m.o.Now()
	if err := s.m.WaitArchived(ctx, until); err != nil {
		return fmt.Errorf("waiting for the log that belongs to the snapshot: %w", err)
	}
	now := s.m.o.Now()
	if now.Sub(began) < lookAgain {
		return nil
	}
	for _, k := range s.used {
		if !s.parent[k.Key] && now.UnixMilli()-k.Sent > (repo.Grace-lookAgain).Milliseconds() {
			return errors.Join(errors.New("the log that belongs to the snapshot has waited for the storage so long that the files may be deleted there: a new one begins"), s.m.folder.forgetKnown())
		}
	}
	return s.lookUp(ctx)
}

// lookUp checks that each object that the manifest will name exists and is not archived.
func (s *sending) lookUp(ctx context.Context) error {
	want := make(map[string]int64, len(s.snap.Files))
	for i := range s.snap.Files {
		want[s.snap.Files[i].Key] = s.snap.Files[i].Stored
	}
	var found []bucket.Object
	err := s.m.b.List(ctx, dataPrefix, "", func(o bucket.Object) error {
		if size, ok := want[o.Name]; ok && size == o.Size {
			delete(want, o.Name)
			found = append(found, o)
		}
		return nil
	})
	if err != nil {
		return err
	}
	archived, err := bucket.FindArchived(ctx, s.m.b, found)
	for name := range archived {
		want[name] = 0
	}
	if err != nil || len(want) == 0 {
		return err
	}
	for key := range want {
		err = fmt.Errorf("%d uploaded objects are missing, incomplete or archived, such as %s; uploading again", len(want), key)
		break
	}
	return errors.Join(err, s.m.folder.forgetKnown())
}

// renewLocks keeps what a restore of this snapshot needs locked for as long as the manifest. Files
// that do not change, the identity and the slot map are written once, and needed indefinitely.
func (s *sending) renewLocks(ctx context.Context, place *Place) error {
	names := map[string]bool{repo.IdentityName: true}
	for _, m := range place.Maps[max(0, len(place.Maps)-1):] {
		names[m.Name()] = true
	}
	for _, f := range s.snap.Files {
		if _, run, _ := repo.ParseDataKey(f.Key); run != s.snap.Run {
			names[f.Key] = true
		}
	}
	return bucket.RenewLocks(ctx, s.m.b, slices.Collect(maps.Keys(names)))
}

const dataPrefix = "data/"
