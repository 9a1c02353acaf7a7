package keys

// A value that is stored in a blob file is separated: its table holds only a handle, with the
// value's length and a three-bit attribute. Many commands need nothing else.

// Summary describes a separated value without its bytes. The zero Summary describes no value.
type Summary struct {
	Len       uint32 // of the stored value, including any header
	Attribute Attribute
}

// Attribute classifies a separated value. It is stored, so its numbers never change.
//
//	any key       0       unknown, as in all files of 1.0.0-rc.1 and earlier
//	sub-key       1 to 7  the value's first byte, plus 1
//	meta record   1 to 7  the type of an inline value without any expiry time
//
// No stream is inline, so the type code of streams stands for a string with an expiry time.
type Attribute uint8

const (
	maxAttribute   Attribute = 7
	expiringString           = Attribute(TypeStream)
)

// AttributeOf returns the attribute of a stored key's value.
func AttributeOf(key, value []byte) Attribute {
	if len(key) <= 2 || len(value) == 0 {
		return 0
	}
	switch Kind(key[2]) {
	case KindSub:
		if value[0] < byte(maxAttribute) {
			return Attribute(value[0] + 1)
		}
	case KindMeta:
		return recordAttribute(value)
	}
	return 0
}

func recordAttribute(rec []byte) Attribute {
	var h Header
	_, err := h.Decode(rec)
	switch a := Attribute(h.Type); {
	case err != nil || h.ID != 0 || h.FieldExpireAt != 0 || a > maxAttribute || a == expiringString:
		return 0
	case h.ExpireAt == 0:
		return a
	case h.Type == TypeString:
		return expiringString
	}
	return 0
}

// FirstByte returns the first byte of a sub-key's value, if the attribute determines it.
func (s Summary) FirstByte() (b byte, known bool) { return byte(s.Attribute) - 1, s.Attribute != 0 }

// Type returns the type of a meta record, or TypeNone if it is unknown.
func (s Summary) Type() Type {
	if s.Expires() {
		return TypeString
	}
	return Type(s.Attribute)
}

// Expires reports whether a meta record of a known type has an expiry time.
func (s Summary) Expires() bool { return s.Attribute == expiringString }

// ValueLen returns the number of bytes after the header of a meta record of a known type.
func (s Summary) ValueLen() int {
	if s.Expires() {
		return int(s.Len) - minHeader - expireLen
	}
	return int(s.Len) - minHeader
}

// Skip is a set of attributes. A read does not fetch a separated value that has one of them.
type Skip uint8

// Sets of attributes.
const (
	SkipNone Skip = 0
	SkipAll  Skip = 1<<(maxAttribute+1) - 1
	// SkipTyped selects the meta records whose type is known, and SkipPersistent those of them that
	// have no expiry time.
	SkipTyped      = SkipAll &^ 1
	SkipPersistent = SkipTyped &^ (1 << expiringString)
)

// SkipFirstByte selects the sub-keys whose values start with b. It is empty if b exceeds 6.
func SkipFirstByte(b byte) Skip { return 2 << b }

// Has reports whether s describes a value that is skipped.
func (k Skip) Has(s Summary) bool { return s.Len > 0 && k&(1<<s.Attribute) != 0 }
