package tables

import (
	"context"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Obsolete counts the entries of a table that are not current values.
type Obsolete struct {
	// Deletions includes RangeDeletions.
	Deletions, RangeDeletions uint64
	// OlderVersions were retained for a snapshot.
	OlderVersions uint64
}

// ReadObsolete reads those counts from the properties of the table at path.
func ReadObsolete(fs vfs.FS, path string, o sstable.ReaderOptions) (counts Obsolete, err error) {
	err = withFile(fs, path, func(f vfs.File) error {
		r, err := newTableReader(f, o)
		if err != nil {
			return err
		}
		defer r.Close()
		p, err := r.ReadPropertiesBlock(context.Background(), nil)
		counts = Obsolete{p.NumDeletions, p.NumRangeDeletions, p.SnapshotPinnedKeys}
		return err
	})
	return counts, err
}
