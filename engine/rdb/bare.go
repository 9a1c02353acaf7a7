package rdb

import (
	"encoding/binary"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A bare value is the form in which a value from a file is sent to a node. It is a payload whose
// checksum is replaced by the key's expiry, in Unix milliseconds or 0, so that neither side has to
// checksum it.
//
//	kind(1) value … version(2, little endian) expiry(8, little endian)

// BareLen returns the number of bytes that Bare writes.
func (e *Entry) BareLen() int { return 1 + len(e.value) + footerLen }

// Bare writes the bare value of a PartValue or a PartString.
func (e *Entry) Bare(to *strings.Builder) {
	to.WriteByte(storedKind(e.kind))
	to.Write(e.value)
	var footer [footerLen]byte
	binary.LittleEndian.PutUint16(footer[:], payloadVersion(e.kind))
	binary.LittleEndian.PutUint64(footer[2:], uint64(e.ExpireAt))
	to.Write(footer[:])
}

// Text decodes the string of a PartString if it is longer than the given number of bytes.
func (e *Entry) Text(above int) (text []byte, long bool, err error) {
	r := reader{rest: e.value}
	n, encoding, err := r.length()
	if err == nil && encoding == encLZF {
		if _, _, err = r.length(); err == nil {
			n, _, err = r.length()
		}
	}
	if err != nil || encoding != 0 && encoding != encLZF || n <= uint64(above) {
		return nil, false, err
	}
	r = reader{rest: e.value, maxLen: int64(n)}
	text, err = r.string()
	return text, true, err
}

// PayloadOf converts a bare value to a RESTORE payload and returns the key's expiry.
func PayloadOf(bare string) (payload string, expireAt int64) {
	p := []byte(bare)
	body := p[:len(p)-8]
	expireAt = int64(binary.LittleEndian.Uint64(p[len(body):]))
	binary.LittleEndian.PutUint64(p[len(body):], checksum(body))
	return string(p), expireAt
}

// BareExpiry returns the key's expiry from a bare value, in Unix milliseconds or 0.
func BareExpiry(bare string) int64 {
	if len(bare) < footerLen {
		return 0
	}
	return int64(binary.LittleEndian.Uint64([]byte(bare[len(bare)-8:])))
}

// OpenBare is OpenBareToStore without a transaction.
func OpenBare(bare []byte, maxLen int64) (v Value, expireAt int64, err error) {
	return OpenBareToStore(nil, bare, maxLen)
}

// OpenBareToStore is like LoadToStore, but decodes a bare value.
func OpenBareToStore(t *engine.Txn, bare []byte, maxLen int64) (v Value, expireAt int64, err error) {
	if len(bare) < footerLen {
		return Value{}, 0, ErrFormat
	}
	v, err = open(t, bare, maxLen)
	if err == nil && len(bare) > shortPayload && v.Type != keys.TypeString {
		err = v.check()
	}
	return v, int64(binary.LittleEndian.Uint64(bare[len(bare)-8:])), err
}

// BareString decodes a bare value if it is a valid string of at most maxLen bytes.
func BareString(bare string, maxLen int64) (text []byte, expireAt int64, ok bool) {
	if bare == "" || bare[0] != kindString {
		return nil, 0, false
	}
	v, expireAt, err := OpenBare([]byte(bare), maxLen)
	return v.String, expireAt, err == nil
}
