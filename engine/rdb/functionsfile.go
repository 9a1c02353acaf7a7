package rdb

import (
	"encoding/binary"
	"fmt"
)

// FunctionsFile returns an RDB file without keys. libraries are the function libraries in the form
// of engine.Store.Libraries, or empty.
func FunctionsFile(libraries []byte) []byte {
	file := append(fmt.Appendf(nil, "REDIS%04d", Version), libraries...)
	file = append(file, opEnd)
	return binary.LittleEndian.AppendUint64(file, addChecksum(0, file))
}
