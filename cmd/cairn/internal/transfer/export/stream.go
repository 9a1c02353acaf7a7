package export

import (
	"bufio"
	"context"
	"errors"
	"io"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// This file reads large values that no command returns in pages. Each is one atomic reply, which is
// converted to records while it arrives.

// errReplaced means that the key's type has changed since the scan. Nothing has been emitted.
var errReplaced = errors.New("the key has another type")

// streamed emits the reply to a type's Whole command, or nothing if the key has been deleted.
func (v *liveValue) streamed(ctx context.Context, head record.Record, command string) error {
	if err := v.updateExpiry(ctx, &head); err != nil {
		return err
	}
	err := v.client.Stream(ctx, v.db, v.key, func(reply io.Reader) error {
		in, to := bufio.NewReader(reply), record.NewBuilder(head, v.partSize, v.emit)
		write := to.Document
		if command == "DUMP" {
			const moduleHeadLen = 10 // the kind and the module's ID
			// Even the shortest payload is this long, because of its footer.
			start, err := in.Peek(moduleHeadLen)
			if err != nil {
				return err
			}
			if module, _ := rdb.ModuleOf(string(start)); module != head.Type {
				return errReplaced
			}
			write = func(p []byte) error {
				_, err := to.Write(p)
				return err
			}
		}
		for buf := make([]byte, 64<<10); ; {
			n, err := in.Read(buf)
			if errors.Is(err, io.EOF) {
				return to.End()
			}
			if err == nil {
				err = write(buf[:n])
			}
			if err == nil {
				err = v.throttle.Wait(ctx, n)
			}
			if err != nil {
				return err
			}
		}
	}, command, v.key)
	if wire.IsReply(err, "WRONGTYPE") || wire.IsReply(err, "Existing key has wrong Redis type") {
		return errReplaced
	}
	return err
}
