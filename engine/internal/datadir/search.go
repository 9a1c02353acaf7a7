package datadir

import (
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/fsutil"
)

// A checkpoint includes the files of search/ in the same directory as the store's files, with
// SearchPrefix added to their names. A full sync or a restore therefore leaves them in store/,
// where Pebble ignores them:
//
//	store/search-X   is moved to search.new/X, for each X
//	search.new/      then replaces search/
//
// Both steps can be repeated after a crash.
const (
	SearchDir    = "search"
	SearchPrefix = "search-"
)

func isSearchFile(name string) bool { return strings.HasPrefix(name, SearchPrefix) }

// HasSearch reports whether the directory has search indexes, installed or not.
func (d Dir) HasSearch() bool {
	if d.has(SearchDir) || d.has(SearchDir+newSuffix) {
		return true
	}
	names, _ := d.FS.List(d.Join(StoreDir))
	return slices.ContainsFunc(names, isSearchFile)
}

// RemoveSearch deletes search/ durably, so that the indexes are rebuilt.
func (d Dir) RemoveSearch() error { return errors.Join(d.FS.RemoveAll(d.Join(SearchDir)), d.Sync()) }

// InstallSearch replaces search/ with the files that arrived with the store, if there are any.
func (d Dir) InstallSearch() error {
	store, staged := d.Join(StoreDir), d.Join(SearchDir+newSuffix)
	names, err := d.FS.List(store)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !isSearchFile(name) })
	if len(names) > 0 {
		if err := errors.Join(d.FS.MkdirAll(staged, 0o755), d.Sync()); err != nil {
			return err
		}
		for _, name := range names {
			if err := d.FS.Rename(d.FS.PathJoin(store, name), d.FS.PathJoin(staged, name[len(SearchPrefix):])); err != nil {
				return err
			}
		}
		if err := errors.Join(fsutil.SyncDir(d.FS, staged), fsutil.SyncDir(d.FS, store)); err != nil {
			return err
		}
	}
	return d.replace(SearchDir)
}
