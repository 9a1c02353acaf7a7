package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// A slot is open while it migrates key by key. The shards' replies to KEYS and DBSIZE then do not
// add up, because a key can move between two of them, or be on both nodes. They count only if no
// slot was open before or after them, and none has changed owner. Otherwise the keys are scanned.

// errSlotsOpened rejects replies that a key-by-key migration may have made incomplete.
var errSlotsOpened = retryError{rejection: "TRYAGAIN Keys were being migrated while the request ran, so it may have missed some"}

// openSlots returns the open slots in ascending order.
func (c *cluster) openSlots(ctx context.Context, v *view) ([]int, error) {
	reporters, err := c.readOpenSlots(ctx, v)
	return slices.Sorted(maps.Keys(reporters)), err
}

// readOpenSlots maps each open slot to the primaries that report it. Nodes of 1.0.0-rc.1 report
// none.
func (c *cluster) readOpenSlots(ctx context.Context, v *view) (map[int][]string, error) {
	if !v.Cluster {
		return nil, nil
	}
	reporters := map[int][]string{}
	for _, addr := range v.primaries() {
		var reply wire.Value
		err := c.control(ctx, addr, func(conn *wire.Conn) (err error) {
			reply, err = conn.Do("CAIRN.PROXY", "OPENSLOTS")
			return err
		})
		if err = cmp.Or(err, reply.Err()); err != nil && !wire.IsReply(err, "ERR unknown") {
			return nil, retryError{cause: err}
		}
		for _, slot := range reply.Elems {
			reporters[int(slot.Int())] = append(reporters[int(slot.Int())], addr)
		}
	}
	return reporters, nil
}

// confirmTargets returns a retryError if one of the slots first to last is migrating to a node that
// the view lacks, because that has no slots yet.
func (s *session) confirmTargets(v *view, first, last int) error {
	reporters, err := s.cluster.readOpenSlots(s.ctx, v)
	for slot, addrs := range reporters {
		if first <= slot && slot <= last && slices.Equal(addrs, []string{v.owner(slot)}) {
			return errSlotsOpened
		}
	}
	return err
}

// confirmOpen returns a retryError if a slot other than those in open may have been migrating
// since they were read.
func (s *session) confirmOpen(v *view, open []int) error {
	now, err := s.cluster.openSlots(s.ctx, v)
	if err == nil && !slices.Equal(now, open) {
		err = errSlotsOpened
	}
	if err != nil {
		return err
	}
	return s.confirm(v) // last, because a migration may have ended in the meantime
}

func (s *session) countKeys(_ *route, args [][]byte) error {
	return s.withConfirmedView(func(v *view) error {
		open, err := s.cluster.openSlots(s.ctx, v)
		if err != nil {
			return err
		}
		sizes, err := s.gather(s.scatter(v.primaries(), args)) // also checks the permission
		if err != nil {
			return err
		}
		var count int64
		for _, size := range sizes {
			count += size.int()
		}
		if len(open) > 0 {
			if count, err = s.countOutside(v, open); err != nil {
				return err
			}
		}
		if err := s.confirmOpen(v, open); err != nil {
			return err
		}
		for _, slot := range open {
			n, err := s.countScanned(slotScanner(slot, []byte("*")))
			if count += n; err != nil {
				return err
			}
		}
		writeHeader(s.out, ':', count)
		return nil
	})
}

// countOutside returns the number of keys in all other slots than the given, sorted ones.
func (s *session) countOutside(v *view, slots []int) (count int64, err error) {
	replies, err := s.gather(s.scatter(v.primaries(), words("CAIRN.KEYS", "SLOTS")))
	for _, reply := range replies {
		for c := reply.fields()["counts"].elements(); len(c) >= 3; c = c[3:] { // slot, keys, bytes
			if _, excluded := slices.BinarySearch(slots, int(c[0].int())); !excluded {
				count += c[1].int()
			}
		}
	}
	return count, err
}

func (s *session) findKeys(r *route, args [][]byte) error {
	err := s.withConfirmedView(func(v *view) error {
		if open, err := s.cluster.openSlots(s.ctx, v); err != nil {
			return err
		} else if len(open) > 0 {
			return errNeedsScan
		}
		return s.streamKeys(v, args)
	})
	if !errors.Is(err, errNeedsScan) {
		return err
	}
	if err := s.checkAllowed(r, anyNode); err != nil {
		return err
	}
	return s.listScanned(&scanner{end: keys.CursorEnd, pattern: args[1]}, 0)
}

var errNeedsScan = errors.New("a slot is open")

// streamKeys joins the shards' replies to KEYS. A node has found all its keys when it sends the
// array's header, so the elements can be streamed after the ownership has been checked.
func (s *session) streamKeys(v *view, args [][]byte) error {
	ops := s.scatter(v.primaries(), args)
	counts, total := make([]int, len(ops)), 0
	var failure error
	for i := range ops {
		if o := &ops[i]; o.err == nil {
			text, _ := o.link.peekError()
			if _, counts[i], o.err = copyLine(io.Discard, o.link.in); o.err != nil {
				return o.err
			}
			if text != "" {
				o.err = replyError(text)
			}
		}
		failure, total = cmp.Or(failure, ops[i].err), total+counts[i]
	}
	out := io.Discard
	if failure = cmp.Or(failure, s.confirmOpen(v, nil)); failure == nil {
		out = s.out
		writeHeader(s.out, '*', int64(total))
	}
	for i, n := range counts {
		if n > 0 {
			if err := copyValues(out, ops[i].link.in, n); err != nil {
				return err
			}
		}
	}
	return failure
}

// checkAllowed lets a node check the user's permission for a command that the proxy emulates.
func (s *session) checkAllowed(r *route, slot int) error {
	_, err := s.fetchOK(&op{args: words("CAIRN.PROXY", "ALLOWED", r.Name), slot: slot})
	return err
}

// pageKeys is the number of keys that eachPage examines at a time.
const pageKeys = 1000

// eachPage completes a scan. It calls fn with distinct names, which are valid only during the call.
func (s *session) eachPage(sc *scanner, fn func(names [][]byte) error) error {
	for sc.cursor < sc.end {
		before := s.scratch.size
		sc.count, sc.found = pageKeys, nil
		if err := s.advance(sc); err != nil {
			return err
		}
		if len(sc.found) > 0 {
			if err := fn(sc.found); err != nil {
				return err
			}
		}
		s.scratch.resize(before)
	}
	return nil
}

// listScanned replies with the keys of a complete scan, less the first trim bytes of each.
func (s *session) listScanned(sc *scanner, trim int) error {
	list := spool{account: &account{usage: &s.usage}}
	defer list.account.resize(0)
	var count int64
	err := s.eachPage(sc, func(names [][]byte) error {
		var w resp.Writer
		for _, name := range names {
			w.Bulk(name[trim:])
		}
		if _, _ = list.Write(w.Buf); list.overflow {
			return errMemory
		}
		count += int64(len(names))
		return nil
	})
	if err == nil {
		writeHeader(s.out, '*', count)
		s.out.Write(list.buf)
	}
	return err
}

func (s *session) countScanned(sc *scanner) (count int64, err error) {
	err = s.eachPage(sc, func(names [][]byte) error {
		count += int64(len(names))
		return nil
	})
	return count, err
}
