package console

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// maxMessage limits the bytes of a message or a channel name that are kept.
const maxMessage = 2 << 10

type message struct {
	At      int64 `json:"at"` // when the console received it, in Unix ms
	Channel cell  `json:"channel"`
	Payload cell  `json:"payload"`
}

// receiveMessages passes the messages of a subscribed connection to deliver until an error occurs.
func receiveMessages(conn *wire.Conn, deliver func(message)) error {
	for {
		var parts []cell
		err := awaitPush(conn)
		if err == nil {
			parts, err = readPush(conn.Reader())
		}
		if err != nil {
			return fmt.Errorf("lost the connection to %s: %w", conn.RemoteAddr(), err)
		}
		switch n := len(parts); {
		case n < 3: // the reply to PING
		case parts[0].Text == "sunsubscribe":
			return errors.New("the slot of a shard channel has a new primary")
		case strings.HasSuffix(parts[0].Text, "message"):
			deliver(message{time.Now().UnixMilli(), parts[n-2], parts[n-1]})
		}
	}
}

// awaitPush waits for input and sets the deadline for reading it. On an idle connection it sends
// PING, so that a node that hangs is not mistaken for a quiet channel.
func awaitPush(conn *wire.Conn) error {
	err := conn.SetReadDeadline(time.Now().Add(heartbeat))
	if err == nil {
		_, err = conn.Reader().Peek(1)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		conn.Send("PING")
		err = conn.Flush()
	}
	return cmp.Or(err, conn.SetReadDeadline(time.Now().Add(max(conn.Timeout, commandTimeout))))
}

// readPush returns the strings and integers of a flat RESP2 array, and nothing for a one-line
// reply. Unlike wire.ReadValue, it truncates strings as it reads, since they can have any size.
func readPush(r *bufio.Reader) (parts []cell, err error) {
	const maxParts = 4 // of a pmessage
	kind, count, err := readHeader(r)
	if err != nil || kind != '*' {
		return nil, err
	}
	if count > maxParts {
		return nil, fmt.Errorf("unexpected reply of %d elements", count)
	}
	for range count {
		kind, size, err := readHeader(r)
		if err != nil {
			return nil, err
		}
		if kind != '$' || size < 0 {
			parts = append(parts, cell{Text: strconv.Itoa(size)})
			continue
		}
		text := make([]byte, min(size, maxMessage+1))
		if _, err := io.ReadFull(r, text); err != nil {
			return nil, err
		}
		if _, err := r.Discard(size - len(text) + len("\r\n")); err != nil {
			return nil, err
		}
		part := cellOf(string(text), maxMessage)
		part.Size = size
		parts = append(parts, part)
	}
	return parts, nil
}

// readHeader returns the type byte of a line of RESP, and its number if it has one.
func readHeader(r *bufio.Reader) (kind byte, n int, err error) {
	line, err := r.ReadSlice('\n')
	if err != nil {
		return 0, 0, err
	}
	n, _ = strconv.Atoi(strings.TrimSpace(string(line[1:])))
	return line[0], n, nil
}
