package tables

import "encoding/binary"

// filter is a table's Bloom filter in the format "rocksdb.BuiltinBloomFilter": lines of 64 bytes,
// the number of probes (1 byte), and the number of lines (4 bytes). All probes of a key fall into
// one line. Pebble can query it too, but hashes the key for each table and waits for each line in
// turn. The zero value is a missing filter, which may contain every key.
type filter struct {
	lines  []byte
	count  uint32
	probes uint8
	// holdsIDs is set if FilterPolicy has written the filter.
	holdsIDs bool
}

const filterLine = 64

// parseFilter returns the filter in a block, or the zero value if the block has another format. It
// retains data.
func parseFilter(data []byte) filter {
	n := len(data) - 5
	if n <= 0 || int64(binary.LittleEndian.Uint32(data[n+1:]))*filterLine != int64(n) {
		return filter{}
	}
	f := filter{lines: data[:n], count: uint32(n / filterLine), probes: data[n]}
	f.holdsIDs = f.hasMarkers()
	return f
}

// line returns the line that a hash probes, or nil if the filter is missing.
func (f *filter) line(hash uint32) *[filterLine]byte {
	if f.count == 0 {
		return nil
	}
	return (*[filterLine]byte)(f.lines[int(hash%f.count)*filterLine:])
}

// probe reports whether the table may contain the key with this hash and line.
func (f *filter) probe(line *[filterLine]byte, hash uint32) bool {
	if line == nil {
		return true
	}
	step := hash>>17 | hash<<15
	// Half of the bits are set, so a branch on each one would often be mispredicted.
	const probesPerBranch = 6
	all := byte(1)
	for left := int(f.probes); left > 0 && all != 0; left -= probesPerBranch {
		for range min(left, probesPerBranch) {
			all &= line[hash/8%filterLine] >> (hash % 8)
			hash += step
		}
	}
	return all != 0
}

// filterHash is the hash function that the format prescribes, a relative of MurmurHash2.
func filterHash(key []byte) uint32 {
	const initial, multiplier = 0xbc9f1d34, 0xc6a4a793
	h := initial ^ uint32(len(key))*multiplier
	for ; len(key) >= 4; key = key[4:] {
		h = (h + binary.LittleEndian.Uint32(key)) * multiplier
		h ^= h >> 16
	}
	if len(key) == 0 {
		return h
	}
	for i, b := range key {
		h += uint32(int8(b)) << (8 * i) // the last bytes are signed
	}
	h *= multiplier
	return h ^ h>>24
}
