package dataset

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"

	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/engine/json"
)

// Arrow saves its own schema in a Parquet file, as a FlatBuffers message in base64. These are the
// numbers of the fields and types in Message.fbs and Schema.fbs of apache/arrow.
const (
	messageHeader = 2
	schemaFields  = 1

	fieldName     = 0
	fieldTypeKind = 2
	fieldType     = 3
	fieldChildren = 5
	fieldMetadata = 6

	arrowDuration = 18
)

// arrowTypes returns a name for each leaf of each column: that of pandas for a duration or a
// period, and otherwise "".
func arrowTypes(encoded string) map[string][]string {
	types := map[string][]string{}
	if encoded == "" {
		return types
	}
	message, err := base64.StdEncoding.DecodeString(encoded)
	message = bytes.TrimPrefix(message, []byte("\xff\xff\xff\xff")) // older versions lack this marker
	corruptIf(err != nil || len(message) < 4, invalidArrowSchema)
	b := &flatBuffer{data: message[4:], budget: 64 * len(message)} // the length precedes the buffer
	for _, field := range b.tables(b.follow(b.field(b.target(0), messageHeader)), schemaFields) {
		types[b.text(field, fieldName)] = b.appendLeafTypes(nil, field, 0)
	}
	return types
}

func (b *flatBuffer) appendLeafTypes(types []string, field, depth int) []string {
	corruptIf(depth > 2*json.MaxDepth, invalidArrowSchema)
	if children := b.tables(field, fieldChildren); len(children) > 0 {
		for _, child := range children {
			types = b.appendLeafTypes(types, child, depth+1)
		}
		return types
	}
	if at := b.field(field, fieldTypeKind); at != 0 && b.read(at, 1)[0] == arrowDuration {
		units, unit := []string{"s", "ms", "us", "ns"}, 1
		if at := b.field(b.follow(b.field(field, fieldType)), 0); at != 0 {
			unit = b.short(at)
		}
		corruptIf(unit >= len(units), invalidArrowSchema)
		return append(types, "duration["+units[unit]+"]")
	}
	metadata := map[string]string{}
	for _, pair := range b.tables(field, fieldMetadata) {
		metadata[b.text(pair, 0)] = b.text(pair, 1)
	}
	if metadata["ARROW:extension:name"] == "pandas.period" {
		return append(types, "period["+gjson.Get(metadata["ARROW:extension:metadata"], "freq").Str+"]")
	}
	return append(types, "")
}

const invalidArrowSchema = "its Arrow schema is invalid"

// flatBuffer reads the tables of FlatBuffers by their positions, where 0 means that one is absent.
type flatBuffer struct {
	data   []byte
	budget int // bytes of vectors and strings; bounds the work, because tables can share them
}

func (b *flatBuffer) read(at, size int) []byte {
	corruptIf(at < 0 || size < 0 || size > len(b.data)-at, invalidArrowSchema)
	return b.data[at : at+size]
}

func (b *flatBuffer) short(at int) int { return int(binary.LittleEndian.Uint16(b.read(at, 2))) }
func (b *flatBuffer) word(at int) int  { return int(int32(binary.LittleEndian.Uint32(b.read(at, 4)))) }

// target returns the position that the offset at a position refers to.
func (b *flatBuffer) target(at int) int { return at + b.word(at) }

// follow is like target, but keeps an absent field absent.
func (b *flatBuffer) follow(at int) int {
	if at == 0 {
		return 0
	}
	return b.target(at)
}

// field returns the position of a table's field.
func (b *flatBuffer) field(table, number int) int {
	if table == 0 {
		return 0
	}
	vtable, entry := table-b.word(table), 4+2*number
	if entry >= b.short(vtable) || b.short(vtable+entry) == 0 {
		return 0
	}
	return table + b.short(vtable+entry)
}

// vector returns the position and the content of a vector's elements.
func (b *flatBuffer) vector(table, number, elementSize int) (at int, content []byte) {
	if at = b.follow(b.field(table, number)); at == 0 {
		return 0, nil
	}
	content = b.read(at+4, b.word(at)*elementSize)
	b.budget -= len(content)
	corruptIf(b.budget < 0, invalidArrowSchema)
	return at + 4, content
}

func (b *flatBuffer) text(table, number int) string {
	_, content := b.vector(table, number, 1)
	return string(content)
}

func (b *flatBuffer) tables(table, number int) (positions []int) {
	at, content := b.vector(table, number, 4)
	for i := 0; i < len(content); i += 4 {
		positions = append(positions, b.target(at+i))
	}
	return positions
}
