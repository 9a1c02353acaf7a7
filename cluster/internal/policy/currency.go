package policy

// A promoted replica overwrites the other members when they return, so a replica is a candidate in
// an election only while it is in the in-sync set. The set cannot change without a quorum, and does
// not reveal a disk that was restored. The primary therefore also gossips a minimum offset.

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
	// StoppedBehind is set if its primary may have acknowledged writes that it lacked when it shut
	// down, and it has not caught up since.
	StoppedBehind bool
}

// Currency evaluates the evidence.
func (e Evidence) Currency() Currency {
	switch {
	case e.Excluded, e.LogEpoch < e.MinLogEpoch, e.Offset < e.MinOffset:
		return Outdated
	case e.StoppedBehind:
		return Unconfirmed
	}
	return Current
}
