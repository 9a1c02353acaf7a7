package lsm

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
)

// File is a file that a Pebble instance depends on.
type File struct {
	Name string // without the directory
	// Size is the expected size. A MANIFEST may be longer, but only this many bytes are complete.
	Size int64
	// Keys are the bounds of the tables that are stored in the file or refer to it. Only Lookup
	// sets them.
	Keys []tables.KeyRange
	// Excised is set by Lookup if a part of one of those tables has been excised.
	Excised bool
}

// Files tracks the live files of a Pebble instance. Unlike a directory listing, it includes files
// that have vanished, and excludes those that are incomplete or obsolete. It pins none of them.
type Files struct {
	fs *storefs.FS
	// The files that were current when the instance was opened.
	manifest, options File

	mu sync.RWMutex
	db *pebble.DB // nil after Close

	extentsMu sync.Mutex
	// extents has the files of the last List, and those that Lookup has found since, by name.
	extents map[string]*extent
}

// extent spares Lookup a search of all tables. Files are immutable, so each table that will ever
// read a file overlaps the tables that have used it at any earlier time.
type extent struct {
	tables.KeyRange
	blob pebble.BlobFileInfo // only its ID is set, for a blob file
}

func (e *extent) include(r tables.KeyRange) {
	if e.Last == nil || bytes.Compare(r.First, e.First) < 0 {
		e.First = r.First
	}
	if bytes.Compare(r.Last, e.Last) > 0 {
		e.Last = r.Last
	}
}

// NewFiles returns the Files of db, which has just been opened in dir. It omits a MANIFEST or an
// OPTIONS file that it cannot inspect.
func NewFiles(db *pebble.DB, fs *storefs.FS, dir string) *Files {
	s := &Files{db: db, fs: fs, extents: map[string]*extent{}}
	found, err := pebble.Peek(dir, fs)
	if err != nil {
		return s
	}
	if info, err := fs.Stat(found.OptionsFilename); err == nil && found.OptionsFilename != "" {
		s.options = File{Name: fs.PathBase(found.OptionsFilename), Size: info.Size()}
	}
	if fs.Manifest() == nil {
		// Pebble keeps the MANIFEST of the last run until its first change. Its tail may be torn.
		if f, err := fs.FS.Open(found.ManifestFilename); err == nil {
			valid, _ := verifyManifest(f)
			s.manifest = File{Name: fs.PathBase(found.ManifestFilename), Size: valid}
			_ = f.Close()
		}
	}
	return s
}

// Close makes later calls fail with ErrClosed. It must be called before the instance is closed.
func (s *Files) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.db = nil
}

// FileNumber returns the number in a file's name, or 0 if it has none.
func FileNumber(name string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimFunc(name, func(r rune) bool { return r < '0' || r > '9' }), 10, 64)
	return n
}

// List returns the live files in no particular order.
func (s *Files) List() ([]File, error) {
	files, extents, err := s.list()
	if err == nil {
		s.extentsMu.Lock()
		defer s.extentsMu.Unlock()
		s.extents = extents
	}
	return files, err
}

func (s *Files) list() (files []File, extents map[string]*extent, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.db == nil {
		return nil, nil, storeerr.ErrClosed
	}
	version, pin, err := tables.Pin(s.db, s.db.DebugCurrentVersion)
	if err != nil {
		return nil, nil, storeerr.Wrap(err)
	}
	defer pin.Close()
	extents = map[string]*extent{}
	add := func(name string, size uint64) *extent {
		if extents[name] == nil { // virtual tables share a file
			extents[name], files = new(extent), append(files, File{Name: name, Size: int64(size)})
		}
		return extents[name]
	}
	blobs := map[uint64]*extent{}
	for m := range version.BlobFiles.All() {
		e := add(m.Physical.FileNum.String()+storefs.BlobSuffix, m.Physical.Size)
		e.blob.BlobFileID, blobs[uint64(m.FileID)] = m.FileID, e
	}
	for level := range version.Levels {
		for m := range version.Levels[level].All() {
			bounds := tables.KeyRange{First: m.Smallest().UserKey, Last: m.Largest().UserKey}
			add(m.TableBacking.DiskFileNum.String()+storefs.TableSuffix, m.TableBacking.Size).include(bounds)
			for _, ref := range m.BlobReferences {
				blobs[uint64(ref.FileID)].include(bounds)
			}
		}
	}
	return append(files, s.metadataFiles()...), extents, nil
}

// metadataFiles returns the MANIFEST and the OPTIONS file.
func (s *Files) metadataFiles() []File {
	manifest := s.manifest
	if m := s.fs.Manifest(); m != nil {
		manifest = File{Name: m.Name, Size: m.Synced}
	}
	return slices.DeleteFunc([]File{manifest, s.options}, func(f File) bool { return f.Size == 0 })
}

// Lookup returns a file and whether it is live. For a file that the last List has returned, it
// visits only the tables that overlap the file.
func (s *Files) Lookup(name string) (f File, live bool, err error) {
	e, err := s.extentOf(name)
	if err != nil {
		return File{}, false, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.db == nil {
		return File{}, false, storeerr.ErrClosed
	}
	if e != nil {
		return s.lookupIn(e, name)
	}
	for _, f := range s.metadataFiles() {
		if f.Name == name {
			return f, true, nil
		}
	}
	return File{}, false, nil
}

// extentOf returns the extent of a table or blob file. It may return nil if the file is not live.
func (s *Files) extentOf(name string) (*extent, error) {
	s.extentsMu.Lock()
	defer s.extentsMu.Unlock()
	if e := s.extents[name]; e != nil || !isDataFile(name) {
		return e, nil
	}
	// Keep the other extents, because a scrub has yet to look up files that are obsolete by now.
	_, all, err := s.list()
	if e := all[name]; e != nil {
		s.extents[name] = e
	}
	return all[name], err
}

func isDataFile(name string) bool {
	return strings.HasSuffix(name, storefs.TableSuffix) || strings.HasSuffix(name, storefs.BlobSuffix)
}

// lookupIn is Lookup for a table or blob file with a known extent. The caller holds mu.
func (s *Files) lookupIn(e *extent, name string) (f File, live bool, err error) {
	version, pin, err := tables.Pin(s.db, s.db.DebugCurrentVersion)
	if err != nil {
		return File{}, false, storeerr.Wrap(err)
	}
	defer pin.Close()
	number, isBlob := FileNumber(name), strings.HasSuffix(name, storefs.BlobSuffix)
	if isBlob {
		physical, ok := version.BlobFiles.LookupPhysical(e.blob.BlobFileID)
		if !ok || uint64(physical.FileNum) != number {
			return File{}, false, nil
		}
		f.Name, f.Size = name, int64(physical.Size)
	}
	span := pebble.KeyRange{Start: e.First, End: append(slices.Clip(e.Last), 0)}
	for level := range version.Levels {
		candidates := version.Overlaps(level, span.UserKeyBounds())
		if isBlob && version.Levels[level].NumVirtual > 0 {
			// The parts of an excised table also refer to files that have none of their values.
			candidates = version.Levels[level].Slice()
		}
		for m := range candidates.All() {
			uses := uint64(m.TableBacking.DiskFileNum) == number
			if isBlob {
				_, uses = m.BlobReferences.IDByBlobFileID(e.blob.BlobFileID)
			} else if uses {
				f.Name, f.Size = name, int64(m.TableBacking.Size)
			}
			if !uses {
				continue
			}
			bounds := tables.KeyRange{First: m.Smallest().UserKey, Last: m.Largest().UserKey}
			if last := bounds.Last; m.Largest().IsExclusiveSentinel() && len(last) == 2 { // the start of the next slot
				bounds.Last = append(binary.BigEndian.AppendUint16(nil, binary.BigEndian.Uint16(last)-1), 0xff)
			}
			f.Keys, f.Excised = append(f.Keys, bounds), f.Excised || m.Virtual
		}
	}
	return f, f.Name != "", nil
}
