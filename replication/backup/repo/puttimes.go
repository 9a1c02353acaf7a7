package repo

import (
	"slices"
	"time"
)

// correctPutTimes handles a copy of a backup whose modification times were moved back, for example
// by unpacking an archive in another time zone. Times in a backup are capped at the storage's times
// (see trusted), so a restore from such a copy would overshoot the requested time. The correction
// applies only if the cap affects every piece. A node whose clock is ahead cannot cause every piece
// to be capped, because it compensates at its next upload.
func (l *Listing) correctPutTimes() {
	if len(l.Pieces) == 0 || slices.ContainsFunc(l.Pieces, func(p ListedPiece) bool { return p.trusted() == p.Wall }) {
		return
	}
	notBefore := func(put time.Time, wall int64) time.Time { return time.UnixMilli(max(put.UnixMilli(), wall)) }
	for i, p := range l.Pieces {
		l.Pieces[i].Put = notBefore(p.Put, p.Wall)
	}
	for i, s := range l.Snapshots {
		l.Snapshots[i].Put = notBefore(s.Put, s.Wall)
	}
	for _, h := range l.Heads {
		l.Times[h.Name()] = notBefore(l.Times[h.Name()], h.Wall)
	}
	for _, m := range l.Maps {
		l.Times[m.Name()] = notBefore(l.Times[m.Name()], m.Wall)
	}
}
