package lsm

import (
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/keys"
)

// A partition is a range of slots that no new table spans. Keys are hashed, so each drain covers
// the whole key space. If its tables ended at arbitrary keys, their overlaps would chain all of L0
// and the base level into one compaction. That compaction would run for minutes when paced, need
// enough disk space for a second copy of both levels, and leave Pebble with only intra-L0
// compactions in the meantime.
//
// Partitions have the same width, which is a power of two, so those of different widths are nested.
// Tables are split only at the ends of partitions that have keys. Otherwise a range deletion that
// has emptied many slots would be split across many tables, and none of the fragments would let
// Pebble drop an older table without reading it.

const (
	// Partitions is the maximum number of partitions with keys. A store with a size limit or on a
	// small volume also splits its tables at the boundaries of this many equal ranges of slots,
	// because a compaction needs space for its output before it frees its input.
	Partitions = 16
	// blobPartitions replaces Partitions once most files are blob files. Each table of a flush has
	// a separate blob file, which compactions rarely merge with others.
	blobPartitions = 4
	// minPartitionBytes is the minimum number of bytes that a drain should write to the tables of
	// one partition.
	minPartitionBytes = 4 << 20
	// smallVolumeDrains is the size of a volume, in drains, below which level 0 may exceed the free
	// space of a store that is sized as recommended.
	smallVolumeDrains = 64
)

func (o *Options) onSmallVolume() bool {
	u, err := o.FS.GetDiskUsage(o.FS.PathDir(o.Dir))
	return err == nil && u.TotalBytes > 0 && u.TotalBytes < smallVolumeDrains*uint64(o.DrainBytes)
}

// Repartition adapts the partitions to the store, before a drain of size bytes. hasKeys marks the
// slots that are in use, and is called only if there are several partitions.
func (d *DB) Repartition(size int64, hasKeys func() *[keys.Slots]bool) {
	var ends []int
	if d.o.DrainBytes >= 2*minPartitionBytes {
		m := d.Metrics()
		total := m.Total()
		tables := files{total.TablesCount, total.TablesSize}
		blobs := files{int64(m.BlobFiles.LiveCount), int64(m.BlobFiles.LiveSize)}
		// Frequent small flushes add sublevels faster than the base level can be rewritten. An
		// intra-L0 compaction merges them cheaply, but Pebble picks one only if it cannot compact
		// any partition into the base level. Partitions are therefore disabled in that case.
		preferIntraL0 := size < d.o.DrainBytes/4 && int(m.Levels[0].Sublevels) >= d.o.L0Sublevels/2
		if n := partitionCount(d.o.DrainBytes, tables, blobs); n > 1 && !preferIntraL0 {
			ends = partitionEnds(hasKeys(), n)
		}
	}
	d.partitionEnds.Store(&ends)
}

// files is the number and total size of a store's files of one kind.
type files struct{ count, bytes int64 }

// partitionCount returns the number of partitions for a store. Compactions do not move separated
// values, so these do not count towards the size of a partition.
func partitionCount(drainBytes int64, tables, blobs files) int {
	if tables.bytes < drainBytes {
		return 1
	}
	limit := Partitions
	if blobs.count > tables.count {
		limit = blobPartitions
	}
	inTables := float64(drainBytes) * float64(tables.bytes) / float64(tables.bytes+blobs.bytes)
	return min(int(inTables/minPartitionBytes), limit)
}

// partitionEnds returns the slot after each partition with keys, for the smallest width at which
// there are at most n of them.
func partitionEnds(hasKeys *[keys.Slots]bool, n int) (ends []int) {
	for width := 1; ; width *= 2 {
		ends = ends[:0]
		for slot := 0; slot < keys.Slots && len(ends) <= n; slot++ {
			if hasKeys[slot] {
				slot |= width - 1
				ends = append(ends, slot+1)
			}
		}
		if len(ends) <= n {
			return ends
		}
	}
}

// spanPolicy extends the package-level function spanPolicy with the boundaries of the partitions.
func (d *DB) spanPolicy(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	if policy, end, err = spanPolicy(start); len(start) < 2 {
		return policy, end, err
	}
	slot, next := int(binary.BigEndian.Uint16(start)), keys.Slots
	if ends := d.partitionEnds.Load(); ends != nil {
		if i, _ := slices.BinarySearch(*ends, slot+1); i < len(*ends) {
			next = (*ends)[i]
		}
	}
	if d.bounded.Load() || d.smallVolume {
		const width = keys.Slots / Partitions
		next = min(next, (slot/width+1)*width)
	}
	if next < keys.Slots {
		end = keys.AppendSlot(nil, next)
	}
	return policy, end, err
}
