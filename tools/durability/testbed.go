package durability

import (
	"context"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// Machines is the number of machines that all faults need. Those without a member of the
	// cluster are spares, which are stopped and have empty disks.
	Machines = 7
	zones    = 3
)

// Zone returns the availability zone of a machine. If the first three machines are primaries and
// the next three their replicas, each shard spans two zones. The same holds for two and two.
func Zone(machine int) string { return fmt.Sprint("zone-", (machine+2*(machine/zones))%zones) }

// Testbed controls the machines, which are numbered in the order of their addresses. Only Operate
// is called concurrently with other methods. A fault that the testbed cannot inject returns
// errors.ErrUnsupported.
type Testbed interface {
	// Start starts a node and waits until it accepts clients.
	Start(machine int) error
	Running(machine int) bool
	// Stop shuts a running node down gracefully. The node has exited even if Stop fails.
	Stop(machine int) error
	// Kill ends a node's process, if it has one.
	Kill(machine int)
	// PowerOff is like Kill, but also discards unsynced writes if the testbed can.
	PowerOff(machine int)
	// DataDir returns the data directory of a node. The result is valid until the node stops.
	DataDir(machine int) (fs vfs.FS, dir string)

	// ChangePort kills a node and gives it another address.
	ChangePort(machine int) error

	// Pause freezes a running node until Resume, Stop or Kill.
	Pause(machine int) error
	Resume(machine int) error
	// Lag makes a running node respond late by about the given time.
	Lag(machine int, by time.Duration) error
	// SlowSyncs delays each write to a node's Raft log by up to the given time.
	SlowSyncs(machine int, by time.Duration) error
	// Cut drops the traffic from one machine to another. Clients still reach both.
	Cut(from, to int) error
	// Throttle limits replication from one machine to another, in bytes per second.
	Throttle(from, to, rate int) error
	// StepClock sets the offset of a machine's wall clock.
	StepClock(machine int, offset time.Duration) error
	FillDisk(machine int) error
	// Heal undoes the faults from Pause to FillDisk on all machines.
	Heal() error
	// ShrinkDisk resizes a disk so that the node's files take up a share of it, not counting the
	// node's free-space-reserve.
	ShrinkDisk(machine int, share float64) error
	// GrowDisk undoes ShrinkDisk.
	GrowDisk(machine int) error

	// Operate runs a command against the cluster of the node at seed. It interrupts the command
	// when ctx is done.
	Operate(ctx context.Context, seed string, c Command) error
	// Status returns the output of "cairn cluster status --json".
	Status(ctx context.Context, seed string) ([]byte, error)
}
