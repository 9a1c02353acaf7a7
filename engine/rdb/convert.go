package rdb

import (
	"encoding/binary"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
)

// oldestVersion is the RDB version of Redis 5 and 6.
const oldestVersion = 9

// ServerVersion returns an RDB version that a server can read, given the name and release that it
// reports in HELLO.
func ServerVersion(server, release string) int {
	first, rest, _ := strings.Cut(release, ".")
	second, _, _ := strings.Cut(rest, ".")
	major, _ := strconv.Atoi(first)
	minor, _ := strconv.Atoi(second)
	switch n := major*100 + minor; {
	case server == "valkey" && n >= 1000:
		return valkeyVersion
	case server == "valkey" && n >= 900:
		return valkeyFirst
	case server == "valkey":
		return sharedVersion
	case n >= 812:
		return redisVersion
	case n >= 704:
		return fieldExpiryVersion
	case n >= 702:
		return sharedVersion
	case n >= 700:
		return Version
	}
	return oldestVersion
}

// canRead reports whether a server whose newest RDB version is newest can read version.
func canRead(newest, version int) bool {
	return version <= newest && (version <= sharedVersion || isValkey(version) == isValkey(newest))
}

// Readable reports whether a server whose newest RDB version is newest accepts the version of a
// payload or a bare value.
func Readable(payload string, newest int) bool {
	body := len(payload) - footerLen
	return body <= 0 || canRead(newest, int(payload[body])|int(payload[body+1])<<8)
}

// firstVersion returns the oldest version, not older than oldestVersion, that supports a kind of
// value.
func firstVersion(kind byte) int {
	switch {
	case kind <= kindStream:
		return oldestVersion
	case kind <= kindStream2:
		return Version
	case kind > valkeyHashExpiring:
		return valkeyVersion
	}
	return int(payloadVersion(kind))
}

// Convert calls yield for commands that store the value of a payload on a server whose newest RDB
// version is version, replacing the key. expireAt is in unix milliseconds, or 0. The result is a
// single RESTORE if the server supports the value's encoding, or if no commands can create the
// value.
func Convert(key, payload string, expireAt int64, version int, yield func(args []string) error) error {
	at := strconv.FormatInt(expireAt, 10)
	restore := func(payload string) error {
		return yield([]string{"RESTORE", key, at, payload, "REPLACE", "ABSTTL"})
	}
	if Readable(payload, version) {
		return restore(payload)
	}
	p, body := []byte(payload), len(payload)-footerLen
	written := int(binary.LittleEndian.Uint16(p[body:]))
	if binary.LittleEndian.Uint64(p[body+2:]) != checksum(p[:body+2]) {
		return ErrChecksum
	}
	if needed := firstVersion(kindOf(p[0], written)); canRead(version, needed) {
		return restore(string(appendFooter(p[:body], 0, uint16(needed))))
	}
	v, err := open(nil, p, math.MaxInt32)
	if errors.Is(err, ErrUnsupported) || !isCore(v.Type) && fieldCodec(v.Type).Commands == nil {
		return restore(payload)
	}
	c := &emitter{key: key, version: version, yield: func(args ...string) error { return yield(args) }}
	if err == nil && v.Type != keys.TypeStream { // RESTORE replaces a stream
		err = c.yield("DEL", key)
	}
	if err == nil {
		err = c.value(&v)
	}
	if err == nil && expireAt != 0 {
		err = c.yield("PEXPIREAT", key, at)
	}
	return err
}

// EarliestExpiry returns the earliest expiry of the fields or members in a payload or a bare value,
// in unix milliseconds, or 0 if none has one.
func EarliestExpiry(payload string) (earliest int64) {
	if len(payload) <= footerLen || payload[0] <= kindStream3 {
		return 0
	}
	v, err := open(nil, []byte(payload), math.MaxInt32)
	if err != nil {
		return 0
	}
	note := func(_ []byte, at int64) error {
		if at != 0 && (earliest == 0 || at < earliest) {
			earliest = at
		}
		return nil
	}
	// A server rejects a payload that cannot be decoded, so errors do not matter here.
	switch v.Type {
	case keys.TypeHash:
		_ = v.eachField(func(field, _ []byte, at int64) error { return note(field, at) })
	case keys.TypeSet:
		_ = v.eachMember(note)
	}
	return earliest
}
