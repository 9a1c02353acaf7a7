package keys

import (
	"fmt"
	"sync"
	"time"
)

// A staging key holds an incomplete value until that value replaces its key. It has a TTL, and
// search indexes, exports and restores ignore it.
//
//	key ":cairn-staging:" id(16 hexadecimal digits) filler(4)
//
// The name starts with the key, so that it matches the same ACL prefixes. The filler puts it in the
// key's slot. A hash tag could not do so for every key, for example for "a{}b".

// StagingTTL is how long a staging key outlives the last write to it.
const StagingTTL = time.Hour

const (
	stagingMarker    = ":cairn-staging:"
	stagingIDLen     = 16
	fillerLen        = 4
	stagingSuffixLen = len(stagingMarker) + stagingIDLen + fillerLen
)

// IsStaging reports whether name is that of a staging key.
func IsStaging[T string | []byte](name T) bool {
	at := len(name) - stagingSuffixLen
	return at >= 0 && string(name[at:at+len(stagingMarker)]) == stagingMarker
}

// StagingName returns the name of a staging key for key.
func StagingName(key []byte, id uint64) []byte {
	name := fmt.Appendf(nil, "%s%s%016x\x00\x00\x00\x00", key, stagingMarker, id)
	// The CRC is linear, so the filler changes the slot by its own slot. If the key has a hash tag,
	// any filler will do.
	copy(name[len(name)-fillerLen:], fillers()[Slot(name)^Slot(key)][:])
	return name
}

// fillers returns a filler that hashes to each slot.
var fillers = sync.OnceValue(func() *[Slots][fillerLen]byte {
	const digits = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_"
	all := new([Slots][fillerLen]byte)
	for n, missing := 0, len(all); missing > 0; n++ {
		f := [fillerLen]byte{digits[n>>18&63], digits[n>>12&63], digits[n>>6&63], digits[n&63]}
		if slot := Slot(f[:]); all[slot][0] == 0 {
			all[slot] = f
			missing--
		}
	}
	return all
})
