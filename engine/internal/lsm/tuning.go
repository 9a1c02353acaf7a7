package lsm

import (
	"bytes"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/keys"
)

// Tuning holds the parameters from which Pebble's options are derived. Except for DrainBytes, they
// are documented in engine.Options.
type Tuning struct {
	CacheBytes    int64
	MemTableBytes int64
	MemTables     int
	L0Sublevels   int
	Compactions   int
	MaxOpenFiles  int
	Compression   string
	SeparateBytes int
	RewriteAge    time.Duration
	// DrainBytes is the amount of unsaved data at which a drain starts.
	DrainBytes int64
}

// targetFileSizes are the sizes of the tables in level 0, the base level, and each level below it.
// They include the separated values. A store gains a level whenever it grows tenfold, so the sizes
// follow the data without a restart: 128 MiB applies from 100 times LBaseMaxBytes, which is 25 GB
// or more by default. Beyond 256 MiB, the 32-bit hashes of a filter would collide too often.
var targetFileSizes = [...]int64{32 << 20, 8 << 20, 16 << 20, 32 << 20, 128 << 20, 256 << 20, 256 << 20}

// builtTableBytes is the size of the tables that are built offline, for a store of unknown size.
const builtTableBytes = 64 << 20

// LastLevel returns the options and the target size of tables that are built for the last level.
func (t Tuning) LastLevel() (sstable.WriterOptions, int64) { return t.lastLevel(comparer) }

// LastLevel is like Tuning.LastLevel, for this store.
func (d *DB) LastLevel() (sstable.WriterOptions, int64) { return d.o.lastLevel(d.comparer) }

func (t Tuning) lastLevel(comparer *pebble.Comparer) (sstable.WriterOptions, int64) {
	po := t.pebbleOptions(comparer)
	po.EnsureDefaults()
	last := len(po.Levels) - 1
	return po.MakeWriterOptions(last, po.FormatMajorVersion.MaxTableFormat()), builtTableBytes
}

const (
	// garbageRatio is the share of garbage in blob files at which Pebble rewrites them.
	garbageRatio = 0.3
	// overdueGarbageRatio is the share at which the rewrites count as overdue.
	overdueGarbageRatio = 0.4
)

// RewritesOverdue reports whether blob files hold much more garbage than they should. Pebble
// rewrites them only when no other compaction is due, which pacing can postpone indefinitely.
func (d *DB) RewritesOverdue(m *pebble.Metrics) bool {
	values := float64(m.BlobFiles.ValueSize)
	garbage := values - float64(m.BlobFiles.ReferencedValueSize)
	return garbage > max(overdueGarbageRatio*values, float64(d.o.DrainBytes)) && !d.RewritesPaused()
}

// valueSeparationPolicy keeps values of a few hundred bytes or more out of the LSM levels.
// Compactions then move little more than keys, and the levels stay small enough that a lookup needs
// only one disk read, for the value. See docs/internals/decisions.md for measurements.
func (d *DB) valueSeparationPolicy() pebble.ValueSeparationPolicy {
	p := pebble.ValueSeparationPolicy{
		Enabled:     true,
		MinimumSize: d.o.SeparateBytes,
		// The maximum number of files that hold the values of adjacent keys. With a low limit,
		// compactions copy values to restore locality.
		MaxBlobReferenceDepth: 256,
		// Pebble does not check for garbage after writes stop, so files must become eligible for a
		// rewrite quickly.
		RewriteMinimumAge:  d.o.RewriteAge,
		TargetGarbageRatio: garbageRatio,
	}
	if d.nearLimit.Load() {
		p.TargetGarbageRatio = nearLimitGarbageRatio
	}
	if d.lowSpace() { // rejected writes add no garbage, so rewriting terminates
		p.TargetGarbageRatio = 0.03
	}
	if d.RewritesPaused() {
		p.TargetGarbageRatio = 1
	}
	return p
}

// pebbleOptions returns the options that do not refer to an open DB. See
// docs/internals/decisions.md for the measurements behind them.
func (t Tuning) pebbleOptions(comparer *pebble.Comparer) *pebble.Options {
	po := &pebble.Options{
		Comparer:     comparer,
		DisableWAL:   true,
		CacheSize:    t.CacheBytes,
		MemTableSize: uint64(t.MemTableBytes),
		// Admission control stalls writers before Pebble would, because Pebble would block them
		// under their locks.
		MemTableStopWritesThreshold: 2*t.MemTables + 8,
		L0StopWritesThreshold:       10 * t.L0Sublevels,
		// Pebble compacts at half this many sublevels. Each costs a point read one filter probe.
		L0CompactionThreshold: 16,
		// The base level holds about twice the compressed output of one L0 compaction.
		LBaseMaxBytes:              max(16*t.MemTableBytes, 6*t.DrainBytes),
		BytesPerSync:               1 << 20,
		FlushDelayDeleteRange:      10 * time.Second,
		CompactionConcurrencyRange: func() (int, int) { return 1, t.Compactions },
		// A start replays the MANIFEST. Pebble exceeds this size as long as the list of live files
		// is longer than the edits.
		MaxManifestFileSize: 8 << 20,
	}
	tables.SetFormat(po)
	if !UsesC {
		po.AllocatorSizeClasses = heapSizeClasses()
	}
	compression := compressions[t.Compression]
	po.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return compression.settings })
	po.Experimental.SpanPolicyFunc = spanPolicy
	po.TargetFileSizes = targetFileSizes
	// Pebble adds a compaction for each multiple of these. With its defaults of 10 sublevels and
	// 1 GiB, writes on a large machine would stall while most of the compactions are unused.
	compactions := max(t.Compactions, 2)
	po.Experimental.L0CompactionConcurrency = min(max(32/compactions, 1), 10)
	po.Experimental.CompactionDebtConcurrency = max(2<<30/uint64(compactions), 256<<20)
	for i := range po.Levels {
		po.Levels[i].BlockSize = 8 << 10
		// A new key is looked up in every sublevel and level, and each false positive is a disk
		// read.
		po.Levels[i].FilterPolicy = tables.FilterPolicy(16)
		po.Levels[i].FilterType = pebble.TableFilter
	}
	// This is also the block size of the blob files that flushes write.
	po.Levels[0].BlockSize = compression.blobBlockSize
	// Most keys are in the last level, so its filters and indexes decide the memory per key.
	last := &po.Levels[len(po.Levels)-1]
	last.FilterPolicy, last.BlockSize = tables.FilterPolicy(10), compression.lastBlockSize
	return po
}

// IsCompression reports whether name is a valid Tuning.Compression.
func IsCompression(name string) bool {
	_, ok := compressions[name]
	return ok
}

// compressions are the values of Tuning.Compression. The last two use zstd for the last level and
// for separated values, and zstd needs larger blocks to pay off.
var compressions = map[string]struct {
	settings                     pebble.DBCompressionSettings
	blobBlockSize, lastBlockSize int
}{
	"none":     {pebble.DBCompressionNone, 4 << 10, 8 << 10},
	"fastest":  {pebble.DBCompressionFastest, 4 << 10, 8 << 10},
	"balanced": {withZstdValues(pebble.DBCompressionBalanced), 16 << 10, 16 << 10},
	"good":     {withZstdValues(pebble.DBCompressionGood), 16 << 10, 16 << 10},
}

// withZstdValues compresses separated values in every level as the last level does. A flush writes
// them to a blob file, and compactions leave them there.
func withZstdValues(settings pebble.DBCompressionSettings) pebble.DBCompressionSettings {
	last := settings.Levels[len(settings.Levels)-1]
	for i, profile := range settings.Levels {
		// Keep the profile's name, because Pebble rejects a store with an unknown one.
		changed := *profile
		changed.ValueBlocks, changed.AdaptiveReductionCutoffPercent = last.ValueBlocks, 0
		settings.Levels[i] = &changed
	}
	return settings
}

// heapSizeClasses returns the size classes of Go's allocator. Pebble sizes blocks to fit them;
// otherwise an 8 KiB block with its metadata would take 9.25 KiB in the cache.
func heapSizeClasses() (sizes []int) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	for _, class := range m.BySize[1:] {
		sizes = append(sizes, int(class.Size))
	}
	return sizes
}

// spanPolicy keeps node-local keys and slot data in separate sstables. Every flush writes
// node-local keys, which sort last. An sstable with both would overlap everything from its first
// key to the end of the key space, so that, for example, a list that grows at one end would be
// compacted repeatedly.
func spanPolicy(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	policy.DisableValueSeparationBySuffix = true
	if bytes.Compare(start, keys.NodePrefix) < 0 {
		end = keys.NodePrefix
	}
	return policy, end, nil
}
