package lsm

// nearLimitGarbageRatio is the share of garbage that is tolerated in blob files while the store is
// close to its size limit; see SetNearLimit.
const nearLimitGarbageRatio = 0.1

// SetBounded sets whether the store has a size limit; see partitions.go.
func (d *DB) SetBounded(bounded bool) {
	if d.bounded.Store(bounded); !bounded {
		d.nearLimit.Store(false)
	}
}

// SetNearLimit sets whether the files are close to their size limit. If so, compactions are not
// paced, and blob files are rewritten earlier.
func (d *DB) SetNearLimit(nearLimit bool) { d.nearLimit.Store(nearLimit) }

// FreesSpace reports whether Pebble is compacting, deleting files, or due to rewrite blob files.
func (d *DB) FreesSpace() bool {
	m := d.Metrics()
	blobs := &m.BlobFiles
	return m.Compact.NumInProgress > 0 || m.Table.ObsoleteSize+blobs.ObsoleteSize > 0 ||
		!d.RewritesPaused() && float64(blobs.ReferencedValueSize) < (1-nearLimitGarbageRatio)*float64(blobs.ValueSize)
}
