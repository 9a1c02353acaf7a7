package load

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// VerifySnapshots makes a source read an RDB file to its end before it yields any key, if the
// target has keys. The checksum is at the end of the file, so a load would detect a corrupt value
// only after it had replaced an intact one. A truncated file fails too: it has no checksum, and a
// corrupt length looks the same.
func (l *Loader) VerifySnapshots(left *LeftOut) { left.verifier = l }

// verify checks the RDB data in buffered, which reads from source, and returns a reader of the same
// bytes. If source cannot be read twice, they are kept in saved.
func (l *Loader) verify(source io.Reader, buffered *bufio.Reader, saved *spool) (io.Reader, error) {
	if !slices.ContainsFunc(l.Primaries(), l.mayHaveKeys) {
		return buffered, nil
	}
	if f, ok := source.(*os.File); ok {
		info, statErr := f.Stat()
		at, seekErr := f.Seek(0, io.SeekCurrent)
		if statErr == nil && seekErr == nil && info.Mode().IsRegular() {
			return buffered, checkSnapshot(l.ctx, io.NewSectionReader(f, at-int64(buffered.Buffered()), info.Size()))
		}
	}
	copied := &countingWriter{to: saved}
	err := checkSnapshot(l.ctx, io.TeeReader(buffered, copied))
	return io.MultiReader(io.LimitReader(saved, copied.n), buffered), cmp.Or(copied.err, err)
}

func checkSnapshot(ctx context.Context, in io.Reader) error {
	file, err := rdb.OpenFile(in, MaxArgument)
	for err == nil && ctx.Err() == nil {
		file.Chunks = true // large values are then skipped instead of buffered
		_, err = file.Next()
	}
	if err == nil || errors.Is(err, io.EOF) {
		return context.Cause(ctx)
	}
	return err
}

// countingWriter also retains the first error, which a reader that reads ahead may not report.
type countingWriter struct {
	to  io.Writer
	n   int64
	err error
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.n, w.err = w.n+int64(n), cmp.Or(w.err, err)
	return n, err
}

func (l *Loader) mayHaveKeys(addr string) bool {
	var dbs []int
	err := withConn(l.ctx, l.endpoint, addr, func(conn *wire.Conn) (err error) {
		dbs, err = conn.Databases()
		return err
	})
	return err != nil || len(dbs) > 0
}
