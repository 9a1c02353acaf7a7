package lsm

import (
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
}

// NewFiles returns the Files of db, which has just been opened in dir. It omits a MANIFEST or an
// OPTIONS file that it cannot inspect.
func NewFiles(db *pebble.DB, fs *storefs.FS, dir string) *Files {
	s := &Files{db: db, fs: fs}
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
func (s *Files) List() ([]File, error) { return s.find(func(uint64) bool { return true }, false) }

// Lookup returns a file and whether it is live.
func (s *Files) Lookup(name string) (f File, live bool, err error) {
	number := FileNumber(name)
	files, err := s.find(func(n uint64) bool { return n == number }, true)
	if i := slices.IndexFunc(files, func(f File) bool { return f.Name == name }); i >= 0 {
		return files[i], true, err
	}
	return File{}, false, err
}

// find returns the MANIFEST, the OPTIONS file, and the tables and blob files with a wanted number.
func (s *Files) find(wanted func(number uint64) bool, withKeys bool) (files []File, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.db == nil {
		return nil, storeerr.ErrClosed
	}
	version, pin, err := tables.Pin(s.db, s.db.DebugCurrentVersion)
	if err != nil {
		return nil, storeerr.Wrap(err)
	}
	defer pin.Close()
	blobs, backings := map[uint64]int{}, map[uint64]int{} // indexes of files
	for m := range version.BlobFiles.All() {
		if wanted(uint64(m.Physical.FileNum)) {
			blobs[uint64(m.FileID)] = len(files)
			files = append(files, File{Name: m.Physical.FileNum.String() + storefs.BlobSuffix, Size: int64(m.Physical.Size)})
		}
	}
	for level := range version.Levels {
		for m := range version.Levels[level].All() {
			number := m.TableBacking.DiskFileNum
			if _, seen := backings[uint64(number)]; !seen && wanted(uint64(number)) { // virtual tables share a file
				backings[uint64(number)] = len(files)
				files = append(files, File{Name: number.String() + storefs.TableSuffix, Size: int64(m.TableBacking.Size)})
			}
			if !withKeys {
				continue
			}
			bounds := tables.KeyRange{First: m.Smallest().UserKey, Last: m.Largest().UserKey}
			if last := bounds.Last; m.Largest().IsExclusiveSentinel() && len(last) == 2 { // the start of the next slot
				bounds.Last = append(binary.BigEndian.AppendUint16(nil, binary.BigEndian.Uint16(last)-1), 0xff)
			}
			if i, ok := backings[uint64(number)]; ok {
				files[i].Keys, files[i].Excised = append(files[i].Keys, bounds), files[i].Excised || m.Virtual
			}
			for _, ref := range m.BlobReferences {
				if i, ok := blobs[uint64(ref.FileID)]; ok {
					files[i].Keys, files[i].Excised = append(files[i].Keys, bounds), files[i].Excised || m.Virtual
				}
			}
		}
	}
	manifest := s.manifest
	if m := s.fs.Manifest(); m != nil {
		manifest = File{Name: m.Name, Size: m.Synced}
	}
	return slices.DeleteFunc(append(files, manifest, s.options), func(f File) bool { return f.Size == 0 }), nil
}
