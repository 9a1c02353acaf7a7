// Package bulk builds a data directory from RDB files and command files, without a server.
//
// Commands on different slots are independent, so a load is an external distribution sort by slot:
//
//  1. Read (route.go): append each command, in input order, to the compressed spill file of its
//     partition, which is a fixed range of slots (spill.go).
//  2. Write (tasks.go): turn runs of partitions into tables, in parallel, and delete their spill
//     files. Keys that only plain SET commands write are sorted in memory (sort.go). All other
//     commands run through the server's handlers on a scratch store (scratch.go).
//  3. Assemble: ingest the tables into the last level of a new store (engine.Builder).
//
// The state file (state.go) records the durable progress of each phase. A resumed load reads its
// input from the start, and verifies by a hash that the commands which it skips are the ones that
// were spilled. That works for pipes, too, and recomputes the statistics that phase 2 plans with.
//
// The package prints nothing.
package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Options configure a load.
type Options struct {
	Dir    string
	Inputs []*load.Input // in the order in which they are applied
	Slots  *slotmap.Set  // the slots to load; nil for all
	// Store has the options of the node that will serve the directory.
	Store engine.Options
	// RedisVersion is that node's redis-version, or "". It applies to input from an unknown source.
	RedisVersion string
	// Memory is the budget for buffers and caches, in bytes.
	Memory int64
	// Progress reports the commands that a phase has processed; total is 0 if it is unknown.
	// OnProblem receives the first few failed commands. Calls of either never overlap.
	Progress  func(phase Phase, done, total int64)
	OnProblem func(text string)

	// Tests set lower values for these fields.
	partitions      int // a power of two
	checkpointBytes int64
}

// Phase is a step of a load.
type Phase string

// The phases, in their order. Only a resumed load has the first.
const (
	Verifying Phase = "Verifying the input of the interrupted load"
	Reading   Phase = "Reading"
	Writing   Phase = "Writing tables"
)

// Result describes a complete data directory.
type Result struct {
	engine.BuildResult
	// Failed counts the commands that failed, excluding those in the Left field of each input.
	Failed int64
}

var (
	// ErrNotEmpty reports that the directory holds something other than an interrupted load.
	ErrNotEmpty = errors.New("the directory is not empty; an offline load needs a new one")
	// ErrChanged reports that the directory holds an interrupted load that cannot be resumed.
	ErrChanged = errors.New("the directory holds an interrupted load")
	// ErrUnsupported reports a command that needs an online load.
	ErrUnsupported = errors.New("cannot be loaded offline")
)

const (
	// defaultPartitions lets 512 MiB sort 200 million keys of 250 bytes without a second pass.
	defaultPartitions = 512
	// defaultCheckpointBytes is the input between two checkpoints, each of which syncs every
	// spill file.
	defaultCheckpointBytes = 1 << 30
	// workerMemory is the least memory that justifies another worker.
	workerMemory = 128 << 20
)

// job is one run of a load.
type job struct {
	Options
	fs      vfs.FS
	builder *engine.Builder
	state   state
	stats   stats
}

// Run builds the data directory, or resumes an interrupted load of the same input. If it returns an
// error, servers reject the directory unless it is complete.
func Run(ctx context.Context, o Options) (Result, error) {
	o.partitions = cmp.Or(o.partitions, defaultPartitions)
	o.checkpointBytes = cmp.Or(o.checkpointBytes, defaultCheckpointBytes)
	j := &job{Options: o, fs: o.Store.FS}
	if err := j.checkDirectory(); err != nil { // before the lock file is created in it
		return Result{}, err
	}
	var err error
	if j.builder, err = engine.NewBuilder(o.Dir, j.storeOptions(o.Memory)); err != nil {
		return Result{}, err
	}
	result, err := j.run(ctx)
	return result, errors.Join(err, j.builder.Close())
}

func (j *job) run(ctx context.Context) (Result, error) {
	if err := j.begin(); err != nil {
		return Result{}, err
	}
	rejected, err := j.read(ctx)
	if err != nil {
		return Result{}, errors.Join(err, j.discardIfUnstarted())
	}
	for _, text := range j.state.Failures.Samples {
		j.OnProblem(text)
	}
	if j.state.Result == nil {
		if err := j.writeTables(ctx); err != nil {
			return Result{}, err
		}
		if err := j.assemble(); err != nil {
			return Result{}, fmt.Errorf("assembling the store: %w", err)
		}
	}
	return Result{*j.state.Result, rejected + j.state.Failures.Count}, j.finish()
}

func (j *job) assemble() error {
	tables := make([]string, len(j.state.Tables))
	for i, name := range j.state.Tables {
		tables[i] = j.workPath(name)
	}
	result, err := j.builder.Assemble(j.workPath("assembly"), tables)
	if err != nil {
		return err
	}
	j.state.Result = &result
	return j.saveState()
}

func (j *job) workers() int {
	return max(1, min(runtime.GOMAXPROCS(0), int(j.Memory/workerMemory)))
}

// storeOptions returns options with which a store uses about a third of memory.
func (j *job) storeOptions(memory int64) engine.Options {
	o := j.Store
	o.MemTableBytes = min(max(memory/32, 256<<10), 32<<20)
	o.MemTables = 3
	o.CacheBytes = max(memory/8, 1<<20)
	o.RecordCacheBytes = max(memory/8, 4<<20)
	o.IndexBytes, o.OnIndexBytes = max(memory/16, 1<<20), nil // the load has its own heap limit
	o.Compactions = 1
	o.Databases = engine.MaxDatabases
	o.SuspendExpiry = true
	// This reserve is too small for a ballast file, which a temporary store does not need.
	o.FreeSpaceReserve = 15 << 20
	o.LogBacklogBytes = 0
	o.OnFailure = nil
	return o
}

// slotsPerPartition returns the width of a partition.
func (j *job) slotsPerPartition() int { return keys.Slots / j.partitions }

// control returns the index of an additional partition for the commands that have no keys.
func (j *job) control() int { return j.partitions }

// maxSamples is how many failed commands are reported individually.
const maxSamples = 10

// failures counts failed commands and keeps the first few messages.
type failures struct {
	Count   int64    `json:"count"`
	Samples []string `json:"samples"`
}

// add counts a failed command and reports whether it became a sample.
func (f *failures) add(args []string, why string) bool {
	text := load.DescribeFailure(args, why)
	if text == "" {
		return false
	}
	f.Count++
	return f.sample(text)
}

func (f *failures) sample(text string) bool {
	if len(f.Samples) >= maxSamples || slices.Contains(f.Samples, text) {
		return false
	}
	f.Samples = append(f.Samples, text)
	return true
}
