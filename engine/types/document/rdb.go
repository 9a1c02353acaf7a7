package document

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
)

// The versions of Redis's serialization.
const (
	rdbTree        = 0 // tagged nodes; see appendNode
	rdbIndexedText = 2 // the text, a number, and if that is not 0, two strings about a search index
	rdbText        = 3
	rdbCBOR        = 4 // one string; see json.NewCBORReader
)

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	d, err := Open(t, k)
	if err != nil {
		return err
	}
	var compact json.Format
	if !d.Paged() {
		w.Bytes(compact.Append(nil, d.root, 0))
		return d.err
	}
	size := compact.Size(d.root, 0, math.MaxInt64)
	return w.Extents(uint64(size), false, func(yield func(offset uint64, p []byte) bool) error {
		var offset uint64
		compact.Write(d.root, 0, func(piece []byte) bool {
			offset += uint64(len(piece))
			return d.err == nil && yield(offset-uint64(len(piece)), piece)
		})
		return d.err
	})
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	size, text, err := readText(r)
	if err != nil {
		return err
	}
	d, err := Open(t, k)
	if err != nil {
		return err
	}
	switch {
	case size > engine.MaxTxnBytes: // compressed text can be far larger than its request
		err = engine.ErrTooLarge
	case size > restoreBytes:
		err = d.restore(text, restoreBytes)
	default:
		err = d.restoreShort(text, size)
	}
	if err != nil {
		return err
	}
	skipTrailer(r)
	return d.Save()
}

func (d *Document) restoreShort(text io.Reader, size uint64) error {
	buf := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	if _, err := buf.ReadFrom(text); err != nil {
		return err
	}
	v, err := json.Parse(buf.Bytes())
	if err != nil {
		return types.ErrRDBFormat
	}
	return d.Set(nil, v)
}

// readText starts to read the text of a value. The caller must read all of the text before it calls
// skipTrailer. For rdbCBOR, size is that of the binary data, and the text can be ten times as long.
func readText(r types.RDBReader) (size uint64, text io.Reader, err error) {
	switch r.Version() {
	case rdbTree:
		converted, err := appendNode(nil, r, 0)
		return uint64(len(converted)), bytes.NewReader(converted), err
	case rdbIndexedText, rdbText:
		size, text = r.Stream()
		return size, text, r.Err()
	case rdbCBOR:
		size, data := r.Stream()
		return size, cborText{json.NewCBORReader(data)}, r.Err()
	}
	return 0, nil, fmt.Errorf("%w: unknown JSON encoding %d", types.ErrRDBFormat, r.Version())
}

// cborText reports malformed CBOR as ErrRDBFormat.
type cborText struct{ text io.Reader }

func (c cborText) Read(p []byte) (int, error) {
	n, err := c.text.Read(p)
	if errors.Is(err, json.ErrCBOR) {
		err = fmt.Errorf("%w: %w", types.ErrRDBFormat, err)
	}
	return n, err
}

// skipTrailer reads the fields that follow the text.
func skipTrailer(r types.RDBReader) {
	if r.Version() == rdbIndexedText && r.Uint() != 0 {
		r.Bytes()
		r.Bytes()
	}
}

// The tags of the nodes in rdbTree, and the fields that follow each.
const (
	nodeNull    = 0x01
	nodeString  = 0x02 // string
	nodeFloat   = 0x04 // float64
	nodeInteger = 0x08 // integer
	nodeBoolean = 0x10 // "1" or "0"
	nodeObject  = 0x20 // count, members
	nodeArray   = 0x40 // count, nodes
	nodeMember  = 0x80 // name, node
)

// maxTreeText limits the text of an rdbTree value, which is converted in memory and whose strings
// may be compressed.
const maxTreeText = 512 << 20

// appendNode reads a node that is inside depth containers, and appends its text.
func appendNode(text []byte, r types.RDBReader, depth int) ([]byte, error) {
	switch tag := r.Uint(); tag {
	case nodeNull:
		return append(text, "null"...), nil
	case nodeString:
		return json.AppendQuoted(text, r.Bytes()), nil
	case nodeFloat:
		if f := r.Float64(); !math.IsNaN(f) && !math.IsInf(f, 0) {
			return json.AppendFloat(text, f), nil
		}
	case nodeInteger:
		return strconv.AppendInt(text, r.Int(), 10), nil
	case nodeBoolean:
		return strconv.AppendBool(text, string(r.Bytes()) == "1"), nil
	case nodeObject:
		text, err := appendChildren(append(text, '{'), r, depth+1, true)
		return append(text, '}'), err
	case nodeArray:
		text, err := appendChildren(append(text, '['), r, depth+1, false)
		return append(text, ']'), err
	}
	return nil, types.ErrRDBFormat
}

func appendChildren(text []byte, r types.RDBReader, depth int, named bool) (_ []byte, err error) {
	if depth > json.MaxDepth {
		return nil, types.ErrRDBFormat
	}
	for i := range r.Uint() {
		if len(text) > maxTreeText || named && r.Uint() != nodeMember {
			return nil, types.ErrRDBFormat
		}
		if i > 0 {
			text = append(text, ',')
		}
		if named {
			text = append(json.AppendQuoted(text, r.Bytes()), ':')
		}
		if text, err = appendNode(text, r, depth); err != nil {
			return nil, err
		}
	}
	return text, nil
}
