package epoch

import (
	"encoding/binary"
	"hash/crc32"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// appendChecksum appends the CRC-32C of body to it.
func appendChecksum(body []byte) []byte {
	return binary.LittleEndian.AppendUint32(body, checksum(body))
}

// syndrome returns 0 if sealed, a result of appendChecksum, is intact.
func syndrome(sealed []byte) uint32 {
	n := len(sealed) - crc32.Size
	return checksum(sealed[:n]) ^ binary.LittleEndian.Uint32(sealed[n:])
}

// correctBit repairs a single flipped bit in sealed, and reports whether it found one. A CRC is
// linear, so the syndrome depends only on the bit's distance from the end. CRC-32C has a Hamming
// distance of 4 up to 256 MiB, so two flipped bits are never mistaken for one.
func correctBit(sealed []byte) bool {
	want, s := syndrome(sealed), uint32(1<<31)
	for i := 8*len(sealed) - 1; i >= 0; i-- {
		if s == want {
			sealed[i/8] ^= 1 << (i % 8)
			return true
		}
		s = s>>1 ^ (s&1)*crc32.Castagnoli
	}
	return false
}
