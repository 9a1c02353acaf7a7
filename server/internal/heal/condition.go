package heal

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// slowDisk is the age of an unfinished disk operation from which a node takes no part in a
// handover, because the handover would wait for that disk while clients are paused.
const slowDisk = 3 * time.Second

// condition is the state of the node's storage at one moment.
type condition struct {
	files      []string // corrupt files that call for a handover or a repair
	segments   []string // corrupt log segments, which the engine drops
	damaged    Slots
	unwritable error
	slow, hung bool
}

func (h *Healer) condition() condition {
	store := h.o.Store()
	health := store.Health()
	c := condition{unwritable: health.Unwritable, slow: store.DiskStall() >= slowDisk, hung: h.Hung()}
	for _, d := range health.Damage {
		list := &c.files
		if strings.HasPrefix(d.File, "log/") && !h.backupNeedsHandover() {
			list = &c.segments
		}
		if len(*list) < maxFiles {
			*list = append(*list, d.File)
		}
		for _, r := range d.Slots {
			c.damaged.AddRange(slotmap.Range(r))
		}
	}
	c.damaged = h.owned(c.damaged)
	return c
}

// AttachBackup registers a function that reports whether the archiver has reached a corrupt record.
func (h *Healer) AttachBackup(blocked func() bool) { h.backupBlocked.Store(&blocked) }

// backupNeedsHandover reports whether a corrupt record will leave a gap in the backup, unless a
// successor archives its own copy.
func (h *Healer) backupNeedsHandover() bool {
	blocked := h.backupBlocked.Load()
	return blocked != nil && (*blocked)() && !h.isReplica()
}

// Hung reports whether a disk operation has exceeded disk-stall-timeout.
func (h *Healer) Hung() bool {
	limit := h.o.Config.DiskStallTimeout()
	return limit > 0 && h.o.Store().DiskStall() >= limit
}

// storage returns the most serious fault.
func (c *condition) storage() cluster.Storage {
	switch {
	case !c.damaged.empty():
		return cluster.StorageCorrupt
	case c.unwritable != nil || c.hung:
		return cluster.StorageUnwritable
	case len(c.files) > 0:
		return cluster.StorageDegraded
	}
	return cluster.StorageOK
}

// onlyIndexes reports whether all corrupt files belong to the search indexes, which the engine
// rebuilds from the keys.
func (c *condition) onlyIndexes() bool {
	return !slices.ContainsFunc(c.files, func(name string) bool { return !strings.HasPrefix(name, "search/") })
}

// cause describes the fault for the log and the history.
func (c *condition) cause() string {
	switch {
	case len(c.files) > 1:
		return fmt.Sprintf("corrupt files %s and %d more", c.files[0], len(c.files)-1)
	case len(c.files) == 1:
		return "corrupt file " + c.files[0]
	case c.unwritable != nil:
		return c.unwritable.Error()
	}
	return "hung disk"
}

// CheckStorage answers a primary that wants to hand over to this node. It writes to the disk,
// because a replica whose primary has stopped writing would not notice that they share a fault.
func (h *Healer) CheckStorage(ctx context.Context) (s cluster.Storage, nearlyFull bool) {
	c, store := h.condition(), h.o.Store()
	c.hung = c.hung || c.slow || store.ProbeDisk(ctx) != nil
	return c.storage(), store.Health().NearlyFull
}
