package repo

import (
	"slices"
	"time"
)

// Remnants describes the backups that may contain data that a purge has erased from the nodes.
type Remnants struct {
	// Backups lists the named backups from before the purge, oldest first.
	Backups []RemnantBackup `json:"backups,omitempty"`
	// From and To are the first and the last restorable time before the purge, or zero.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// RemovedBy is when the daily prune will have deleted the last object with such data, except
	// for those of kept backups. It requires that the nodes continue to back up.
	RemovedBy time.Time `json:"removedBy"`
	// Conflict is set if an unresolved conflict between histories suspends retention.
	Conflict bool `json:"conflict,omitempty"`
	// Overdue is set if the bucket has objects that an earlier prune should have deleted.
	Overdue bool `json:"overdue,omitempty"`
}

// RemnantBackup is a named backup from before a purge.
type RemnantBackup struct {
	Name string    `json:"name"`
	Time time.Time `json:"time"`
	Kept bool      `json:"kept,omitempty"` // it is exempt from retention
}

// pruneDelay is how long an expired object can remain. Prunes are a little more than a day apart,
// and a restore to any time within a piece, which spans about an hour, may need an older snapshot.
const pruneDelay = 26 * time.Hour

// RemnantsOf returns the backups from before purged, the time at which a purge was complete.
func RemnantsOf(l *Listing, purged time.Time) Remnants {
	keep, coverage := l.retention(), Windows(l)
	r := Remnants{
		RemovedBy: purged.Add(keep + GracePeriod + pruneDelay),
		Conflict:  len(coverage.Conflicts) > 0,
		Overdue:   len(Garbage(l, keep, l.clock(purged).Add(-2*pruneDelay)).First) > 0,
	}
	for _, c := range l.Cuts {
		if c.Wall <= purged.UnixMilli() {
			r.Backups = append(r.Backups, RemnantBackup{Name: c.Title, Time: time.UnixMilli(c.Wall), Kept: l.IsKept(c)})
		}
	}
	slices.SortFunc(r.Backups, func(a, b RemnantBackup) int { return a.Time.Compare(b.Time) })
	for _, w := range coverage.Times {
		if w.From.After(purged) {
			break
		}
		if r.From.IsZero() {
			r.From = w.From
		}
		if r.To = w.To; r.To.After(purged) {
			r.To = purged
		}
	}
	return r
}
