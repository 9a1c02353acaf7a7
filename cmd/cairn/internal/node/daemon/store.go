package daemon

import (
	"math"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server"
	"github.com/cairndb/cairn/server/config"
)

// StoreOptions returns the options with which a node in env opens its store.
func StoreOptions(conf *config.Config, env Env) engine.Options {
	env = env.withDefaults()
	o := engine.DefaultOptions()
	o.FS, o.Now = env.FS, env.Now
	o.MemTableBytes = conf.MemtableSize()
	o.MemTables = conf.MemtableCount()
	o.Compression = conf.Compression()
	o.SuspendExpiry = conf.ImportMode() // the expirer starts before the node applies the directive
	o.Compactions = conf.CompactionThreads()
	o.MaxOpenFiles = server.StoreFiles(conf)
	o.LogSegmentBytes = conf.LogSegmentSize()
	o.LogBacklogBytes = uint64(conf.ReplBacklogSize())
	if conf.BackupURL() != "" {
		// Retain everything until the archive's position is known; see node.HoldRecoveredLog.
		o.LogBacklogBytes = math.MaxUint64
	}
	o.LogRetention = logRetention(conf)
	o.LogDeltas = conf.LogDeltas()
	o.FreeSpaceReserve = uint64(conf.FreeSpaceReserve())
	o.Packing = packing(conf)
	o.ExpireFields, o.Spread, o.Scrubber = types.ExpireFields, types.Spread, types.Scrubber
	o.DisableTableReader = !conf.TableReader()
	o.DiskReads = conf.DiskReads()
	o.SyncPolicy = syncPolicy(conf)
	o.Databases = conf.Databases()
	o.Logger = env.Logger
	heapLimit := planMemory(conf, machineMemory(), &o)
	o.OnIndexBytes = func(bytes int64) { env.SetHeapLimit(heapLimit(bytes)) }
	o.OnCacheFreed = env.ReturnMemory
	return o
}

// applySettings applies the directives that CONFIG SET can change to store.
func applySettings(conf *config.Config, store *engine.Store) {
	store.SetSyncPolicy(syncPolicy(conf))
	store.SetLogBacklog(uint64(conf.ReplBacklogSize()))
	store.SetLogRetention(logRetention(conf))
	store.SetLogDeltas(conf.LogDeltas())
	store.SetFreeSpaceReserve(uint64(conf.FreeSpaceReserve()))
	store.SetPacking(packing(conf))
}

// followSettings applies CONFIG SET changes to the current store. CONFIG SET runs between
// Node.PinStore and Node.UnpinStore, so the store cannot be replaced meanwhile.
func followSettings(conf *config.Config, store func() *engine.Store) {
	names := append([]string{"appendfsync", "repl-backlog-size", "log-retention", "log-deltas", "maxdisk", "free-space-reserve"}, config.PackingDirectives...)
	conf.OnChange(names, func() error {
		applySettings(conf, store())
		return nil
	})
}

func logRetention(conf *config.Config) (r engine.LogRetention) {
	r.Period, r.IfReplicated = conf.LogRetention()
	return r
}

func packing(conf *config.Config) engine.Packing {
	v := conf.Packing()
	return engine.Packing{
		HashEntries:       v[0],
		HashValue:         v[1],
		ListSize:          v[2],
		SetInts:           v[3],
		SetEntries:        v[4],
		SetValue:          v[5],
		ZSetEntries:       v[6],
		ZSetValue:         v[7],
		HLLSparseBytes:    v[8],
		StreamNodeBytes:   v[9],
		StreamNodeEntries: v[10],
		Bytes:             v[11],
		StreamMarkSeconds: v[12],
		StreamMarks:       v[13],
	}
}

func syncPolicy(conf *config.Config) wal.Policy {
	switch conf.AppendFsync() {
	case "always":
		return wal.Always
	case "no":
		return wal.No
	}
	return wal.EverySec
}
