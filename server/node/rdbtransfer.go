package node

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/replication/throttle"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/resp"
)

// RDBSender sends RDB files to clients one at a time, because each transfer uses memory and keeps
// files that compactions have replaced on disk.
type RDBSender struct {
	turn    chan struct{}
	exports chan struct{} // see WithSnapshot
	ctx     context.Context
	cancel  context.CancelFunc
}

func newRDBSender() *RDBSender {
	s := &RDBSender{turn: make(chan struct{}, 1), exports: make(chan struct{}, maxExports)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Send waits for earlier transfers and then sends an RDB file of the node's data.
func (s *RDBSender) Send(n *Node, f *RDBTransfer) (w rdb.FileStats, err error) {
	ctx, cancel := context.WithCancelCause(s.ctx)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() { _ = f.conn.Close() })()
	f.ctx = ctx
	waiting.Go(func() { f.sendKeepalives(ctx, cancel) })
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return w, context.Cause(ctx)
	}
	still, err := rdb.TakeSnapshot(ctx, n.CurrentStore(), n.storeFS())
	if err != nil {
		return w, err
	}
	write := rdb.WriteFileAs
	if f.partial {
		write = rdb.WritePartialFile
	}
	if w, err = write(ctx, f, still.Store, f.format); err == nil {
		_, err = f.Write([]byte(f.mark))
	}
	return w, errors.Join(err, still.Close())
}

// storeFS returns the file system of the store, or nil for the operating system's.
func (n *Node) storeFS() vfs.FS {
	if n.StoreOptions == nil {
		return nil
	}
	return n.StoreOptions().FS
}

// maxExports limits the snapshots that exports hold. Exports do not take turns, because each needs
// snapshots of all shards at once.
const maxExports = 4

// WithSnapshot prepares a snapshot for the export on conn, and calls fn with it. The connection is
// closed, and fn's context canceled, when the node stops.
func (n *Node) WithSnapshot(conn net.Conn, fn func(context.Context, *rdb.PendingSnapshot) error) (err error) {
	s := n.Replication.RDB
	defer context.AfterFunc(s.ctx, func() { _ = conn.Close() })()
	select {
	case s.exports <- struct{}{}:
		defer func() { <-s.exports }()
	default:
		return cluster.TryAgain("Too many exports are running")
	}
	pending, err := rdb.PrepareSnapshot(s.ctx, n.CurrentStore(), n.storeFS())
	if err != nil {
		return err
	}
	return errors.Join(fn(s.ctx, pending), pending.Close())
}

// Close stops replication and all RDB transfers.
func (r *Replication) Close() error {
	r.RDB.cancel()
	return r.Manager.Close()
}

// RDBTransfer is an RDB file being sent to a client.
type RDBTransfer struct {
	conn    net.Conn
	format  rdb.Format
	partial bool
	timeout time.Duration // per write
	limiter *throttle.Throttle
	mark    string // EOF marker, sent before and after the file
	ctx     context.Context

	mu      sync.Mutex
	started bool
}

// NewRDBTransfer creates a transfer to the client on conn.
func NewRDBTransfer(conn net.Conn, conf *config.Config) *RDBTransfer {
	var mark [20]byte
	_, _ = rand.Read(mark[:])
	return &RDBTransfer{
		conn: conn, format: rdb.Format(conf.RDBExportFormat()), partial: conf.RDBExportPartial(), timeout: conf.ReplTimeout(),
		limiter: throttle.New(conf.ReplSyncBandwidth), mark: hex.EncodeToString(mark[:]),
	}
}

// SendAll sends a complete file from memory.
func (f *RDBTransfer) SendAll(ctx context.Context, file []byte) error {
	defer context.AfterFunc(ctx, func() { _ = f.conn.Close() })()
	f.ctx = ctx
	_, err := f.Write(append(file, f.mark...))
	return err
}

// Write sends part of the file. The first call sends the EOF marker first.
func (f *RDBTransfer) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.started {
		f.started = true
		if _, err := f.put([]byte("$EOF:" + f.mark + "\r\n")); err != nil {
			return 0, err
		}
	}
	n, err := f.put(p)
	if err == nil {
		err = f.limiter.Wait(f.ctx, n)
	}
	return n, err
}

func (f *RDBTransfer) put(p []byte) (int, error) {
	if err := f.conn.SetWriteDeadline(time.Now().Add(f.timeout)); err != nil {
		return 0, err
	}
	return f.conn.Write(p)
}

// Fail sends the client an error reply. If the file has already started, it sends nothing, and the
// client detects the failure by the missing EOF marker.
func (f *RDBTransfer) Fail(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.started {
		_, _ = f.put(append(resp.AppendSingleLine([]byte("-"), text), "\r\n"...))
	}
}

// keepaliveInterval is how often a client that is waiting for its file is sent a newline.
const keepaliveInterval = time.Second

// sendKeepalives sends newlines until the file starts, and cancels the transfer if the client has
// disconnected.
func (f *RDBTransfer) sendKeepalives(ctx context.Context, giveUp context.CancelCauseFunc) {
	tick := time.NewTicker(keepaliveInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		f.mu.Lock()
		started, err := f.started, error(nil)
		if !started {
			_, err = f.put([]byte("\n"))
		}
		f.mu.Unlock()
		if err != nil {
			giveUp(err)
		}
		if started || err != nil {
			return
		}
	}
}
