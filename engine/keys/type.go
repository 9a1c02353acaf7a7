package keys

import "fmt"

// Type is the data type of a key, as stored in its header. The codes up to 14 fit in the header's
// four type bits. Codes from 16 to 255 are extended: they take one more byte.
type Type uint8

// The core types. Their numbers never change.
const (
	TypeNone   Type = 0
	TypeString Type = 1
	TypeList   Type = 2
	TypeSet    Type = 3
	TypeZSet   Type = 4
	TypeHash   Type = 5
	TypeStream Type = 6
)

// typeEscape in a header's type bits means that an extended code follows. It is not a type itself.
const typeEscape Type = 15

// Types lists the core types. Package types describes them, and any others that are registered.
var Types = [...]Type{TypeString, TypeList, TypeSet, TypeZSet, TypeHash, TypeStream}

// Format returns the oldest data format that can store the type.
func (t Type) Format() int {
	if t <= maxCoreType {
		return 1
	}
	return 2
}

// known marks the types that Header.Decode accepts. Rejecting all others keeps a program from
// serving or importing values that it cannot interpret. It changes only during initialization.
var known = [256]bool{TypeString: true, TypeList: true, TypeSet: true, TypeZSet: true, TypeHash: true, TypeStream: true}

// RegisterType makes Header.Decode accept t. It panics if t is reserved or already in use. Data
// types call types.Register instead, which calls RegisterType. It may be called only during package
// initialization.
func RegisterType(t Type) {
	if t == TypeNone || t == typeEscape || known[t] {
		panic(fmt.Sprintf("keys: type code %d is reserved or already in use", t))
	}
	known[t] = true
}
