package heal

import (
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster"
)

const (
	// unwritableGrace gives compactions and deletes time to free space before a handover.
	unwritableGrace = 10 * time.Second
	// handoverWindow is the minimum time between the handovers of a node that can still serve all
	// requests. Any other node hands over whenever there is a strictly healthier replica.
	handoverWindow = 10 * time.Minute
	// A disk that needs more than maxRepairs in repairWindow is failing, and further copies would only
	// load the primary.
	maxRepairs   = 2
	repairWindow = 24 * time.Hour
)

// situation holds everything that the response to a fault depends on.
type situation struct {
	condition
	unwritableSince time.Time
	autoRepair      bool
	acks            int // replication-acks
	// self is nil on a standalone node. others are the other members of its shard.
	self   *cluster.Node
	others []*cluster.Node
	// differs is set if the node's data is known to differ from another member's.
	differs bool
	// stranded is set if the replicas need a full sync, which the corruption prevents.
	stranded bool
	// noIntactCopy is set if a recent repair has found the primary corrupt in the same slots.
	noIntactCopy bool
	// handedOver is the time of the last handover, and repaired that of the oldest repair that counts
	// toward maxRepairs.
	handedOver, repaired time.Time
}

// decide returns what the node should be doing, and the reason if it cannot act.
func (s *situation) decide() (State, string) {
	switch {
	case s.storage() == cluster.StorageOK:
		return StateNone, ""
	case s.storage() == cluster.StorageDegraded && s.onlyIndexes():
		return StateWaiting, "the search indexes are about to be rebuilt"
	case s.self == nil:
		return StateManual, "a standalone node does not repair itself"
	case !s.autoRepair:
		return StateManual, "auto-repair is off"
	case s.hung || s.slow: // the daemon's watchdog responds to a hang
		return StateWaiting, "the disk does not respond"
	case s.self.Primary == "":
		return s.decideAsPrimary()
	}
	return s.decideAsReplica()
}

func (s *situation) decideAsPrimary() (State, string) {
	switch {
	case slices.ContainsFunc(s.others, func(n *cluster.Node) bool { return n.Primary == "" && len(n.Slots) > 0 }):
		return StateWaiting, "this node is about to become a replica"
	case len(s.self.Slots) == 0:
		return StateManual, "a primary without slots does not hand over; replace the node, or make it a replica"
	case len(s.others) == 0:
		return StateManual, "the shard has no replica"
	case !slices.ContainsFunc(s.others, hasIntactKeys):
		return StateManual, "all replicas are corrupt"
	case s.stranded:
		return StateManual, "no replica is up to date, and the corruption prevents a full sync"
	case s.differs && s.storage() == cluster.StorageDegraded: // clients would see other data, and gain nothing
		return StateManual, "this node's data differs from another member's"
	case s.unwritable != nil && !s.damaged.empty() && !canAcknowledge(s.others, s.acks):
		// The cluster checks this only for StorageUnwritable, which corruption hides.
		return StateManual, "the disk is full or failing, so a new primary would have fewer replicas than replication-acks requires"
	case s.onlyIndexes() && recent(s.unwritableSince, unwritableGrace):
		return StateWaiting, "the disk has been unwritable for less than 10 seconds"
	case s.storage().Usable() && recent(s.handedOver, handoverWindow):
		return StateWaiting, "this node has already handed over in the last 10 minutes"
	}
	return StateHandingOver, ""
}

func (s *situation) decideAsReplica() (State, string) {
	primary := s.primary()
	switch {
	case s.unwritable != nil:
		return StateManual, "the disk is full or failing"
	case s.differs: // this copy may be the correct one
		return StateManual, "this node's data differs from another member's"
	case recent(s.repaired, repairWindow):
		return StateManual, "this node has been repaired twice in 24 hours; replace its disk"
	case primary == nil || primary.Fail || primary.Suspected:
		return StateWaiting, "the primary is unreachable"
	case !slices.ContainsFunc(s.others, hasIntactKeys):
		if s.damaged.empty() || s.noIntactCopy { // otherwise the primary may have these slots
			return StateManual, "all members of the shard are corrupt"
		}
	case !hasIntactKeys(primary):
		return StateWaiting, "the primary is corrupt too, and must hand over first"
	}
	return StateFetching, ""
}

// primary returns the primary of this cluster node, or nil.
func (s *situation) primary() *cluster.Node {
	if i := slices.IndexFunc(s.others, func(n *cluster.Node) bool { return n.ID == s.self.Primary }); i >= 0 {
		return s.others[i]
	}
	return nil
}

// canAcknowledge reports whether the members, one of which is the primary, satisfy replication-acks.
func canAcknowledge(members []*cluster.Node, acks int) bool {
	usable := 0
	for _, n := range members {
		if !n.Fail && !n.Suspected && n.Storage.Usable() {
			usable++
		}
	}
	return acks == 0 || usable > acks
}

func hasIntactKeys(n *cluster.Node) bool { return n.Storage != cluster.StorageCorrupt }

// retryDelay returns the delay after a failed action, which follows the given number of other
// failures.
func retryDelay(e *Event, failures int) time.Duration {
	failures = min(failures, 10)
	if e.Action == Handover { // each attempt pauses the clients
		return min(5*time.Second<<failures, handoverWindow)
	}
	// The second term limits the load of copies that fail late.
	return min(time.Second<<failures, 30*time.Second) + e.Duration*time.Duration(failures)
}
