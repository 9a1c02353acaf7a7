package load

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// linkTimeout is how long a source may be silent. By default it sends a PING every 10 s.
const linkTimeout = 60 * time.Second

// markLen is the length of the random mark that ends an RDB file of unknown size.
const markLen = 40

var errNoStream = errors.New("the source does not allow replication: stop the application, and copy the keys with --scan")

func send(c *wire.Conn, args ...string) error {
	if err := c.Send(args...); err != nil {
		return err
	}
	return c.Flush()
}

// psync requests the replication stream from a position, and returns the reply.
func psync(c *wire.Conn, from position) (string, error) {
	if err := send(c, "PSYNC", from.id, strconv.FormatInt(from.offset, 10)); err != nil {
		return "", err
	}
	line, err := readLine(c)
	if strings.HasPrefix(line, "-ERR") || strings.HasPrefix(line, "-NOPERM") {
		err = fmt.Errorf("%w (%s)", errNoStream, line[1:])
	}
	return line, err
}

func parseFullResync(reply string) (position, error) {
	if words := strings.Fields(reply); len(words) >= 3 && words[0] == "+FULLRESYNC" {
		if offset, err := strconv.ParseInt(words[2], 10, 64); err == nil {
			return position{words[1], offset}, nil
		}
	}
	return position{}, fmt.Errorf("the source replied to PSYNC with %q", reply)
}

// readLine skips the empty lines that a source sends while it prepares a snapshot.
func readLine(c *wire.Conn) (string, error) {
	for {
		if err := c.SetReadDeadline(time.Now().Add(linkTimeout)); err != nil {
			return "", err
		}
		line, err := c.Reader().ReadSlice('\n')
		if line = bytes.TrimSpace(line); len(line) > 0 || err != nil {
			return string(line), err
		}
	}
}

// readFileHeader reads the line before the RDB file of a full sync: its size, or its end mark.
func readFileHeader(c *wire.Conn, to *sourceCopy) error {
	line, err := readLine(c)
	if err != nil {
		return err
	}
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok && len(mark) == markLen {
		to.mark = []byte(mark)
	} else if to.size, err = strconv.ParseInt(line[1:], 10, 64); err != nil || line[0] != '$' {
		return fmt.Errorf("the source sent %q instead of an RDB file", line)
	}
	return nil
}

// receiveFile copies the RDB file of a full sync, and its end mark, to the spool.
func receiveFile(c *wire.Conn, to *sourceCopy) error {
	buf := make([]byte, 64<<10)
	var tail []byte // the last markLen bytes
	for left := to.size; to.mark != nil || left > 0; {
		if err := c.SetReadDeadline(time.Now().Add(linkTimeout)); err != nil {
			return err
		}
		want := buf
		if to.mark == nil {
			want = buf[:min(int64(len(buf)), left)]
		} else if have := c.Reader().Buffered(); have > 0 { // never past the mark: commands may follow it
			peek, _ := c.Reader().Peek(have)
			window := append(slices.Clone(tail), peek...)
			if i := bytes.Index(window, to.mark); i >= 0 {
				want = buf[:min(len(buf), i+markLen-len(tail))]
			}
		} else if _, err := c.Reader().Peek(1); err != nil {
			return err
		} else {
			continue
		}
		n, err := c.Reader().Read(want)
		left -= int64(n)
		if _, err := to.Write(want[:n]); err != nil {
			return err
		}
		if err != nil {
			return err
		}
		if to.mark != nil {
			tail = append(tail, want[:n]...)
			tail = slices.Clone(tail[max(0, len(tail)-markLen):])
			if bytes.Equal(tail, to.mark) {
				return nil
			}
		}
	}
	return nil
}
