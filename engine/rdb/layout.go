package rdb

import "github.com/cairndb/cairn/engine/keys"

// Versions of RDB files and payloads. Redis and Valkey diverged after version 11.
const (
	// Version is the version that Dump writes. It is that of Redis 7.0, so that 7.0 and later can
	// read it.
	Version = 10
	// fieldExpiryVersion, that of Redis 7.4, is the version that Dump writes for a hash with
	// expiring fields.
	fieldExpiryVersion = 12
	// idempotencyVersion, that of Redis 8.6, is the version of kindStream4.
	idempotencyVersion = 13

	sharedVersion = 11
	redisVersion  = 17 // Redis 8.12
	valkeyFirst   = 80
	valkeyVersion = 82 // Valkey 10
)

func isValkey(version int) bool { return version >= valkeyFirst }

// isKnown reports whether an RDB version is supported.
func isKnown(version int) bool {
	return version <= redisVersion || version >= valkeyFirst && version <= valkeyVersion
}

// Kinds of values (rdb.h). 6 and 7 are module values.
const (
	kindString             = 0
	kindList               = 1
	kindSet                = 2
	kindZSet               = 3
	kindHash               = 4
	kindZSet2              = 5
	kindHashZipmap         = 9
	kindListZiplist        = 10
	kindSetIntset          = 11
	kindZSetZiplist        = 12
	kindHashZiplist        = 13
	kindQuicklist          = 14
	kindStream             = 15
	kindHashListpack       = 16
	kindZSetListpack       = 17
	kindQuicklist2         = 18
	kindStream2            = 19
	kindSetListpack        = 20
	kindStream3            = 21
	kindHashDraft          = 22 // Redis 7.4 release candidates
	kindHashPackedDraft    = 23 // Redis 7.4 release candidates
	kindHashExpiring       = 24
	kindHashPackedExpiring = 25
	kindStream4            = 26
	kindStream5            = 27
	kindArray              = 28
	kindHashPackedNamed    = 29
	kindHashPackedTemplate = 30 // in files only
	kindHashNamed          = 31
	kindHashTemplate       = 32 // in files only
	kindRoaring            = 33
	kindSetPackedExpiring  = 34
	kindSetExpiring        = 35
	kindLimiter            = 36
	// kindStreamCairn is Cairn's own, and far from Redis's; see idempotency.go.
	kindStreamCairn = 99

	// Valkey's own kinds are offset by valkeyKinds, because 22 to 24 have other meanings in Redis.
	valkeyKinds        = 100
	valkeyHashExpiring = valkeyKinds + 22
	valkeyPathHash     = valkeyKinds + 23
	valkeySetExpiring  = valkeyKinds + 24
)

// layout describes the type and structure of a kind of value.
type layout struct {
	Type keys.Type // TypeNone unless it is a core type
	// form describes the serialized value: s is a string, n a length, t a score as text, and 8 and
	// i are 8 and 16 raw bytes. Brackets denote a count followed by that many repetitions of their
	// contents. The letter A is an array, the letter a is one array element, and T is the values
	// for a hash template.
	form        string
	unsupported string // plural name of any other type, for errors if it is not registered
}

const (
	groupForm = "snnn[i8n][s88[i]]"
	idmpForm  = "nn[s[snn]]nn" // idempotency records
)

// layouts holds the layout of each kind, starting with those common to Redis and Valkey.
var layouts = map[byte]layout{
	kindString: {keys.TypeString, "s", ""},
	kindList:   {keys.TypeList, "[s]", ""}, kindListZiplist: {keys.TypeList, "s", ""},
	kindQuicklist: {keys.TypeList, "[s]", ""}, kindQuicklist2: {keys.TypeList, "[ns]", ""},
	kindSet: {keys.TypeSet, "[s]", ""}, kindSetIntset: {keys.TypeSet, "s", ""}, kindSetListpack: {keys.TypeSet, "s", ""},
	kindZSet: {keys.TypeZSet, "[st]", ""}, kindZSet2: {keys.TypeZSet, "[s8]", ""},
	kindZSetZiplist: {keys.TypeZSet, "s", ""}, kindZSetListpack: {keys.TypeZSet, "s", ""},
	kindHash: {keys.TypeHash, "[ss]", ""}, kindHashZipmap: {keys.TypeHash, "s", ""},
	kindHashZiplist: {keys.TypeHash, "s", ""}, kindHashListpack: {keys.TypeHash, "s", ""},
	kindStream:  {keys.TypeStream, "[ss]nnn[snn[i8n][s8[i]]]", ""},
	kindStream2: {keys.TypeStream, "[ss]nnnnnnnn[snnn[i8n][s8[i]]]", ""},
	kindStream3: {keys.TypeStream, "[ss]nnnnnnnn[" + groupForm + "]", ""},

	kindHashDraft: {keys.TypeHash, "[nss]", ""}, kindHashPackedDraft: {keys.TypeHash, "s", ""},
	kindHashExpiring: {keys.TypeHash, "8[nss]", ""}, kindHashPackedExpiring: {keys.TypeHash, "8s", ""},
	kindStream4:         {keys.TypeStream, "[ss]nnnnnnnn[" + groupForm + "]" + idmpForm, ""},
	kindStream5:         {keys.TypeStream, "[ss]nnnnnnnn[" + groupForm + "[i]]" + idmpForm, ""},
	kindStreamCairn:     {keys.TypeStream, "[ss]nnnnnnnn[" + groupForm + "]nnnn[snn8]", ""},
	kindArray:           {keys.TypeNone, "A", "arrays"},
	kindHashPackedNamed: {Type: keys.TypeHash}, kindHashNamed: {Type: keys.TypeHash},
	kindHashPackedTemplate: {keys.TypeHash, "s", ""}, kindHashTemplate: {keys.TypeHash, "T", ""},
	kindRoaring:           {keys.TypeNone, "ns", "Roaring bitmaps"},
	kindSetPackedExpiring: {keys.TypeSet, "8s", ""}, kindSetExpiring: {keys.TypeSet, "8[ns]", ""},
	kindLimiter:        {keys.TypeNone, "n", "rate limiters"},
	valkeyHashExpiring: {keys.TypeHash, "[ss8]", ""},
	valkeyPathHash:     {keys.TypeNone, "[s[ss]]", "path hashes"},
	valkeySetExpiring:  {keys.TypeSet, "[s8]", ""},
}

// layoutOf indexes layouts by kind. It is nil for invalid kinds.
var layoutOf = func() (of [256]*layout) {
	for kind, l := range layouts {
		of[kind] = &l
	}
	return of
}()

// kindOf converts a stored kind byte to this package's kind, given the version of the file or
// payload.
func kindOf(stored byte, version int) byte {
	if isValkey(version) && stored > kindStream3 {
		return stored + valkeyKinds // invalid kinds remain invalid
	}
	return stored
}

// storedKind returns the byte that represents a kind in a payload of its payloadVersion.
func storedKind(kind byte) byte {
	if kind > valkeyKinds {
		return kind - valkeyKinds
	}
	return kind
}

// payloadVersion returns the version for a payload that holds the given kind of value. It is as low
// as possible, so that older nodes also accept the payload.
func payloadVersion(kind byte) uint16 {
	switch {
	case kind <= kindStream3:
		return sharedVersion
	case kind <= kindHashPackedExpiring:
		return fieldExpiryVersion
	case kind < valkeyKinds:
		return redisVersion
	}
	return valkeyFirst
}
