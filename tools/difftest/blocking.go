package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// runBlock runs a blocking scenario on both servers and compares the final reply to each command.
func (c *comparison) runBlock(s step) (*difference, error) {
	redis, err := c.redis.runBlock(s)
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	cairn, err := c.cairn.runBlock(s)
	if err != nil {
		return nil, fmt.Errorf("cairn: %w", err)
	}
	if slices.Equal(redis, cairn) {
		return nil, nil
	}
	return &difference{0, s, strings.Join(redis, " "), strings.Join(cairn, " ")}, nil
}

// runBlock returns the replies to the blocking commands, followed by the replies to the writes.
// Commands that are still blocked after the writes are timed out with CLIENT UNBLOCK.
func (s *server) runBlock(st step) (replies []string, err error) {
	writer, err := s.node.Dial()
	if err != nil {
		return nil, err
	}
	defer writer.Close()
	for _, args := range st.Begin {
		if _, err := writer.Must(args...); err != nil {
			return nil, err
		}
	}
	before, err := blockedClients(writer)
	if err != nil {
		return nil, err
	}
	var waiting []*waiter
	defer func() {
		for _, w := range waiting {
			w.conn.Close()
		}
	}()
	for _, args := range st.Wait {
		w, err := s.startWaiter(args)
		if err != nil {
			return nil, err
		}
		waiting = append(waiting, w)
		if err := w.settle(writer, before+countBlocked(waiting)); err != nil {
			return nil, err
		}
	}
	var written []string
	for _, args := range st.Write {
		v, err := writer.Do(args...)
		if err != nil {
			return nil, err
		}
		written = append(written, v.String())
	}
	for _, w := range waiting {
		if w.reply == nil {
			if err := s.unblock(w.id); err != nil {
				return nil, err
			}
			if err := w.receive(); err != nil {
				return nil, err
			}
		}
		replies = append(replies, w.reply.String())
	}
	return append(replies, written...), nil
}

// waiter is a connection whose command may block.
type waiter struct {
	conn  *wire.Conn
	id    string
	reply *wire.Value // nil while blocked
	done  chan error
	value wire.Value
}

func (s *server) startWaiter(args []string) (*waiter, error) {
	conn, err := s.node.Dial()
	if err != nil {
		return nil, err
	}
	id, err := conn.Must("CLIENT", "ID")
	if err != nil {
		return nil, err
	}
	w := &waiter{conn: conn, id: id.Text, done: make(chan error, 1)}
	if err := conn.Send(args...); err != nil {
		return nil, err
	}
	if err := conn.Flush(); err != nil {
		return nil, err
	}
	go func() {
		v, err := conn.Receive()
		w.value = v
		w.done <- err
	}()
	return w, nil
}

// receive waits for the reply.
func (w *waiter) receive() error {
	err := <-w.done
	w.reply = &w.value
	return err
}

// settle waits until the command has been answered or count clients are blocked.
func (w *waiter) settle(admin *wire.Conn, count int) error {
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); {
		select {
		case err := <-w.done:
			w.reply = &w.value
			return err
		default:
		}
		if n, err := blockedClients(admin); err != nil || n == count {
			return err
		}
	}
	return fmt.Errorf("client %s neither got a reply nor blocked", w.id)
}

// countBlocked returns the number of waiters without a reply.
func countBlocked(all []*waiter) (n int) {
	for _, w := range all {
		if w.reply == nil {
			n++
		}
	}
	return n
}

func blockedClients(c *wire.Conn) (n int, err error) {
	v, err := c.Must("INFO", "clients")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(v.Text, "blocked_clients:")
	_, err = fmt.Sscanf(rest, "%d", &n)
	return n, err
}
