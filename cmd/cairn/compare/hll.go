package compare

import (
	"encoding/binary"
	"strconv"
	"strings"
)

// A HyperLogLog is a string: "HYLL", an encoding byte, three unused bytes, a cached cardinality of
// eight bytes (little endian; stale if the top bit is set), and the registers. Equal HyperLogLogs
// can differ in encoding and cache, because reads and configuration change both.
const (
	hllHeader    = 16
	hllRegisters = 1 << 14
	hllBits      = 6
	hllDense     = 0
	hllSparse    = 1
)

// compareHyperLogLogs compares registers. isHLL is false unless both strings are valid.
func compareHyperLogLogs(a, b string) (f *finding, isHLL bool) {
	x, y := decodeRegisters(a), decodeRegisters(b)
	if x == nil || y == nil {
		return nil, false
	}
	for i := range x {
		if x[i] != y[i] {
			return differ(Value, "HyperLogLog register "+strconv.Itoa(i), x[i], y[i]), true
		}
	}
	m, n := cachedCardinality(a), cachedCardinality(b)
	if m >= 0 && n >= 0 && m != n {
		return differ(Value, "cached HyperLogLog cardinality", m, n), true
	}
	return nil, true
}

// cachedCardinality is negative if the cache is stale.
func cachedCardinality(s string) int64 {
	return int64(binary.LittleEndian.Uint64([]byte(s[8:hllHeader])))
}

// decodeRegisters returns nil if s is not a valid HyperLogLog.
func decodeRegisters(s string) []byte {
	if len(s) < hllHeader || !strings.HasPrefix(s, "HYLL") || s[5:8] != "\x00\x00\x00" {
		return nil
	}
	switch body := s[hllHeader:]; s[4] {
	case hllDense:
		return decodeDense(body)
	case hllSparse:
		return decodeSparse(body)
	}
	return nil
}

// decodeDense unpacks registers of six bits, least significant bit first.
func decodeDense(body string) []byte {
	if len(body) != hllRegisters*hllBits/8 {
		return nil
	}
	registers := make([]byte, 0, hllRegisters)
	for ; body != ""; body = body[3:] {
		word := uint32(body[0]) | uint32(body[1])<<8 | uint32(body[2])<<16
		for shift := 0; shift < 24; shift += hllBits {
			registers = append(registers, byte(word>>shift)&(1<<hllBits-1))
		}
	}
	return registers
}

// decodeSparse expands runs: 00nnnnnn and 01nnnnnn nnnnnnnn are n+1 zeros, and 1vvvvvnn is n+1
// registers with the value v+1.
func decodeSparse(body string) []byte {
	registers, filled := make([]byte, hllRegisters), 0
	for i := 0; i < len(body); i++ {
		op := body[i]
		run, value := int(op&0x3f)+1, byte(0)
		switch {
		case op&0x80 != 0:
			run, value = int(op&3)+1, op>>2&0x1f+1
		case op&0x40 != 0:
			if i++; i == len(body) {
				return nil
			}
			run = int(op&0x3f)<<8 + int(body[i]) + 1
		}
		if filled+run > hllRegisters {
			return nil
		}
		for range run {
			registers[filled] = value
			filled++
		}
	}
	if filled != hllRegisters {
		return nil
	}
	return registers
}
