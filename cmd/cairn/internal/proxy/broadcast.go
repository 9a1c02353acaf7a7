package proxy

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// withConfirmedView calls fn with a view on which all primaries agree, for as long as it returns a
// retryError.
func (s *session) withConfirmedView(fn func(*view) error) error {
	if err := s.requireLogin(); err != nil {
		return err
	}
	var b backoff
	for before := s.scratch.size; ; s.scratch.resize(before) {
		v := s.cluster.view.Load()
		err := s.confirm(v)
		if err == nil {
			err = fn(v)
		}
		if !errors.As(err, new(retryError)) {
			return err
		}
		for _, addr := range v.primaries() {
			b.backdate(s.cluster.outageStart(addr, retryError{cause: err}))
		}
		if err := s.pause(&b, err); err != nil {
			return err
		}
	}
}

func (s *session) confirm(v *view) error {
	if err := s.cluster.confirm(s.ctx, v); err != nil {
		return retryError{cause: err}
	}
	return nil
}

// scatter sends a repeatable request to each node once. Each op then has an error, or a reply
// on its link.
func (s *session) scatter(addrs []string, args [][]byte) []op {
	ops := make([]op, len(addrs))
	for i, addr := range addrs {
		ops[i] = op{args: args, slot: anyNode}
		ops[i].err = s.aim(&ops[i], wire.Hop{Addr: addr})
	}
	for i := range ops {
		if ops[i].err == nil {
			ops[i].link.send(args)
		}
	}
	for i := range ops {
		if ops[i].err == nil {
			ops[i].err = s.receive(&ops[i])
		}
	}
	return ops
}

// gather buffers the replies to a repeatable request. It returns those that are not errors, and the
// first failure.
func (s *session) gather(ops []op) (replies []value, failure error) {
	for i := range ops {
		o := &ops[i]
		if o.err == nil {
			if _, o.err = s.take(o); o.err != nil && !isReplyError(o.err) {
				o.err = retryError{cause: o.err}
			}
		}
		if o.err = cmp.Or(o.err, o.reply.err()); o.err == nil {
			replies = append(replies, o.reply)
		}
		failure = cmp.Or(failure, o.err)
	}
	return replies, failure
}

// askAll returns each shard's reply to a repeatable request, during which no slot changed owner.
func (s *session) askAll(args [][]byte) (replies []value, err error) {
	err = s.withConfirmedView(func(v *view) (err error) {
		if replies, err = s.gather(s.scatter(v.primaries(), args)); err != nil {
			return err
		}
		return s.confirm(v)
	})
	return replies, err
}

// askResponsive is like gather for those of the nodes that are not known to be down.
func (s *session) askResponsive(addrs []string, args [][]byte) ([]value, error) {
	return s.gather(s.scatter(slices.DeleteFunc(addrs, s.cluster.isSilent), args))
}

// askAvailable is like askAll, but needs a reply from only one shard.
func (s *session) askAvailable(args [][]byte) ([]value, error) {
	replies, err := s.askResponsive(s.cluster.view.Load().primaries(), args)
	switch {
	case isReplyError(err):
		return nil, err
	case len(replies) > 0:
		return replies, nil
	}
	v, err := s.fetchOK(&op{args: args, slot: anyNode})
	return []value{v}, err
}

// minimumOfAll returns the least of the shards' numbers, such as the time by which all had saved.
func (s *session) minimumOfAll(_ *route, args [][]byte) error {
	replies, err := s.askAll(args)
	if err == nil {
		s.writeMinimum(replies)
	}
	return err
}

// functionStats prefers a shard on which a function is running.
func (s *session) functionStats(_ *route, args [][]byte) error {
	replies, err := s.gather(s.scatter(s.cluster.view.Load().primaries(), args))
	if errors.As(err, new(retryError)) {
		replies, err = s.askAll(args)
	}
	if err == nil {
		running := slices.IndexFunc(replies, func(v value) bool { return len(v.fields()["running_script"].elements()) > 0 })
		s.out.Write(replies[max(running, 0)])
	}
	return err
}

// randomKey asks each shard for a key, and picks one in proportion to the sizes of the shards.
func (s *session) randomKey(_ *route, args [][]byte) error {
	var found, sizes []value
	err := s.withConfirmedView(func(v *view) (err error) {
		if found, err = s.gather(s.scatter(v.primaries(), args)); err != nil {
			return err
		}
		if sizes, err = s.gather(s.scatter(v.primaries(), [][]byte{[]byte("DBSIZE")})); err != nil {
			return err
		}
		return s.confirm(v)
	})
	if err != nil {
		return err
	}
	reply, total := found[0], int64(0)
	for i, key := range found {
		if isNull := len(firstLine(key)) == len(key); isNull {
			continue
		}
		size := max(sizes[i].int(), 1) // the key may have been deleted since
		if total += size; rand.N(total) < size {
			reply = key
		}
	}
	s.out.Write(reply)
	return nil
}

// writeAll runs a write once on each shard of the returned view. It continues after an error reply,
// so that repeating a partly applied request completes it.
func (s *session) writeAll(args [][]byte) (v *view, reply value, failure error) {
	if err := s.withConfirmedView(func(confirmed *view) error { v = confirmed; return nil }); err != nil {
		return nil, nil, err
	}
	if err := s.confirmClient(); err != nil {
		return nil, nil, err
	}
	for _, shard := range v.Shards {
		o := &op{args: args, effect: once | writes | continues}
		members := append([]string{shard.Primary}, shard.Replicas...)
		b := backoff{effect: o.effect}
		err := s.attemptOnShard(o, members)
		for errors.As(err, new(retryError)) {
			s.cluster.requestRefresh("")
			if err = s.pause(&b, err); err == nil {
				err = s.attemptOnShard(o, members)
			}
		}
		if err == nil {
			reply, err = s.take(o)
		}
		if err != nil {
			return nil, nil, err
		}
		failure = cmp.Or(failure, reply.err())
	}
	return v, reply, failure
}

// attemptOnShard is like attempt, on whichever member of a shard is its primary now.
func (s *session) attemptOnShard(o *op, members []string) error {
	for _, addr := range s.cluster.view.Load().primaries() {
		if slices.Contains(members, addr) {
			if err := s.aim(o, wire.Hop{Addr: addr}); err != nil {
				return err
			}
			return s.attempt(o)
		}
	}
	return errOwnersChanged
}

// flush fails if a slot may have moved to a shard that had already been flushed.
func (s *session) flush(r *route, args [][]byte) error {
	// Otherwise the shards without a namespace would be flushed, although the command is denied.
	if len(s.namespaces) > 0 && len(s.cluster.view.Load().Shards) > 1 && r.Name != "swapdb" {
		if _, err := s.askAll(words("CAIRN.PROXY", "MAYFLUSH", r.Name)); unlessUnknown(err) != nil {
			return err
		}
	}
	before, reply, err := s.writeAll(args)
	if err != nil {
		return err
	}
	return s.withConfirmedView(func(after *view) error {
		if after.owners != before.owners {
			return errOwnersChanged
		}
		s.out.Write(reply)
		return nil
	})
}

func (s *session) changeFunctions(_ *route, args [][]byte) error {
	_, reply, err := s.writeAll(args)
	if err == nil {
		s.out.Write(reply)
	}
	return err
}

// changeScripts includes the replicas if it can, because the script cache is not replicated.
func (s *session) changeScripts(r *route, args [][]byte) error {
	ask := s.askAll
	if r.Name == "script|load" { // see scriptCache
		ask = s.askAvailable
	}
	replies, err := ask(args)
	if err != nil {
		return err
	}
	s.scripts.observe(r, args)
	before := slices.Clone(s.links)
	_, _ = s.askResponsive(s.cluster.view.Load().replicas(), args)
	s.denied = nil // the client does not depend on replicas
	for _, l := range slices.Clone(s.links) {
		if !slices.Contains(before, l) {
			s.drop(l)
		}
	}
	s.out.Write(replies[0])
	return nil
}

func (s *session) scriptExists(_ *route, args [][]byte) error {
	for _, addr := range slices.DeleteFunc(s.cluster.view.Load().primaries(), s.cluster.isSilent) {
		if l, err := s.linkTo(addr, clock()); err == nil {
			s.scripts.loadAll(l, args[2:])
		}
	}
	replies, err := s.askAvailable(args)
	if err == nil {
		s.writeMinimum(replies)
	}
	return err
}

// firstSuccess runs a request on all shards, of which only some may have the script.
func (s *session) firstSuccess(_ *route, args [][]byte) error {
	return s.withConfirmedView(func(v *view) error {
		replies, err := s.gather(s.scatter(v.primaries(), args))
		if len(replies) == 0 {
			return err
		}
		s.out.Write(replies[0])
		return nil
	})
}

// searchCursor serves FT.CURSOR, which a pooled client may send on any connection. A cursor's ID
// hashes to a slot of its node, unless that slot has changed owner since.
func (s *session) searchCursor(r *route, args [][]byte) error {
	if len(args) < 4 {
		return s.forward(&op{args: args, slot: anyNode})
	}
	o := &op{args: args, slot: int(keys.Slot(args[3])), effect: r.effect}
	reply, err := s.fetch(o)
	if err != nil {
		return err
	}
	first := o.link.addr
	for _, addr := range s.cluster.view.Load().members() {
		if !reply.isError() || !bytes.Contains(reply, []byte("Cursor not found")) && !bytes.Contains(reply, []byte("Cursor does not exist")) {
			break
		}
		if addr == first || s.cluster.isSilent(addr) || s.aim(o, wire.Hop{Addr: addr}) != nil {
			continue
		}
		if err = s.attempt(o); err == nil {
			reply, err = s.take(o)
		}
		if err != nil && !errors.As(err, new(retryError)) {
			return err
		}
	}
	s.out.Write(reply)
	return nil
}
