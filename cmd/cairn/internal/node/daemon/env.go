package daemon

import (
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/network"
)

// Env is the environment in which a node runs. The zero value uses the real machine and logs
// nothing.
type Env struct {
	// FS holds the data directory.
	FS vfs.FS
	// Network opens the node's sockets.
	Network network.Network
	// OpenRaftStore opens the Raft group's storage. It must be set unless FS is the operating
	// system's.
	OpenRaftStore epoch.StoreOpener
	// Clock times leases.
	Clock epoch.Clock
	// Now is the wall clock of the store, its log and the node table.
	Now func() time.Time
	// BootID identifies the machine's current boot.
	BootID string
	// OnMigrationStep, if set, is called at each step of a slot migration; see migrate.Options.
	OnMigrationStep func(step string)
	// Logger receives the node's log. It must not block if the disk hangs.
	Logger *slog.Logger
	// Version is the INFO field cairn_version.
	Version string
	// Supervisor, if set, follows the node's life cycle.
	Supervisor Supervisor
	// SetHeapLimit, if set, receives the heap size that the node plans for, in bytes. It is called
	// by New, and again whenever the store's filters and indexes change in size.
	SetHeapLimit func(bytes int64)
	// ReturnMemory, if set, is called when the node has freed a large part of its heap.
	ReturnMemory func()
}

func (e Env) withDefaults() Env {
	if e.FS == nil {
		e.FS = vfs.Default
	}
	if e.Now == nil {
		e.Now = time.Now
	}
	if e.Network == nil {
		e.Network = network.System{}
	}
	if e.Logger == nil {
		e.Logger = slog.New(slog.DiscardHandler)
	}
	if e.Supervisor == nil {
		e.Supervisor = unsupervised{}
	}
	if e.SetHeapLimit == nil {
		e.SetHeapLimit = func(int64) {}
	}
	return e
}

// A Supervisor is notified of the stages in a node's life. The node waits for each call to return,
// and makes one call at a time.
type Supervisor interface {
	// Recovering reports the progress of a long startup.
	Recovering(phase string, done, total uint64)
	// Opened is called when all components are open, before the first client is served. closing is
	// called after the last client has been served, before any component is closed.
	Opened(d *Daemon) (closing func())
	// Ready is called when the node accepts clients, and again after SHUTDOWN ABORT.
	Ready()
	// WaitingForReplicas is called when a shutdown starts that may still be aborted.
	WaitingForReplicas(reason string, timeout time.Duration)
	// Stopping is called before the event loops stop. Clients have timeout to finish.
	Stopping(reason string, timeout time.Duration)
}

type unsupervised struct{}

func (unsupervised) Recovering(string, uint64, uint64)        {}
func (unsupervised) Opened(*Daemon) func()                    { return func() {} }
func (unsupervised) Ready()                                   {}
func (unsupervised) WaitingForReplicas(string, time.Duration) {}
func (unsupervised) Stopping(string, time.Duration)           {}
