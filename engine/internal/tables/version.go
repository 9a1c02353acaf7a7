package tables

import (
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// version lists the files of a Pebble version. They stay on the disk until pin is closed.
type version struct {
	// runs are the sublevels of level 0 and the other levels, newest first. The last one is the
	// last level, even if that is empty.
	runs  [][]versionTable
	blobs []versionBlob
	pin   io.Closer
}

type versionFile struct {
	name string // without the directory
	size int64
}

type versionTable struct {
	versionFile
	span span // without a table or a filter
}

type versionBlob struct {
	versionFile
	id uint64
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
	levels := slices.Clone(current.L0SublevelFiles)
	slices.Reverse(levels)
	for i := 1; i < len(current.Levels); i++ {
		levels = append(levels, current.Levels[i].Slice())
	}
	v := &version{pin: pin}
	for _, level := range levels {
		run := make([]versionTable, 0, level.Len())
		for m := range level.All() {
			largest := m.Largest()
			s := span{smallest: m.Smallest().UserKey, largest: largest.UserKey, excludesLargest: largest.IsExclusiveSentinel()}
			s.low, s.high = abbreviate(s.smallest), abbreviate(s.largest)
			for _, ref := range m.BlobReferences {
				s.blobIDs = append(s.blobIDs, uint64(ref.FileID))
			}
			f := versionFile{m.TableBacking.DiskFileNum.String() + ".sst", int64(m.TableBacking.Size)}
			run = append(run, versionTable{f, s})
		}
		v.runs = append(v.runs, run)
	}
	for m := range current.BlobFiles.All() {
		f := versionFile{m.Physical.FileNum.String() + ".blob", int64(m.Physical.Size)}
		v.blobs = append(v.blobs, versionBlob{f, uint64(m.FileID)})
	}
	return v, nil
}
