package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// keyWatch reports the keys that change on one side, through the invalidations of client-side
// caching. Without it, a write that is not in the replication stream would undo a comparison
// unnoticed.
type keyWatch struct {
	// prepare exempts a connection, which uses RESP3, from the server's idle timeout.
	prepare func(*wire.Conn) error
	keys    remote.Side
	changed func(name string)
	// changedAll is called if any key may have changed: after a flush or a lost connection.
	changedAll func()

	nodes []*watchedNode
	wg    sync.WaitGroup
}

type watchedNode struct {
	conn  *wire.Conn
	pongs chan struct{} // closed when the connection has ended
}

var errUnwatchable = errors.New("does not report changes")

// subscribe is keyWatch.prepare for a source. The output buffer limit of subscribers also protects
// the source's memory if this process stalls.
func subscribe(conn *wire.Conn) error {
	_, err := conn.Must("SUBSCRIBE", "__redis__:invalidate")
	return err
}

// start replaces the watched nodes.
func (w *keyWatch) start(ctx context.Context, side wire.Endpoint, addrs []string) error {
	w.stop()
	track := []string{"CLIENT", "TRACKING", "ON", "BCAST"}
	if prefix := w.keys.Prefix(); prefix != "" {
		track = append(track, "PREFIX", prefix)
	}
	for _, addr := range addrs {
		conn, err := side.Dial(ctx, addr)
		if err != nil {
			return err
		}
		detach := conn.CloseOnDone(ctx)
		if _, err = conn.Must("HELLO", "3"); err == nil {
			err = w.prepare(conn)
		}
		if err == nil {
			_, err = conn.Must(track...)
		}
		if detach(); err != nil {
			_ = conn.Close()
			return fmt.Errorf("%w (%w)", errUnwatchable, err)
		}
		conn.Timeout = 0
		_ = conn.SetDeadline(time.Time{}) // Receive reports a closed connection
		n := &watchedNode{conn: conn, pongs: make(chan struct{}, 1)}
		w.nodes = append(w.nodes, n)
		w.wg.Go(func() { w.receive(n) })
	}
	return nil
}

func (w *keyWatch) receive(n *watchedNode) {
	defer close(n.pongs)
	defer w.changedAll()
	for {
		switch v, err := n.conn.Receive(); {
		case err != nil:
			return
		case v.Kind != '>':
			n.pongs <- struct{}{}
		case len(v.Elems) != 2 || v.Elems[1].Null:
			w.changedAll()
		default:
			for _, name := range w.keys.Names(v.Elems[1].Strings()) {
				w.changed(name)
			}
		}
	}
}

// sync waits until the changes that the servers have acknowledged so far have been reported.
func (w *keyWatch) sync(ctx context.Context) error {
	for _, n := range w.nodes {
		if send(n.conn, "PING") != nil {
			_ = n.conn.Close()
		}
		select {
		case <-n.pongs:
		case <-ctx.Done():
			w.stop()
			return context.Cause(ctx)
		case <-time.After(replyTimeout):
			w.stop()
			return fmt.Errorf("no reply from %s", n.conn.RemoteAddr())
		}
	}
	return nil
}

func (w *keyWatch) stop() {
	for _, n := range w.nodes {
		_ = n.conn.Close()
	}
	w.wg.Wait()
	w.nodes = nil
}
