package rdb

import (
	"encoding/binary"
	"math/bits"
	"sync"
)

// Redis's checksum (crc64.c) is a reflected CRC-64 with the Jones polynomial, an initial value of 0
// and no final inversion. hash/crc64 computes it only a byte at a time, which would dominate the
// cost of reading a file.

// crcTables[n][b] is the checksum of the byte b followed by n zero bytes.
var crcTables = func() (t [8][256]uint64) {
	polynomial := bits.Reverse64(0xad93d23594c935a9)
	for b := range t[0] {
		crc := uint64(b)
		for range 8 {
			crc = crc>>1 ^ polynomial&-(crc&1)
		}
		t[0][b] = crc
	}
	for n := 1; n < len(t); n++ {
		for b := range t[n] {
			t[n][b] = t[n-1][b]>>8 ^ t[0][byte(t[n-1][b])]
		}
	}
	return t
}()

// checksum returns the checksum of p.
func checksum(p []byte) uint64 { return addChecksum(0, p) }

// crcStripe is the size of each of the three stripes of a long input that are processed together.
// Their table lookups are independent and can overlap.
const crcStripe = 2 << 10

// addChecksum returns crc updated with the bytes of p.
func addChecksum(crc uint64, p []byte) uint64 {
	for ; len(p) >= 3*crcStripe; p = p[3*crcStripe:] {
		a, b, c := p[:crcStripe], p[crcStripe:2*crcStripe], p[2*crcStripe:3*crcStripe]
		second, third := uint64(0), uint64(0)
		for i := 0; i <= crcStripe-8; i += 8 {
			crc = crcWord(crc ^ binary.LittleEndian.Uint64(a[i:]))
			second = crcWord(second ^ binary.LittleEndian.Uint64(b[i:]))
			third = crcWord(third ^ binary.LittleEndian.Uint64(c[i:]))
		}
		crc = shiftStripe(shiftStripe(crc)^second) ^ third
	}
	for ; len(p) >= 8; p = p[8:] {
		crc = crcWord(crc ^ binary.LittleEndian.Uint64(p))
	}
	for _, b := range p {
		crc = crc>>8 ^ crcTables[0][byte(crc)^b]
	}
	return crc
}

// crcWord returns the checksum of 8 bytes.
func crcWord(p uint64) uint64 {
	t := &crcTables
	return t[7][byte(p)] ^ t[6][byte(p>>8)] ^ t[5][byte(p>>16)] ^ t[4][byte(p>>24)] ^
		t[3][byte(p>>32)] ^ t[2][byte(p>>40)] ^ t[1][byte(p>>48)] ^ t[0][p>>56]
}

// shiftStripe returns crc updated with crcStripe zero bytes.
func shiftStripe(crc uint64) (shifted uint64) {
	of := stripeShifts()
	for ; crc != 0; crc &= crc - 1 {
		shifted ^= of[bits.TrailingZeros64(crc)]
	}
	return shifted
}

// stripeShifts holds shiftStripe of each single bit. The function is linear, so its result for any
// checksum is the XOR of those for its bits.
var stripeShifts = sync.OnceValue(func() *[64]uint64 {
	of := new([64]uint64)
	for i := range of {
		of[i] = 1 << i
		for range crcStripe / 8 {
			of[i] = crcWord(of[i])
		}
	}
	return of
})
