package proxy

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cairndb/cairn/server/resp"
)

// wait serves WAIT and WAITAOF with the minimum over the nodes that the client has written to. A
// write that can no longer be confirmed fails one such request.
func (s *session) wait(_ *route, args [][]byte) error {
	var links []*link
	for _, l := range slices.Clone(s.links) {
		if l.unconfirmedSince != 0 && l.node.demotedAt.Load() > int64(l.unconfirmedSince) {
			s.drop(l)
		} else if l.wrote {
			links = append(links, l)
		}
	}
	var replies []value
	var err error
	if !s.lostWrites {
		replies, err = s.waitOn(links, args)
	}
	switch {
	case err != nil:
		return err
	case s.lostWrites:
		s.lostWrites = false
		return errPrimaryChanged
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
		case err != nil || isDemotion(v):
			s.drop(l)
		case v.isError():
			failure = cmp.Or(failure, v.err())
		default:
			if replies = append(replies, v); satisfies(v, args) {
				l.unconfirmedSince = 0
			}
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

// satisfies reports whether a reply has all the acknowledgements that the request asked for,
// including a replica's.
func satisfies(v value, args [][]byte) bool {
	counts := integers(v)
	for i, n := range counts {
		if want, _ := resp.ParseInt(args[1+i]); n < want {
			return false
		}
	}
	return counts[len(counts)-1] > 0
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
