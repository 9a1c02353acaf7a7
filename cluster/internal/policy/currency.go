package policy

// A promoted replica overwrites the other members when they return, so a replica is a candidate in
// an election only if its copy is recent enough. Only the primary knows what a replica lacks. It
// reports that in two ways:
//
//   - It removes the replica from the in-sync set. That is durable, but needs a quorum.
//   - It gossips a minimum offset. That needs no quorum, but is forgotten once all nodes have
//     stopped.
//
// Neither reaches a replica if the whole cluster shuts down, and the primary is among the last
// nodes to do so. A replica that shuts down before its primary therefore assumes that it misses
// writes, until one of the two sources shows otherwise.

// Currency states whether a replica's copy is recent enough for an election. Its values appear in
// CLUSTER INFO.
type Currency string

// The values of Currency.
const (
	Current Currency = ""
	// Outdated means that the replica lacks writes that a failover must not lose.
	Outdated Currency = "behind"
	// Unconfirmed means that the replica may lack such writes, and no running node knows.
	Unconfirmed Currency = "unconfirmed"
)

// Evidence is a replica's knowledge of the writes that it lacks.
type Evidence struct {
	// Excluded is set if the replica is outside the in-sync set.
	Excluded bool
	// LogEpoch and Offset are the end of its log. Gossip requires MinLogEpoch and MinOffset.
	LogEpoch, Offset, MinLogEpoch, MinOffset uint64
	// StoppedFirst is set if it shut down before its primary, and has not caught up since.
	StoppedFirst bool
	// Witnessed is set if a running node has the primary's last gossip. Recorded is set if the
	// primary has recorded an in-sync set since the replica shut down.
	Witnessed, Recorded bool
	// Expired is set if no primary has tracked the replica's lag, and the replica has been
	// disconnected for longer than cluster-replica-validity-factor allows.
	Expired bool
}

// Currency evaluates the evidence.
func (e Evidence) Currency() Currency {
	switch {
	case e.Excluded, e.LogEpoch < e.MinLogEpoch, e.Offset < e.MinOffset:
		return Outdated
	case e.Expired, e.StoppedFirst && !e.Witnessed && !e.Recorded:
		return Unconfirmed
	}
	return Current
}
