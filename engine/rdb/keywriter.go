package rdb

import (
	"context"
	"fmt"
	"io"

	"github.com/cairndb/cairn/engine"
)

// KeyWriter writes an RDB file in FormatCairn, one key at a time. The file stays valid if a key is
// unreadable or too large.
type KeyWriter struct {
	// Rollback, if set before the first key, marks the file as one with discarded writes. It
	// identifies the point in the log after which they were made.
	Rollback string

	file  fileWriter
	db    int // the selected database, or -1 before the first key
	trial trial
	buf   []byte
	err   error
}

// keyOverhead bounds the bytes of a file's footer, and of the selection of a database.
const keyOverhead = 23

// rollbackField is the auxiliary field that holds KeyWriter.Rollback.
const rollbackField = "cairn-rollback"

// NewKeyWriter returns a writer to out, which should be buffered. Without a key, it writes nothing.
func NewKeyWriter(ctx context.Context, out io.Writer) *KeyWriter {
	return &KeyWriter{file: fileWriter{ctx: ctx, out: out}, db: -1, trial: trial{ctx: ctx}}
}

// Add writes the key k, whose record is rec, as a key of a logical database. It returns ErrTooLarge
// if the file would grow by more than limit bytes, and ErrAllExpired if the value has no live
// elements. After any error, the file is unchanged unless Err reports that error too. A large value
// is therefore read twice.
func (f *KeyWriter) Add(t *engine.Txn, db int, k engine.Key, rec engine.Record, limit int64) error {
	var header []byte
	if f.db < 0 {
		header = f.header()
	}
	trial := &f.trial
	trial.head, trial.size, trial.limit = trial.head[:0], 0, limit-keyOverhead-int64(len(header))
	if err := f.encode(trial, t, k, rec); err != nil {
		return err
	}
	if trial.size == 0 {
		return ErrAllExpired
	}
	if f.db < 0 {
		f.write(header)
	}
	if f.db != db {
		f.db = db
		f.write(appendLength([]byte{opSelectDB}, uint64(db)))
	}
	if trial.size <= spillSize {
		f.write(trial.head)
	} else if f.err == nil {
		f.err = f.encode(&f.file, t, k, rec)
	}
	return f.err
}

func (f *KeyWriter) header() []byte {
	header := fmt.Appendf(nil, "REDIS%04d", redisVersion)
	if f.Rollback != "" {
		header = append(header, opAux)
		for _, text := range []string{rollbackField, f.Rollback} {
			header = append(appendLength(header, uint64(len(text))), text...)
		}
	}
	return header
}

func (f *KeyWriter) encode(out io.Writer, t *engine.Txn, k engine.Key, rec engine.Record) error {
	w := writer{buf: f.buf[:0], file: out, version: redisVersion, name: k.Name, expireAt: rec.ExpireAt}
	err := w.value(t, k, rec)
	if err == nil {
		err = w.spill()
	}
	f.buf = w.buf
	return err
}

func (f *KeyWriter) write(p []byte) {
	if f.err == nil {
		_, f.err = f.file.Write(p)
	}
}

// Err returns the error that has made the file invalid, or nil.
func (f *KeyWriter) Err() error { return f.err }

// Close writes the end of the file, and returns Err.
func (f *KeyWriter) Close() error {
	if f.db >= 0 {
		f.write([]byte{opEnd})
		f.file.w.littleEndian(f.file.sum)
		f.write(f.file.w.buf)
	}
	return f.err
}

// trial measures an encoded key, and retains it if it has at most spillSize bytes.
type trial struct {
	ctx         context.Context
	head        []byte
	size, limit int64
}

func (t *trial) Write(p []byte) (int, error) {
	if t.size += int64(len(p)); t.size > t.limit {
		return 0, ErrTooLarge
	}
	if t.size <= spillSize {
		t.head = append(t.head, p...)
	}
	return len(p), context.Cause(t.ctx)
}
