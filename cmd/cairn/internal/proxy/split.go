package proxy

import (
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
)

// merge is how the replies to the parts of a split request are combined.
type merge uint8

const (
	mergeValues merge = iota + 1 // one element per key, in argument order
	mergeSum
	mergeOK
)

// splitRequest describes a request that has become one op per slot.
type splitRequest struct {
	merge merge
	parts int
	keys  []splitKey // in the order of the parts
}

type splitKey struct{ slot, position int32 }

// split adds a request for several slots to the round. s.keys must hold the indexes of its keys.
func (s *session) split(r *route, args [][]byte) error {
	if !s.hasWholeGroups(args) {
		return s.refuse(wrongArity(r.Name))
	}
	if r.effect&writes != 0 && !s.isUnrestricted(r) {
		if err := s.checkWhole(int(keys.Slot(args[s.keys[0]])), queue{[]*route{r}, [][][]byte{args}}); err != nil {
			return err
		}
	}
	args, last, err := s.join(0, args, s.splitBytes(args))
	if err != nil {
		return err
	}
	request := &splitRequest{merge: r.merge}
	request.divide(args, s.keys, func(slot int, args [][]byte) {
		s.round.ops = append(s.round.ops, op{args: args, slot: slot, effect: r.effect, split: request})
	})
	if last {
		return s.runRound()
	}
	return nil
}

// hasWholeGroups reports whether the last of s.keys has as many arguments as the others.
func (s *session) hasWholeGroups(args [][]byte) bool {
	return 1+len(s.keys)*(s.keys[1]-s.keys[0]) <= len(args)
}

// splitBytes estimates the memory that dividing a request with s.keys needs.
func (s *session) splitBytes(args [][]byte) int {
	return min(len(s.keys), keys.Slots)*opBytes + 3*len(args)*argBytes
}

// divide calls add with a request for each slot of the keys at the given indexes.
func (r *splitRequest) divide(args [][]byte, indexes []int, add func(slot int, args [][]byte)) {
	n, stride := len(indexes), indexes[1]-indexes[0]
	r.keys = make([]splitKey, n)
	for i, at := range indexes {
		r.keys[i] = splitKey{int32(keys.Slot(args[at])), int32(i)}
	}
	slices.SortFunc(r.keys, func(a, b splitKey) int { return int(cmp.Or(a.slot-b.slot, a.position-b.position)) })

	options := args[1+n*stride:]
	all := make([][]byte, 0, n*stride+min(n, keys.Slots)*(1+len(options)))
	for rest := r.keys; len(rest) > 0; r.parts++ {
		start, slot := len(all), rest[0].slot
		all = append(all, args[0])
		for ; len(rest) > 0 && rest[0].slot == slot; rest = rest[1:] {
			all = append(all, args[indexes[rest[0].position]:][:stride]...)
		}
		all = append(all, options...)
		add(int(slot), all[start:])
	}
}

// mergeParts answers the split request that starts at op first. It buffers the parts' replies,
// because any of them may be an error.
func (s *session) mergeParts(r *round, first int) error {
	request := r.ops[first].split
	parts := r.ops[first:][:request.parts]
	released := 0
	release := func(end int) {
		for ; released < end; released++ {
			size := cap(parts[released].reply)
			parts[released].reply = nil
			s.scratch.add(-size)
		}
	}
	defer release(len(parts))
	var failure error
	applied := false
	for i := range parts {
		refusal, err := "", s.await(r, first+i)
		if err == nil && failure != nil && parts[i].state == sent {
			refusal, err = parts[i].link.status()
		} else if err == nil {
			_, err = s.take(&parts[i])
		}
		if err != nil && !isReplyError(err) {
			return err
		}
		applied = applied || parts[i].effect&writes != 0 && err == nil && refusal == "" && !parts[i].reply.isError()
		if failure = cmp.Or(failure, err, parts[i].reply.err()); failure != nil {
			release(i + 1) // other requests may be waiting for the memory
		}
	}
	switch s.usage.endTurn(); {
	case failure != nil && applied:
		return partlyApplied(failure)
	case failure != nil:
		return failure
	}
	return s.writeMerged(request, parts)
}

// writeMerged combines replies of which none is an error.
func (s *session) writeMerged(request *splitRequest, parts []op) error {
	switch request.merge {
	case mergeOK:
		s.out.Write(parts[0].reply)
	case mergeSum:
		var sum int64
		for i := range parts {
			sum += parts[i].reply.int()
		}
		writeHeader(s.out, ':', sum)
	case mergeValues:
		return s.writeValues(request.keys, parts)
	}
	return nil
}

func (s *session) writeValues(order []splitKey, parts []op) error {
	values := make([]value, len(order))
	for i := range parts {
		for _, v := range parts[i].reply.elements() {
			if len(order) == 0 {
				return errMalformedReply
			}
			values[order[0].position], order = v, order[1:]
		}
	}
	if len(order) > 0 {
		return errMalformedReply
	}
	writeHeader(s.out, '*', int64(len(values)))
	for _, v := range values {
		s.out.Write(v)
	}
	return nil
}
