package relay

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"

	"github.com/cairndb/cairn/engine/codec"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// Frame types.
const (
	frameInterest = 'w'
	frameAck      = 'k'
	frameMessage  = 'm'
	frameStamped  = 's'
	frameCount    = 'c'
	frameProbe    = 'p'
	frameReceipt  = 'r'
	frameGreeting = 'g'
)

const (
	readSize = 64 << 10
	// maxFrame bounds the size of a frame. The channel and the payload are each limited by
	// proto-max-bulk-len, which is at most 512 MB.
	maxFrame = 1<<30 + 64
)

var errFrame = errors.New("malformed frame")

// change adds or removes a node's interest in a topic.
type change struct {
	add bool
	topic
}

// hash returns the 64-bit FNV-1a hash of a channel, which is the same on every node.
func hash[T string | []byte](kind pubsub.Kind, name T) uint64 {
	h := uint64(14695981039346656037)
	h = (h ^ uint64(kind)) * 1099511628211
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 1099511628211
	}
	return h
}

// frame appends a frame to b. add appends the body.
func frame(b []byte, kind byte, add func([]byte) []byte) []byte {
	start := len(b)
	b = add(append(b, 0, 0, 0, 0, kind))
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-5))
	return b
}

func appendInterest(b []byte, seq uint64, changes []change) []byte {
	return frame(b, frameInterest, func(b []byte) []byte {
		b = binary.BigEndian.AppendUint64(b, seq)
		for _, c := range changes {
			op := byte('-')
			if c.add {
				op = '+'
			}
			b = append(b, op, byte(c.kind))
			if c.kind == pubsub.Pattern {
				b = binary.BigEndian.AppendUint32(b, uint32(len(c.name)))
				b = append(b, c.name...)
			} else {
				b = binary.BigEndian.AppendUint64(b, hash(c.kind, c.name))
			}
		}
		return b
	})
}

// appendSeq appends a frame whose body is a sequence number.
func appendSeq(b []byte, kind byte, seq uint64) []byte {
	return frame(b, kind, func(b []byte) []byte { return binary.BigEndian.AppendUint64(b, seq) })
}

// stampSize is the size of the fields that only a stamped message has.
const stampSize = 17

func messageFrame(p pubsub.Publication) []byte {
	kind, size := byte(frameMessage), 10+len(p.Channel)+len(p.Payload)
	if p.Stamp.Seq != 0 {
		kind, size = frameStamped, size+stampSize
	}
	return frame(make([]byte, 0, size), kind, func(b []byte) []byte {
		if kind == frameStamped {
			b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, p.Stamp.Origin), p.Stamp.Seq)
			if b = append(b, 0); p.ProxiedOnly {
				b[len(b)-1] = 1
			}
		}
		b = binary.BigEndian.AppendUint32(append(b, byte(p.Kind)), uint32(len(p.Channel)))
		return append(append(b, p.Channel...), p.Payload...)
	})
}

// parseMessage decodes the body of a messageFrame. The result refers to b.
func parseMessage(kind byte, b []byte) (p pubsub.Publication, ok bool) {
	if kind == frameStamped {
		if len(b) < stampSize {
			return p, false
		}
		p.Stamp = pubsub.Stamp{Origin: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
		p.ProxiedOnly, b = b[16] != 0, b[stampSize:]
	}
	if len(b) < 5 {
		return p, false
	}
	size, rest := binary.BigEndian.Uint32(b[1:]), b[5:]
	if uint64(size) > uint64(len(rest)) {
		return p, false
	}
	p.Kind, p.Channel, p.Payload = pubsub.Kind(b[0]), rest[:size], rest[size:]
	return p, true
}

func appendCount(b []byte, c pubsub.Count) []byte {
	return frame(b, frameCount, func(b []byte) []byte {
		b = binary.BigEndian.AppendUint64(append(b, byte(c.Kind)), hash(c.Kind, c.Name))
		b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(c.Subscribers)), uint32(c.Proxied))
		if c.Kind == pubsub.Channel && len(c.Name) > maxName {
			return b
		}
		return append(b, c.Name...)
	})
}

func parseCount(b []byte) (kind pubsub.Kind, hash uint64, c count, err error) {
	if len(b) < 17 || pubsub.Kind(b[0]) > pubsub.Pattern {
		return 0, 0, c, errFrame
	}
	c = count{binary.BigEndian.Uint32(b[9:]), binary.BigEndian.Uint32(b[13:]), string(b[17:])}
	return pubsub.Kind(b[0]), binary.BigEndian.Uint64(b[1:]), c, nil
}

// nextChange decodes the first change in b, which has either a hash or a pattern.
func nextChange(b []byte) (add bool, kind pubsub.Kind, hash uint64, pattern string, rest []byte, err error) {
	if len(b) < 6 {
		return false, 0, 0, "", nil, errFrame
	}
	add, kind, b = b[0] == '+', pubsub.Kind(b[1]), b[2:]
	if kind != pubsub.Pattern {
		if len(b) < 8 {
			return false, 0, 0, "", nil, errFrame
		}
		return add, kind, binary.BigEndian.Uint64(b), "", b[8:], nil
	}
	size := binary.BigEndian.Uint32(b)
	if b = b[4:]; uint64(size) > uint64(len(b)) {
		return false, 0, 0, "", nil, errFrame
	}
	return add, kind, 0, string(b[:size]), b[size:], nil
}

// readFrame reads a frame. It reuses buf, unless an earlier frame has made that large.
func readFrame(r *bufio.Reader, buf []byte) (kind byte, body []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	if cap(buf) > readSize {
		buf = nil
	}
	body, err = codec.ReadBody(r, buf, int(binary.BigEndian.Uint32(head[:])), maxFrame)
	return head[4], body, err
}
