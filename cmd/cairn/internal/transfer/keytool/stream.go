package keytool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// Stream is like Do for a command that replies with a long string, which it passes to read while it
// arrives. read must consume all of it, and is not called for a null reply. The command is repeated
// only if it fails before that call.
func (c *Client) Stream(ctx context.Context, db int, key string, read func(io.Reader) error, args ...string) error {
	_, err := c.route(ctx, keys.Slot([]byte(key)), func(to wire.Hop) (v wire.Value, err error) {
		err = c.use(ctx, to.Addr, db, func(cn *remote.Conn) (err error) {
			if v, err = cn.Asking(to); err != nil {
				return err
			}
			body := &bulkReader{cn: cn}
			if v, err = body.request(args); err != nil || v.Null {
				return err
			}
			if err = read(body); err == nil {
				err = body.finish()
			}
			return remote.Permanent(err)
		})
		return v, err
	})
	return err
}

// bulkReader reads the body of a bulk string. The connection's timeout applies to each read.
type bulkReader struct {
	cn        *remote.Conn
	remaining int64
}

func (b *bulkReader) renewDeadline() error { return b.cn.SetReadDeadline(time.Now().Add(b.cn.Timeout)) }

// request sends a command, and reads either the header of a bulk string, or a null or error reply.
func (b *bulkReader) request(args []string) (v wire.Value, err error) {
	if err := errors.Join(b.cn.Send(args...), b.cn.Flush(), b.renewDeadline()); err != nil {
		return v, err
	}
	head, err := b.cn.Reader().Peek(2)
	if err != nil {
		return v, err
	}
	if head[0] != '$' || head[1] == '-' {
		if v, err = b.cn.Receive(); err != nil || v.Null {
			return v, err
		}
		if v.IsError() {
			return v, v.Err()
		}
		return v, fmt.Errorf("the reply to %s is not a string", args[0])
	}
	line, err := b.cn.Reader().ReadSlice('\n')
	if err == nil {
		b.remaining, err = strconv.ParseInt(strings.TrimSuffix(string(line[1:]), "\r\n"), 10, 64)
	}
	return v, err
}

func (b *bulkReader) Read(p []byte) (int, error) {
	if b.remaining == 0 {
		return 0, io.EOF
	}
	if err := b.renewDeadline(); err != nil {
		return 0, err
	}
	n, err := b.cn.Reader().Read(p[:min(int64(len(p)), b.remaining)])
	if b.remaining -= int64(n); errors.Is(err, io.EOF) {
		err = fmt.Errorf("the node closed the connection during its reply: %w", io.ErrUnexpectedEOF)
	}
	return n, err
}

// finish reads the end of the reply.
func (b *bulkReader) finish() error {
	if err := b.renewDeadline(); err != nil {
		return err
	}
	var end [2]byte
	if _, err := io.ReadFull(b.cn.Reader(), end[:]); err != nil {
		return err
	}
	if b.remaining != 0 || string(end[:]) != "\r\n" {
		return errors.New("a string reply has an invalid terminator")
	}
	return nil
}
