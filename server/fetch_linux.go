package server

import (
	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine"
)

// completionsPerTurn limits the completed reads handled per loop iteration. Each decompresses a
// block, which delays requests for cached keys.
const completionsPerTurn = 32

func (l *loop) openFetcher() error {
	f, err := engine.NewFetcher(l.srv.conf.DiskReads(), l.notify)
	if f == nil {
		return err
	}
	l.x.fetcher, l.srv.node.DiskReads = f, f.Method()
	if f.Fd() < 0 {
		return nil
	}
	return l.ctl(unix.EPOLL_CTL_ADD, f.Fd(), 0, unix.EPOLLIN|unix.EPOLLET)
}

func (l *loop) closeFetcher() {
	if l.x.fetcher != nil {
		l.x.fetcher.Close()
		l.x.fetcher = nil
	}
}

// submitFetches submits the requested reads and reports whether any have already completed.
func (l *loop) submitFetches() (ready bool) {
	f := l.x.fetcher
	if f == nil {
		return false
	}
	f.Submit()
	return f.Ready()
}

// completeFetches resumes the connections whose records have arrived. It runs before the iteration
// takes any lock. A connection that is waiting for the log resumes when its replies are sent.
func (l *loop) completeFetches() {
	if f := l.x.fetcher; f != nil && f.Ready() {
		f.Complete(completionsPerTurn, func(g *engine.FetchGroup) {
			if c := g.Owner.(*conn); !c.removed && c.phase == serving {
				l.resumeLater(c)
			}
		})
	}
}
