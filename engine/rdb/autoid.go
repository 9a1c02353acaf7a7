package rdb

import (
	"encoding/binary"
	"math/bits"

	"github.com/zeebo/xxh3"
)

// AutoID returns the idempotency ID that Redis 8.8 derives for XADD IDMPAUTO, and stores in its
// files, for an entry with the given alternating fields and values. Their order does not matter.
func AutoID[S string | []byte](fields []S) []byte {
	var sum, xor xxh3.Uint128
	var pair []byte
	for i := 0; i+1 < len(fields); i += 2 {
		pair = binary.LittleEndian.AppendUint64(append(pair[:0], fields[i]...), uint64(len(fields[i])))
		pair = append(pair, fields[i+1]...)
		h := xxh3.Hash128(pair)
		sum.Lo, sum.Hi = sum.Lo+h.Lo, sum.Hi+h.Hi
		xor.Lo, xor.Hi = xor.Lo^h.Lo, xor.Hi^h.Hi
	}
	id := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), sum.Lo^bits.RotateLeft64(xor.Hi, 1))
	return binary.LittleEndian.AppendUint64(id, sum.Hi^bits.RotateLeft64(xor.Lo, 1))
}
