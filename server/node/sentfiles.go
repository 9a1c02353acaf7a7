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

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/replication/throttle"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/resp"
)

// SentFiles sends files one after the other: each keeps on the disk what compactions have replaced
// meanwhile, and takes memory.
type SentFiles struct {
	turn   chan struct{}
	ctx    context.Context
	cancel context.CancelFunc
}

func newSentFiles() *SentFiles {
	s := &SentFiles{turn: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Send sends a file when its turn has come.
func (s *SentFiles) Send(n *Node, f *SentFile) (w rdb.Written, err error) {
	ctx, cancel := context.WithCancelCause(s.ctx)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() { _ = f.conn.Close() })()
	f.ctx = ctx
	waiting.Go(func() { f.keepWaiting(ctx, cancel) })
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return w, context.Cause(ctx)
	}
	var fs vfs.FS
	if n.StoreOptions != nil {
		fs = n.StoreOptions().FS
	}
	still, err := rdb.TakeStill(ctx, n.CurrentStore(), fs)
	if err != nil {
		return w, err
	}
	w, err = rdb.WriteFileAs(ctx, f, still.Store, f.format)
	if err == nil {
		_, err = f.Write([]byte(f.mark))
	}
	return w, errors.Join(err, still.Close())
}

// Close ends what the node sends to others.
func (r *Replication) Close() error {
	r.Files.cancel()
	return r.Manager.Close()
}

// SentFile is a file on its way to a client.
type SentFile struct {
	conn    net.Conn
	format  rdb.Format
	timeout time.Duration // for a piece
	pace    *throttle.Throttle
	mark    string // stands before the file and behind it
	ctx     context.Context

	mu    sync.Mutex
	begun bool
}

// NewSentFile is a file for the peer at the other end of conn.
func NewSentFile(conn net.Conn, conf *config.Config) *SentFile {
	var mark [20]byte
	_, _ = rand.Read(mark[:])
	return &SentFile{
		conn: conn, format: rdb.Format(conf.RDBExportFormat()), timeout: conf.ReplTimeout(),
		pace: throttle.New(conf.ReplSyncBandwidth), mark: hex.EncodeToString(mark[:]),
	}
}

// SendAll sends a file that is complete in memory.
func (f *SentFile) SendAll(ctx context.Context, file []byte) error {
	defer context.AfterFunc(ctx, func() { _ = f.conn.Close() })()
	f.ctx = ctx
	_, err := f.Write(append(file, f.mark...))
	return err
}

// Write sends a piece of the file, the first one behind the mark.
func (f *SentFile) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.begun {
		f.begun = true
		if _, err := f.put([]byte("$EOF:" + f.mark + "\r\n")); err != nil {
			return 0, err
		}
	}
	n, err := f.put(p)
	if err == nil {
		err = f.pace.Wait(f.ctx, n)
	}
	return n, err
}

func (f *SentFile) put(p []byte) (int, error) {
	if err := f.conn.SetWriteDeadline(time.Now().Add(f.timeout)); err != nil {
		return 0, err
	}
	return f.conn.Write(p)
}

// Refuse tells the client why it gets no file, unless it is in the midst of the file: then the mark
// is missing.
func (f *SentFile) Refuse(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.begun {
		_, _ = f.put(append(resp.AppendSingleLine([]byte("-"), text), "\r\n"...))
	}
}

// waitingSign is how often a client that waits for its file is told to go on.
const waitingSign = time.Second

// keepWaiting sends newlines until the file begins, and gives up when the client is gone.
func (f *SentFile) keepWaiting(ctx context.Context, giveUp context.CancelCauseFunc) {
	tick := time.NewTicker(waitingSign)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		f.mu.Lock()
		begun, err := f.begun, error(nil)
		if !begun {
			_, err = f.put([]byte("\n"))
		}
		f.mu.Unlock()
		if err != nil {
			giveUp(err)
		}
		if begun || err != nil {
			return
		}
	}
}
