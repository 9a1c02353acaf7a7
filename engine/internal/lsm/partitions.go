package lsm

import (
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/keys"
)

// A partition is a range of slots that no new table spans. Keys are hashed, so each drain covers
// the whole key space. If its tables ended at arbitrary keys, their overlaps would chain all of L0
// and the base level into one compaction. That compaction would run for minutes when paced, need
// disk space for both levels again, and leave Pebble nothing to do meanwhile but merge within L0.
//
// The width of a partition is a power of two, so partitions of different widths are nested.

const (
	// Partitions is the maximum number of partitions with keys. A bounded store also ends its
	// tables at this many equal ranges of slots, because a compaction needs space for its output
	// before it frees its input.
	Partitions = 16
	// blobPartitions replaces Partitions once most files are blob files. Each table of a flush has
	// a blob file of its own, which compactions rarely merge with others.
	blobPartitions = 4
	// minPartitionBytes is the least that a drain should write to the tables of one partition.
	minPartitionBytes = 4 << 20
	// minPartitionWidth limits the tables that a flush writes if many slots gain or lose their keys
	// at once.
	minPartitionWidth = 64
)

// Repartition adapts the partitions to the store's size. hasKeys marks the slots that are in use,
// and is called only if the store is large enough for several partitions.
func (d *DB) Repartition(hasKeys func() *[keys.Slots]bool) {
	width := keys.Slots
	if d.o.DrainBytes >= 2*minPartitionBytes {
		m := d.Metrics()
		total := m.Total()
		tables := files{total.TablesCount, total.TablesSize}
		blobs := files{int64(m.BlobFiles.LiveCount), int64(m.BlobFiles.LiveSize)}
		if n := partitionCount(d.o.DrainBytes, tables, blobs); n > 1 {
			width = partitionWidth(hasKeys(), n)
		}
	}
	d.partitionWidth.Store(int32(width))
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

// partitionWidth returns the smallest width at which at most n partitions have keys.
func partitionWidth(hasKeys *[keys.Slots]bool, n int) int {
	for width := minPartitionWidth; ; width *= 2 {
		used := 0
		for slot := 0; slot < keys.Slots && used <= n; slot++ {
			if hasKeys[slot] {
				used++
				slot |= width - 1
			}
		}
		if used <= n {
			return width
		}
	}
}

// spanPolicy adds the boundaries of the partitions to the package's spanPolicy.
func (d *DB) spanPolicy(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	policy, end, err = spanPolicy(start)
	width := int(d.partitionWidth.Load())
	if d.bounded.Load() {
		width = min(width, keys.Slots/Partitions)
	}
	if len(start) >= 2 {
		if next := (int(binary.BigEndian.Uint16(start))/width + 1) * width; next < keys.Slots {
			end = keys.AppendSlot(nil, next)
		}
	}
	return policy, end, err
}
