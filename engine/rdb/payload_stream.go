package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// This file writes and reads payloads that may not fit in memory. Apart from its footer, a payload
// is an entry of a file without the key, so both directions use the code for files.

// DumpTo writes the payload of a value to out, in bounded memory. It returns ErrAllExpired, and
// writes nothing, if the collection has no live elements.
func DumpTo(out io.Writer, t *engine.Txn, k engine.Key, rec engine.Record) error {
	p := &payloadWriter{out: out}
	w := writer{file: p, version: Version}
	if rec.Type == keys.TypeStream { // the trailer of active times would have to be buffered
		w.version = sharedVersion
	}
	if err := w.value(t, k, rec); err != nil {
		return err
	}
	if !p.started && len(w.buf) == 0 {
		return ErrAllExpired
	}
	w.buf = binary.LittleEndian.AppendUint16(w.buf, w.version)
	if err := w.spill(); err != nil {
		return err
	}
	_, err := out.Write(binary.LittleEndian.AppendUint64(nil, p.sum))
	return err
}

// DumpSize returns the number of bytes that DumpTo writes, or ErrTooLarge if they exceed limit.
func DumpSize(t *engine.Txn, k engine.Key, rec engine.Record, limit int64) (int64, error) {
	c := sizeCounter{limit: limit}
	err := DumpTo(&c, t, k, rec)
	return c.size, err
}

type sizeCounter struct{ size, limit int64 }

func (c *sizeCounter) Write(p []byte) (int, error) {
	if c.size += int64(len(p)); c.size > c.limit {
		return 0, ErrTooLarge
	}
	return len(p), nil
}

// payloadWriter removes the empty key from an entry, and computes the checksum of the rest.
type payloadWriter struct {
	out     io.Writer
	sum     uint64
	started bool
}

func (w *payloadWriter) Write(p []byte) (int, error) {
	n := len(p)
	if !w.started && n > 0 { // the kind and the key are buffered together
		w.started, p = true, append([]byte{p[0]}, p[2:]...)
	}
	w.sum = addChecksum(w.sum, p)
	_, err := w.out.Write(p)
	return n, err
}

// Restore reads the payload of a registered type, and calls yield for commands that replace the key
// with its value. If the type's codec has Commands, a long value is not held in memory, so Restore
// may yield some commands before it detects a checksum error. limit is the maximum size of an
// argument, and expireAt is in Unix milliseconds, or 0.
func Restore(key string, payload io.Reader, expireAt int64, limit int, yield func(args []string) error) error {
	return restorePayload(key, payload, expireAt, limit, false, yield)
}

// RestoreInChunks is like Restore, for a receiver that supports File.Chunks.
func RestoreInChunks(key string, payload io.Reader, expireAt int64, limit int, yield func(args []string) error) error {
	return restorePayload(key, payload, expireAt, limit, true, yield)
}

func restorePayload(key string, payload io.Reader, expireAt int64, limit int, chunks bool, yield func(args []string) error) error {
	in := &summingReader{in: payload}
	var kind [1]byte
	if _, err := io.ReadFull(in, kind[:]); err != nil {
		return err
	}
	head := append(fmt.Appendf(nil, "REDIS%04d", redisVersion), kind[0], 0)
	f, err := OpenFile(io.MultiReader(bytes.NewReader(head), in), limit)
	if err != nil {
		return err
	}
	f.Chunks = chunks
	e, err := f.Next()
	var restoreCmd []string
	switch {
	case err != nil:
	case e.Part == PartValue:
		var bare strings.Builder
		e.Bare(&bare)
		text, _ := PayloadOf(bare.String())
		restoreCmd = []string{"RESTORE", key, strconv.FormatInt(expireAt, 10), text, "REPLACE", "ABSTTL"}
	case e.Part == PartLong:
		f.key, f.long.expireAt = key, expireAt
		err = f.Commands(yield)
	case e.Part == PartTooLong:
		err = ErrTooLarge
	default:
		err = ErrUnsupported
	}
	if errors.Is(err, io.EOF) { // the kind was the opcode that ends a file
		err = ErrFormat
	}
	if err != nil {
		return err
	}
	// The checksum of data that ends in its own checksum is zero.
	switch n, err := io.Copy(io.Discard, f.Rest()); {
	case err != nil:
		return err
	case n != footerLen || in.sum != 0:
		return ErrChecksum
	case restoreCmd != nil:
		return yield(restoreCmd)
	}
	return nil
}

type summingReader struct {
	in  io.Reader
	sum uint64
}

func (r *summingReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	r.sum = addChecksum(r.sum, p[:n])
	return n, err
}

// Fields returns a reader for the fields of a registered type's value.
func (v *Value) Fields() types.RDBReader { return newFieldReader(v, nil) }

// ModuleOf returns the module type of a payload and the version of its encoding, or "" if the
// payload is not a module's.
func ModuleOf(payload string) (module string, encoding int) {
	if payload == "" || payload[0] != kindModule2 {
		return "", 0
	}
	r := reader{rest: []byte(payload[1:min(len(payload), 1+maxLengthLen)])}
	id, err := r.number()
	if err != nil {
		return "", 0
	}
	return moduleName(id), moduleEncoding(id)
}

func moduleEncoding(id uint64) int { return int(id % (1 << moduleVersionBits)) }
