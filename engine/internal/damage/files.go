package damage

import (
	"cmp"
	"errors"
	iofs "io/fs"
	"path"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	wal "github.com/cairndb/cairn/engine/log"
)

// Indexes is implemented by an engine.Indexer whose files can be scrubbed.
type Indexes interface {
	// Files returns the files in search/, or nil if none are in use. Calling discard makes the
	// indexer delete those files and rebuild the indexes; it does not block.
	Files() (files *lsm.Files, discard func(cause error))
}

// SetIndexes registers the search indexes. x may be nil.
func (t *Tracker) SetIndexes(x Indexes) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.indexes = x
}

func (t *Tracker) currentIndexes() Indexes {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.indexes
}

// file is a live file.
type file struct {
	lsm.File
	dir     string
	segment wal.SegmentInfo // in log/
	// In search/, owner distinguishes files of the same name: rebuilt indexes reuse the numbers.
	owner   *lsm.Files
	discard func(error)
}

func (f *file) name() string { return path.Join(f.dir, f.Name) }

// compareNames orders files by directory, then by number.
func compareNames(a, b string) int {
	return cmp.Or(cmp.Compare(path.Dir(a), path.Dir(b)), cmp.Compare(lsm.FileNumber(a), lsm.FileNumber(b)), cmp.Compare(a, b))
}

// List returns the live files that follow after, in the order of compareNames. Their names include
// the directory.
func (t *Tracker) List(after string) (all []lsm.File, err error) {
	add := func(dir string, files ...lsm.File) {
		for _, f := range files {
			if f.Name = path.Join(dir, f.Name); after == "" || compareNames(f.Name, after) > 0 {
				all = append(all, f)
			}
		}
	}
	files, err := t.o.DB.Files().List()
	if err != nil {
		return nil, err
	}
	add(datadir.StoreDir, files...)
	for _, s := range t.o.Log.Segments() {
		add(datadir.LogDir, lsm.File{Name: s.Name, Size: s.Size()})
	}
	if x := t.currentIndexes(); x != nil {
		if owner, _ := x.Files(); owner != nil {
			if files, err = owner.List(); err != nil && !errors.Is(err, storeerr.ErrClosed) {
				return nil, err
			}
			add(datadir.SearchDir, files...)
		}
	}
	slices.SortFunc(all, func(a, b lsm.File) int { return compareNames(a.Name, b.Name) })
	return all, nil
}

// lookup returns a file and whether it is live.
func (t *Tracker) lookup(name string) (f file, live bool, err error) {
	switch f.dir, f.Name = path.Dir(name), path.Base(name); f.dir {
	case datadir.StoreDir:
		f.File, live, err = t.o.DB.Files().Lookup(f.Name)
	case datadir.SearchDir:
		live, err = t.lookupIndexFile(&f)
	case datadir.LogDir:
		for _, s := range t.o.Log.Segments() {
			if s.Name == f.Name {
				f.segment, f.Size, live = s, s.Size(), true
			}
		}
	}
	return f, live, err
}

func (t *Tracker) lookupIndexFile(f *file) (live bool, err error) {
	x := t.currentIndexes()
	if x == nil { // a table may be in use for as long as it exists
		info, err := t.dir.FS.Stat(t.dir.Join(f.name()))
		if errors.Is(err, iofs.ErrNotExist) || !strings.HasSuffix(f.Name, storefs.TableSuffix) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		f.Size = info.Size()
		return true, nil
	}
	if f.owner, f.discard = x.Files(); f.owner == nil {
		return false, nil
	}
	if f.File, live, err = f.owner.Lookup(f.Name); errors.Is(err, storeerr.ErrClosed) {
		return false, nil
	}
	return live, err
}

// obsolete reports whether a file has gone out of use since it was looked up.
func (t *Tracker) obsolete(f *file) (bool, error) {
	now, live, err := t.lookup(f.name())
	return err == nil && (!live || now.owner != f.owner), err
}
