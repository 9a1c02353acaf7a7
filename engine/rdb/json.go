package rdb

import (
	"encoding/binary"
	"io"

	"github.com/cairndb/cairn/engine/json"
)

// JSONAsText converts a payload, or a bare value, that holds a JSON document in CBOR to the text
// encoding, which every server with JSON reads. ok is false for any other value, for a malformed
// one, and if the text is longer than limit bytes.
func JSONAsText(value string, bare bool, limit int) (converted string, ok bool) {
	const module, textEncoding, cborEncoding = "ReJSON-RL", 3, 4
	name, encoding := ModuleOf(value)
	if name != module || encoding != cborEncoding || len(value) <= footerLen || len(value) > limit {
		return "", false
	}
	p, body := []byte(value), len(value)-footerLen
	if !bare && binary.LittleEndian.Uint64(p[body+2:]) != checksum(p[:body+2]) {
		return "", false
	}
	fields := newFieldReader(&Value{kind: kindModule2, body: p[1:body], maxLen: int64(limit)}, nil)
	_, data := fields.Stream()
	text, err := io.ReadAll(io.LimitReader(json.NewCBORReader(data), int64(limit)+1))
	if len(text) > limit || fields.finish(err) != nil {
		return "", false
	}
	out := appendLength([]byte{kindModule2}, encodeModuleID(module, textEncoding))
	out = appendLength(append(out, moduleString), uint64(len(text)))
	out = append(append(out, text...), moduleEnd)
	if bare {
		return string(append(out, p[body:]...)), true
	}
	return string(appendFooter(out, 0, binary.LittleEndian.Uint16(p[body:]))), true
}
