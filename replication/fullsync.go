package replication

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/throttle"
)

const (
	// maxFiles limits the number of files in a checkpoint.
	maxFiles = 1 << 22
	// maxFileName limits the length of a file name.
	maxFileName = 200
	// filesPerFrame is the number of files listed in one frame.
	filesPerFrame = 2048
	// writebackBytes is the number of bytes received for a file before writeback is started.
	writebackBytes = 4 << 20
)

// filePrefix is the length and checksum of the part of a file that a replica already has.
type filePrefix struct {
	size int64
	crc  uint32
}

// progress counts the bytes of a full sync.
type progress struct{ done, reused, total atomic.Int64 }

// add counts received bytes, which an estimated total may not include.
func (p *progress) add(n int) {
	p.total.Store(max(p.total.Load(), p.done.Add(int64(n))+p.reused.Load()))
}

// sendFull performs a full sync: it sends a checkpoint's files and the part of the log that makes
// them consistent.
func (s *session) sendFull(ctx context.Context) error {
	if err := s.store.ConfirmCorruption(ctx); err != nil {
		s.m.syncRejectedAt.Store(wake.Nanos())
		return err
	}
	c, err := s.checkpoint(ctx)
	if err != nil {
		return err
	}
	defer func() {
		if err := c.Close(); err != nil {
			s.m.o.Logger.Warn("replication: failed to remove a checkpoint", "err", err)
		}
	}()
	// Hold the log from the checkpoint's start, because the replica reconnects after the full sync
	// and streams the rest.
	if err := s.holdLog(c.Start.Offset); err != nil {
		return err
	}
	c.ReleaseLog()
	if err := s.sendList(c.Files); err != nil {
		return err
	}
	var prefixes []filePrefix
	s.awaitsReplica.Store(true)
	select {
	case prefixes = <-s.prefixes:
		s.awaitsReplica.Store(false)
	case <-ctx.Done():
		return ctx.Err()
	}
	if len(prefixes) != len(c.Files) {
		return errFrame
	}
	s.state.Store(int32(stateSendFiles))
	t := throttle.New(func() int64 { return s.m.settings.Load().SyncRate })
	for i := range c.Files {
		if err := s.sendFile(ctx, t, c, i, prefixes[i]); err != nil {
			return err
		}
		// The link keeps the file on disk even after a compaction. Close reports failures.
		_ = c.Drop(c.Files[i].Name)
	}
	return s.sendLogTail(ctx, t, c.Start, c.Until)
}

func (s *session) sendList(files []engine.CheckpointFile) error {
	for at := 0; ; {
		n := min(filesPerFrame, len(files)-at)
		last := at+n == len(files)
		payload := []byte{0}
		if last {
			payload[0] = 1
		}
		for _, f := range files[at : at+n] {
			payload = append(payload, u64(uint64(f.Size))...)
			payload = append(payload, byte(len(f.Name)))
			payload = append(payload, f.Name...)
			s.progress.total.Add(f.Size)
		}
		if err := s.w.write(frameFiles, 0, payload); err != nil || last {
			return err
		}
		at += n
	}
}

// sendFile verifies a file, and sends the part that the replica lacks and the checksum of the
// entire file.
func (s *session) sendFile(ctx context.Context, t *throttle.Throttle, c *engine.Checkpoint, i int, got filePrefix) error {
	fs, info := s.m.o.FS, c.Files[i]
	if err := c.Verify(ctx, info.Name); err != nil {
		return err
	}
	file, err := fs.Open(fs.PathJoin(c.Dir, info.Name), vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer file.Close()
	at, crc := int64(0), uint32(0)
	if got.size > 0 && got.size <= info.Size {
		if crc, err = checksumFile(ctx, file, got.size, s.buf); err != nil {
			return err
		}
		if crc == got.crc {
			at = got.size
			s.progress.reused.Add(at)
		} else {
			crc = 0
		}
	}
	for at < info.Size {
		n, err := file.ReadAt(s.buf[:min(chunkSize, info.Size-at)], at)
		if n == 0 {
			return fmt.Errorf("replication: reading %s: %w", info.Name, noEOF(err))
		}
		crc = crc32.Update(crc, castagnoli, s.buf[:n])
		if err := s.w.write(frameChunk, 0, u32(uint32(i)), u64(uint64(at)), s.buf[:n]); err != nil {
			return err
		}
		at += int64(n)
		s.progress.done.Add(int64(n))
		if err := t.Wait(ctx, n); err != nil {
			return err
		}
	}
	return s.w.write(frameEnd, 0, u32(uint32(i)), u32(crc))
}

// sendLogTail sends the part of the log that belongs to a checkpoint or to slot copies, and moves
// the hold to its end. Unless more log follows, it waits for the replica to disconnect.
func (s *session) sendLogTail(ctx context.Context, t *throttle.Throttle, start wal.Start, until engine.Offset) error {
	if err := s.hello.checkReads(s.store); err != nil { // the format may have been raised meanwhile
		return err
	}
	s.syncLag.Store(math.MaxUint64)
	err := s.w.write(frameBegin, 0, u64(start.Offset), u32(start.Link), u64(until), []byte(formatTerms(start.Terms)))
	if err != nil {
		return err
	}
	if err := s.sendLogRange(ctx, t, start.Offset, until); err != nil {
		return err
	}
	s.hold.Move(until)
	s.sentAll = true
	if !s.hello.copyOnly {
		<-ctx.Done()
	}
	return nil
}

func (s *session) sendLogRange(ctx context.Context, t *throttle.Throttle, from, until engine.Offset) error {
	in, err := s.store.Log().ReadVerified(from)
	if err != nil {
		return err
	}
	defer in.Close()
	for in.Offset() < until {
		at := in.Offset()
		if _, err := s.sendLog(in, min(chunkSize, until-at)); err != nil {
			return err
		}
		if err := t.Wait(ctx, int(in.Offset()-at)); err != nil {
			return err
		}
	}
	return nil
}

// checksumFile returns the checksum of the first n bytes of a file.
func checksumFile(ctx context.Context, file vfs.File, n int64, buf []byte) (crc uint32, err error) {
	for at := int64(0); at < n; {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		m, err := file.ReadAt(buf[:min(int64(len(buf)), n-at)], at)
		if m == 0 {
			return 0, noEOF(err)
		}
		crc = crc32.Update(crc, castagnoli, buf[:m])
		at += int64(m)
	}
	return crc, nil
}

func parsePrefixes(f *frame) (prefixes []filePrefix, last bool, err error) {
	p := f.parse()
	last = p.u8() == 1
	for p.ok && len(p.b) > 0 {
		prefixes = append(prefixes, filePrefix{size: int64(p.u64()), crc: p.u32()})
	}
	if !p.ok {
		return nil, false, errFrame
	}
	return prefixes, last, nil
}

func parseFiles(f *frame) (files []engine.CheckpointFile, last bool, err error) {
	p := f.parse()
	last = p.u8() == 1
	for p.ok && len(p.b) > 0 {
		size := int64(p.u64())
		name := string(p.take(int(p.u8())))
		if size < 0 || !validFileName(name) {
			return nil, false, errFrame
		}
		files = append(files, engine.CheckpointFile{Name: name, Size: size})
	}
	if !p.ok {
		return nil, false, errFrame
	}
	return files, last, nil
}

// validFileName reports whether a name received from another node is safe, in particular that it
// cannot escape its directory.
func validFileName(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= maxFileName && isPrintable(name) && !strings.ContainsAny(name, `/\:`)
}

// fetch is the replica side of a full sync.
type fetch struct {
	fs            vfs.FS
	dir           string // destination of the store's files
	logDir        string
	in            *frameReader
	w             *frameWriter
	progress      *progress
	logOptions    wal.Options
	files         []engine.CheckpointFile
	open          vfs.File // the file being written
	openIndex     int
	crc           uint32 // checksum of the file up to openAt
	openAt        int64
	writebackAt   int64 // position up to which writeback was started
	prefixes      []filePrefix
	buf           []byte
	ctx           context.Context
	begin         wal.Start
	until         engine.Offset
	onNext        func() // called after each frame
	checkSpace    func(need uint64) error
	pending       []byte // an incomplete log record
	lastCompleted int
	// indexErr is set if a file of the search indexes is corrupt.
	indexErr error
}

// run fetches the files and the log, and returns once both are complete and synced.
func (f *fetch) run() (err error) {
	defer func() {
		if f.open != nil {
			err = errors.Join(err, f.open.Close())
		}
	}()
	f.lastCompleted, f.openIndex = -1, -1
	if err := f.list(); err != nil {
		return err
	}
	if err := f.sendPrefixes(); err != nil {
		return err
	}
	if err := f.checkFreeSpace(); err != nil {
		return err
	}
	if err := f.fetchFiles(); err != nil {
		return err
	}
	if f.indexErr != nil {
		f.logOptions.Logger.Warn("replication: received corrupt search indexes; rebuilding them", "err", f.indexErr)
		f.files = slices.DeleteFunc(f.files, func(file engine.CheckpointFile) bool { return engine.IsIndexFile(file.Name) })
		if err := f.prune(); err != nil {
			return err
		}
	}
	if err := fsutil.SyncDir(f.fs, f.dir); err != nil {
		return err
	}
	return f.fetchLog()
}

// next returns the next frame that is not a ping.
func (f *fetch) next() (frame, error) {
	for {
		fr, err := f.in.next()
		if err != nil {
			return fr, err
		}
		f.onNext()
		switch fr.kind {
		case framePing:
		case frameError:
			return fr, remoteError(&fr)
		default:
			return fr, f.ctx.Err()
		}
	}
}

func (f *fetch) list() error {
	for {
		fr, err := f.next()
		if err != nil {
			return err
		}
		if fr.kind != frameFiles {
			return errFrame
		}
		files, last, err := parseFiles(&fr)
		if err != nil || len(f.files)+len(files) > maxFiles {
			return errFrame
		}
		if f.files = append(f.files, files...); last {
			break
		}
	}
	for _, file := range f.files {
		f.progress.total.Add(file.Size)
	}
	return f.prune()
}

// checkFreeSpace rejects a sync that would not fit on the disk, so that the store still in use does
// not run out of space.
func (f *fetch) checkFreeSpace() error {
	need := int64(0)
	for i, file := range f.files {
		need += file.Size - f.prefixes[i].size
	}
	return f.checkSpace(uint64(max(need, 0)))
}

// prune removes files of an earlier attempt that are not in the list.
func (f *fetch) prune() error {
	if err := fsutil.Mkdir(f.fs, f.dir, 0o755); err != nil {
		return err
	}
	if err := fsutil.SyncDir(f.fs, f.fs.PathDir(f.dir)); err != nil { // to resume after a power loss
		return err
	}
	wanted := make(map[string]bool, len(f.files))
	for _, file := range f.files {
		wanted[file.Name] = true
	}
	names, err := f.fs.List(f.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !wanted[name] {
			if err := f.fs.RemoveAll(f.fs.PathJoin(f.dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *fetch) sendPrefixes() error {
	payload := []byte{0}
	for i, file := range f.files {
		got, err := f.existingPrefix(file)
		if err != nil {
			return err
		}
		f.prefixes = append(f.prefixes, got)
		payload = append(payload, u64(uint64(got.size))...)
		payload = append(payload, u32(got.crc)...)
		if len(payload) > chunkSize && i+1 < len(f.files) {
			if err := f.w.write(frameHave, 0, payload); err != nil {
				return err
			}
			payload = []byte{0}
		}
	}
	payload[0] = 1
	return f.w.write(frameHave, 0, payload)
}

// existingPrefix returns the part of a file that an earlier attempt left on disk.
func (f *fetch) existingPrefix(info engine.CheckpointFile) (filePrefix, error) {
	file, err := f.fs.Open(f.fs.PathJoin(f.dir, info.Name), vfs.SequentialReadsOption)
	if err != nil {
		return filePrefix{}, nil
	}
	defer file.Close()
	stat, err := file.Stat()
	if err != nil || stat.Size() > info.Size {
		return filePrefix{}, nil
	}
	crc, err := checksumFile(f.ctx, file, stat.Size(), f.buf)
	if f.ctx.Err() != nil {
		return filePrefix{}, f.ctx.Err()
	}
	if err != nil {
		return filePrefix{}, nil // unreadable, so fetch it again
	}
	return filePrefix{size: stat.Size(), crc: crc}, nil
}

func (f *fetch) fetchFiles() error {
	for {
		fr, err := f.next()
		if err != nil {
			return err
		}
		switch fr.kind {
		case frameChunk:
			err = f.chunk(&fr)
		case frameEnd:
			err = f.endFile(&fr)
		case frameBegin:
			return f.beginLog(&fr)
		default:
			err = errFrame
		}
		if err != nil {
			return err
		}
	}
}

// chunk writes one chunk of a file. A file's first chunk starts at 0 or at the end of the existing
// prefix.
func (f *fetch) chunk(fr *frame) error {
	p := fr.parse()
	i, at := int(p.u32()), int64(p.u64())
	if !p.ok || i != f.lastCompleted+1 || i >= len(f.files) || at+int64(len(p.b)) > f.files[i].Size {
		return errFrame
	}
	if f.openIndex != i {
		if err := f.openFile(i, at == 0); err != nil {
			return err
		}
	}
	if at != f.openAt {
		return errFrame
	}
	if _, err := f.open.WriteAt(p.b, at); err != nil {
		return err
	}
	f.crc = crc32.Update(f.crc, castagnoli, p.b)
	f.openAt += int64(len(p.b))
	f.progress.done.Add(int64(len(p.b)))
	return f.startWriteback()
}

// startWriteback flushes the received part of a file while more arrives. Otherwise the link would
// stall at the end of the file while all of it is synced.
func (f *fetch) startWriteback() error {
	if f.openAt-f.writebackAt < writebackBytes {
		return nil
	}
	f.writebackAt = f.openAt
	_, err := f.open.SyncTo(f.openAt)
	return err
}

// openFile opens file i, either to resume it or to rewrite it from the start.
func (f *fetch) openFile(i int, restart bool) (err error) {
	name := f.fs.PathJoin(f.dir, f.files[i].Name)
	f.openIndex, f.openAt, f.crc = i, 0, 0
	if !restart {
		f.openAt, f.crc = f.prefixes[i].size, f.prefixes[i].crc
	}
	f.writebackAt = f.openAt
	if f.openAt == 0 {
		f.open, err = f.fs.Create(name, vfs.WriteCategoryUnspecified)
	} else {
		f.open, err = f.fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
		f.progress.reused.Add(f.openAt)
	}
	return err
}

// endFile verifies and syncs a file.
func (f *fetch) endFile(fr *frame) error {
	p := fr.parse()
	i, crc := int(p.u32()), p.u32()
	if !p.ok || i != f.lastCompleted+1 || i >= len(f.files) {
		return errFrame
	}
	if f.openIndex != i { // no chunks were sent: the file is complete or empty
		if err := f.openFile(i, f.files[i].Size == 0); err != nil {
			return err
		}
	}
	err := fsutil.SyncAndClose(f.open, nil)
	f.open = nil
	if err != nil {
		return err
	}
	if f.openAt != f.files[i].Size || f.crc != crc {
		name := f.fs.PathJoin(f.dir, f.files[i].Name)
		return errors.Join(fmt.Errorf("%w: file %s", errChecksum, f.files[i].Name), f.fs.Remove(name))
	}
	f.lastCompleted = i
	return f.verify(f.files[i].Name)
}

// verify checks the blocks of a received file. The checksum of the transfer covers only the bytes
// that the primary has read, and earlier releases do not verify those.
func (f *fetch) verify(name string) error {
	path := f.fs.PathJoin(f.dir, name)
	err := engine.VerifyFile(f.ctx, f.fs, path)
	switch {
	case !errors.Is(err, engine.ErrCorrupt):
		return err
	case engine.IsIndexFile(name):
		f.indexErr = err
		return nil
	}
	return errors.Join(fmt.Errorf("replication: the full sync delivered a corrupt file; keeping the current data: %w", err), f.fs.Remove(path))
}

func (f *fetch) beginLog(fr *frame) (err error) {
	p := fr.parse()
	f.begin = wal.Start{Offset: p.u64(), Link: p.u32()}
	f.until = p.u64()
	if f.begin.Terms, err = parseTerms(p.b); err != nil || !p.ok || f.until < f.begin.Offset {
		return errFrame
	}
	if f.lastCompleted != len(f.files)-1 {
		return errFrame
	}
	f.progress.total.Add(int64(f.until - f.begin.Offset))
	return nil
}

// fetchLog fetches the records up to f.until into a separate log.
func (f *fetch) fetchLog() error {
	if err := f.fs.RemoveAll(f.logDir); err != nil {
		return err
	}
	log, err := wal.Create(f.logDir, f.begin, f.logOptions)
	if err != nil {
		return err
	}
	err = f.fillLog(log)
	return errors.Join(err, log.Close())
}

func (f *fetch) fillLog(log *wal.Log) error {
	for log.End() < f.until {
		if err := f.appendLog(log); err != nil {
			return err
		}
	}
	return log.Sync()
}

// appendLog receives one frame of the log.
func (f *fetch) appendLog(log *wal.Log) error {
	fr, err := f.next()
	if err != nil {
		return err
	}
	p := fr.parse()
	at := p.u64()
	if fr.kind != frameLog || !p.ok || at != log.End()+uint64(len(f.pending)) {
		return errFrame
	}
	f.progress.done.Add(int64(len(p.b)))
	f.pending, err = log.AppendRaw(append(f.pending, p.b...))
	return err
}

var errRemote = errors.New("replication: error from the primary")

func remoteError(f *frame) error {
	text := f.payload[:min(len(f.payload), 512)]
	return fmt.Errorf("%w: %q", errRemote, text)
}
