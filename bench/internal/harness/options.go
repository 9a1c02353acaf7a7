package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// Options holds the flags of bench/compare, whose help texts describe the fields.
type Options struct {
	Dir        string
	ReplicaDir string // parent of the replica's data directory; "" for Dir
	Rounds     int
	Requests   int
	Clients    int
	ValueSize  int
	Keys       int
	Always     bool
	Against    string
	Rivals     []Rival // resolved from Against
	Tests      string
	Pipelines  string
	Args       []string  // additional directives for Cairn
	TLS        *TLSFiles // set by the TLS mode; StartSides then enables TLS

	Records     int
	RecordSize  int
	BlockCache  string
	MemoryLimit int64
	RowTime     time.Duration
	Rows, Keep  string
	Changes     int

	Sizes         string
	MixedTime     time.Duration
	SpaceWait     time.Duration
	ExpireRecords int
	Packages      string
	Vectors       string

	Scale       float64
	Profiles    string
	KvrocksArgs string

	MaxDisk   int64 // bytes
	WriteTime time.Duration

	OnSample func(row, server string, s Sample) // set by the report; see Record
}

// CairnOptions describes a node with the benchmark's appendfsync policy, the given directives and
// those of the command line.
func (o Options) CairnOptions(binary, dir string, args ...string) testnode.Options {
	return testnode.CairnOptions(binary, dir, slices.Concat([]string{"--appendfsync", o.Fsync()}, args, o.Args)...)
}

// NewCairn prepares a node with its data in a subdirectory of o.Dir.
func (o Options) NewCairn(binary, dir string, args ...string) (*testnode.Node, error) {
	opts := o.CairnOptions(binary, filepath.Join(o.Dir, dir), args...)
	opts.ReadyTimeout = 2 * time.Minute
	return testnode.New(opts)
}

// Progress prints a progress message to standard error.
func Progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

// Fsync returns the appendfsync policy of all sides.
func (o Options) Fsync() string {
	if o.Always {
		return "always"
	}
	return defaultFsync
}

// defaultFsync is the closest match for Kvrocks, which by default does not sync before it replies.
const defaultFsync = "everysec"

// RequestsOf returns the number of requests for one run of a workload, scaled so that all runs take
// a similar time.
func (o Options) RequestsOf(w Workload) int {
	requests := o.Requests
	if w.Pipeline > 1 {
		requests *= 4
	}
	if w.Test == "mset" || o.Always {
		requests /= 4
	}
	return requests
}
