package erase

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
)

const lastLevel = len(pebble.Options{}.Levels) - 1

// version is a copy of the metadata of Pebble's live files. It pins none of them.
type version struct {
	tables []table // by level; sorted by key within the last level
	blobs  map[uint64]*blobFile
}

type table struct {
	number      pebble.TableNum
	file        string
	level       int
	first, last []byte
	// oldest and newest bound the sequence numbers.
	oldest, newest uint64
	// size excludes the values in blob files, which take about valueSize.
	size, valueSize int64
	// virtual is set for the remainder of an excised table, whose file still has the excised keys.
	virtual bool
	blobs   []uint64 // IDs
}

// blobFile is the current file of a blob file ID. A rewrite gives it a new number.
type blobFile struct {
	number uint64
	file   string
	size   int64
	// garbage is the size of the values that no table is known to refer to.
	garbage int64
}

func current(db *pebble.DB) (*version, error) {
	from, pin, err := tables.Pin(db, db.DebugCurrentVersion)
	if err != nil {
		return nil, err
	}
	defer pin.Close()
	v := &version{blobs: map[uint64]*blobFile{}}
	for m := range from.BlobFiles.All() {
		f := m.Physical
		v.blobs[uint64(m.FileID)] = &blobFile{uint64(f.FileNum), f.FileNum.String() + storefs.BlobSuffix, int64(f.Size), int64(f.ValueSize)}
	}
	for level := range from.Levels {
		for m := range from.Levels[level].All() {
			t := table{
				number: m.TableNum, file: m.TableBacking.DiskFileNum.String() + storefs.TableSuffix, level: level,
				first: m.Smallest().UserKey, last: m.Largest().UserKey,
				oldest: uint64(m.SmallestSeqNum), newest: uint64(m.LargestSeqNum),
				size: int64(m.Size), valueSize: int64(m.EstimatedReferenceSize()), virtual: m.Virtual,
			}
			for _, ref := range m.BlobReferences {
				if t.blobs = append(t.blobs, uint64(ref.FileID)); !m.Virtual { // otherwise an estimate
					v.blobs[uint64(ref.FileID)].garbage -= int64(ref.ValueSize)
				}
			}
			v.tables = append(v.tables, t)
		}
	}
	return v, nil
}

// files returns the names of the tables and blob files.
func (v *version) files() map[string]bool {
	names := map[string]bool{}
	for _, t := range v.tables {
		names[t.file] = true
	}
	for _, b := range v.blobs {
		names[b.file] = true
	}
	return names
}

// nextSeqNum returns a sequence number that is greater than all those in the tables.
func (v *version) nextSeqNum() uint64 {
	var newest uint64
	for _, t := range v.tables {
		newest = max(newest, t.newest)
	}
	return newest + 1
}
