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

func appendAck(b []byte, seq uint64) []byte {
	return frame(b, frameAck, func(b []byte) []byte { return binary.BigEndian.AppendUint64(b, seq) })
}

func messageFrame(kind pubsub.Kind, channel, payload []byte) []byte {
	return frame(make([]byte, 0, 10+len(channel)+len(payload)), frameMessage, func(b []byte) []byte {
		b = binary.BigEndian.AppendUint32(append(b, byte(kind)), uint32(len(channel)))
		return append(append(b, channel...), payload...)
	})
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
