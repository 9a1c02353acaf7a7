package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// VerifySnapshot reads the RDB file that OpenFile has found, if there is one and the target has
// keys. The checksum is at the end of the file, so a load would detect a corrupt value only after
// it had replaced an intact one.
func (l *Loader) VerifySnapshot(left *LeftOut) error {
	if left.snapshotPath == "" || !slices.ContainsFunc(l.Primaries(), l.mayHaveKeys) {
		return nil
	}
	in, err := os.Open(left.snapshotPath)
	if err != nil {
		return err
	}
	defer in.Close()
	file, err := rdb.OpenFile(in, MaxArgument)
	for err == nil && l.ctx.Err() == nil {
		file.Chunks = true // large values are then skipped instead of buffered
		_, err = file.Next()
	}
	// The keys of a truncated file are intact, and the load reports where it ends.
	if err == nil || errors.Is(err, io.EOF) || errors.Is(err, rdb.ErrTruncated) {
		return context.Cause(l.ctx)
	}
	return fmt.Errorf("%s, %w; nothing was loaded, because the target has keys (--partial loads as much as can be read)", left.snapshotPath, err)
}

func (l *Loader) mayHaveKeys(addr string) bool {
	var dbs []int
	err := withConn(l.ctx, l.endpoint, addr, func(conn *wire.Conn) (err error) {
		dbs, err = conn.Databases()
		return err
	})
	return err != nil || len(dbs) > 0
}
