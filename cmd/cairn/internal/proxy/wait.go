package proxy

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/cairndb/cairn/server/resp"
)

// acks holds the result of WAIT, followed by the two results of WAITAOF.
type acks [3]int64

// toAcks converts the numbers in a request or a reply.
func toAcks(counts []int64) acks {
	if len(counts) == 1 {
		return acks{counts[0]}
	}
	return acks{counts[1], counts[0], counts[1]}
}

func (a acks) covers(want acks) bool {
	return a != acks{} && a[0] >= want[0] && a[1] >= want[1] && a[2] >= want[2]
}

// writeState describes a session's writes to one node.
type writeState struct {
	// These are clock values, or 0: of the last write, and of the first without a replica's ack.
	last, unconfirmed time.Duration
	confirmed         acks // for all writes
}

func (w *writeState) add(now time.Duration) {
	*w = writeState{last: now, unconfirmed: cmp.Or(w.unconfirmed, now)}
}

func (w *writeState) confirm(got acks) {
	for i, n := range got {
		w.confirmed[i] = max(w.confirmed[i], n)
	}
	if got[0] > 0 {
		w.unconfirmed = 0
	}
}

// orphanedWrites describes writes whose link is gone. Their node may have lost them, so they can
// get no further acknowledgements.
type orphanedWrites struct {
	confirmed acks
	reported  time.Duration // the clock value at which a request last failed because of them, or 0
}

// releaseWrites keeps the writes of a closed link. After a recall, which another client of a batch
// can cause, they pass to the next link to the same process.
func (s *session) releaseWrites(l *link) {
	if l.writes.last != 0 && l.halfClosed.Load() {
		s.recalled = append(s.recalled, l)
	} else {
		s.orphan(l.writes)
	}
}

func (s *session) inheritWrites(l *link) {
	s.recalled = slices.DeleteFunc(s.recalled, func(old *link) bool {
		if old.addr == l.addr && old.process == l.process {
			l.writes = old.writes
		} else if old.addr == l.addr {
			s.orphan(old.writes)
		}
		return old.addr == l.addr
	})
}

// replaceRecalledLinks leaves each write on an open link, or orphaned.
func (s *session) replaceRecalledLinks() {
	for _, l := range slices.Concat(s.links, s.recalled) {
		if l.halfClosed.Load() {
			s.drop(l)
			s.responsiveLink(l.addr, clock())
		}
	}
	for _, l := range s.recalled {
		s.orphan(l.writes)
	}
	s.recalled = nil
}

func (s *session) orphan(w writeState) {
	if w.last == 0 {
		return
	}
	if s.orphans != nil {
		for i, n := range s.orphans.confirmed {
			w.confirmed[i] = min(w.confirmed[i], n)
		}
	}
	s.orphans = &orphanedWrites{confirmed: w.confirmed}
}

// checkOrphans fails a request that asks for more acknowledgements than the orphaned writes have.
func (s *session) checkOrphans(args [][]byte) error {
	want := make([]int64, len(args)-2)
	for i := range want {
		want[i], _ = resp.ParseInt(args[1+i])
	}
	if s.orphans == nil || s.orphans.confirmed.covers(toAcks(want)) {
		return nil
	}
	s.orphans.reported = clock()
	return errPrimaryChanged
}

// wait serves WAIT and WAITAOF with the minimum over the nodes that the client has written to. Once
// it has reported orphaned writes, it keeps failing until the client writes again.
func (s *session) wait(_ *route, args [][]byte) error {
	var links []*link
	s.replaceRecalledLinks()
	for _, l := range slices.Clone(s.links) {
		if o := s.orphans; o != nil && o.reported != 0 && l.writes.last > o.reported {
			s.orphans = nil
		}
		if since := l.writes.unconfirmed; since != 0 && l.node.demotedAt.Load() > int64(since) {
			s.drop(l)
		} else if l.writes.last != 0 {
			links = append(links, l)
		}
	}
	if err := s.checkOrphans(args); err != nil {
		return err
	}
	replies, err := s.waitOn(links, args)
	if err == nil {
		err = s.checkOrphans(args)
	}
	switch {
	case err != nil:
		return err
	case len(replies) == 0:
		return s.waitWithoutWrites(args)
	}
	s.writeMinimum(replies)
	return nil
}

func (s *session) waitOn(links []*link, args [][]byte) (replies []value, failure error) {
	for _, l := range links {
		l.send(args)
	}
	for _, l := range links {
		s.awaitBlocked(l)
		switch v, err := s.buffer(l); {
		case l.halfClosed.Load() && err != nil:
			return nil, errClientGone
		case err != nil || isDemotion(v):
			s.orphan(l.writes)
			s.drop(l)
		case v.isError():
			failure = cmp.Or(failure, v.err())
		default:
			replies = append(replies, v)
			l.writes.confirm(toAcks(integers(v)))
		}
	}
	return replies, failure
}

func (s *session) waitWithoutWrites(args [][]byte) error {
	o := &op{slot: anyNode}
	return s.retry(o, func() error {
		replies, err := s.waitOn([]*link{o.link}, args)
		if len(replies) == 0 {
			return cmp.Or(err, error(retryError{rejection: resp.ErrClusterDown}))
		}
		s.out.Write(replies[0])
		return nil
	})
}

// isDemotion reports whether a reply to WAIT or WAITAOF shows that the node is now a replica.
func isDemotion(v value) bool {
	return v.isError() && (bytes.Contains(v, []byte("with replica instances")) || string(v.text()) == resp.ErrRoleChanged)
}

// integers returns an integer, or the elements of an array of them.
func integers(v value) (all []int64) {
	if v[0] == ':' {
		return []int64{v.int()}
	}
	for _, e := range v.elements() {
		all = append(all, e.int())
	}
	return all
}

// writeMinimum merges integers, or arrays of them element by element.
func (s *session) writeMinimum(replies []value) {
	least := integers(replies[0])
	for _, v := range replies[1:] {
		for i, n := range integers(v) {
			least[i] = min(least[i], n)
		}
	}
	if replies[0][0] != ':' {
		writeHeader(s.out, '*', int64(len(least)))
	}
	for _, n := range least {
		writeHeader(s.out, ':', n)
	}
}
