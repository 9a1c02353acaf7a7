package tables

import (
	"io"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

const lastLevel = len(pebble.Options{}.Levels) - 1

// version lists the files of a Pebble version. They stay on the disk until pin is closed.
type version struct {
	levels    [lastLevel + 1]fileList[versionTable]
	sublevels [][]fileID            // of level 0, newest first
	blobs     fileList[versionBlob] // by ID
	pin       io.Closer
}

// fileID is the pointer to Pebble's metadata of a table or blob file, which versions share.
type fileID any

// fileList is an ordered list of files.
type fileList[F any] struct {
	count int
	// all yields each file with a function that describes it until the next one is yielded.
	all iter.Seq2[fileID, func() F]
}

type versionFile struct {
	name string // without the directory
	size int64
}

type versionTable struct {
	versionFile
	level int
	span  *span // without a table
}

type versionBlob struct {
	versionFile
	id         uint64
	valueBytes int64
}

// Pin returns the result of current, which must be db.DebugCurrentVersion; Pebble does not export
// its type. The version's metadata and files remain until pin is closed.
func Pin[V comparable](db *pebble.DB, current func() V) (version V, pin io.Closer, err error) {
	for {
		version = current()
		if pin, err = db.NewIter(nil); err != nil || version == current() {
			return version, pin, err
		}
		_ = pin.Close()
	}
}

// currentVersion returns the current version of a database.
func currentVersion(db *pebble.DB) (*version, error) {
	current, pin, err := Pin(db, db.DebugCurrentVersion)
	if err != nil {
		return nil, err
	}
	v := &version{pin: pin}
	for _, sublevel := range slices.Backward(current.L0SublevelFiles) {
		ids := make([]fileID, 0, sublevel.Len())
		for m := range sublevel.All() {
			ids = append(ids, m)
		}
		v.sublevels = append(v.sublevels, ids)
	}
	for level := range v.levels {
		v.levels[level].count = current.Levels[level].Len()
		v.levels[level].all = func(yield func(fileID, func() versionTable) bool) {
			it := current.Levels[level].Iter()
			m := it.First()
			describe := func() versionTable {
				largest := m.Largest()
				s := &span{smallest: m.Smallest().UserKey, largest: largest.UserKey, excludesLargest: largest.IsExclusiveSentinel()}
				s.low = abbreviate(s.smallest)
				for _, ref := range m.BlobReferences {
					s.blobIDs = append(s.blobIDs, uint64(ref.FileID))
				}
				f := versionFile{m.TableBacking.DiskFileNum.String() + ".sst", int64(m.TableBacking.Size)}
				return versionTable{f, level, s}
			}
			for m != nil && yield(m, describe) {
				m = it.Next()
			}
		}
	}
	v.blobs.count = current.BlobFiles.Count()
	v.blobs.all = func(yield func(fileID, func() versionBlob) bool) {
		m := zeroOf(current.BlobFiles.All())
		describe := func() versionBlob {
			f := versionFile{m.Physical.FileNum.String() + ".blob", int64(m.Physical.Size)}
			return versionBlob{f, uint64(m.FileID), int64(m.Physical.ValueSize)}
		}
		for m = range current.BlobFiles.All() {
			if !yield(m.Physical, describe) {
				return
			}
		}
	}
	return v, nil
}

// zeroOf helps to declare a variable of a type that Pebble does not export.
func zeroOf[T any](iter.Seq[T]) (zero T) { return zero }
