package server

import (
	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine"
)

// completionsPerTurn bounds the time that a turn spends on finished reads, each of which
// decompresses a block, and so the delay of requests for cached keys.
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

// submitFetches starts the reads that requests have asked for, and reports whether some have
// already finished.
func (l *loop) submitFetches() (ready bool) {
	f := l.x.fetcher
	if f == nil {
		return false
	}
	f.Submit()
	return f.Ready()
}

// completeFetches resumes the connections whose records have arrived. It runs before the turn takes
// any lock. A connection that is waiting for the log resumes when its replies are sent.
func (l *loop) completeFetches() {
	if f := l.x.fetcher; f != nil && f.Ready() {
		f.Complete(completionsPerTurn, func(g *engine.FetchGroup) {
			if c := g.Owner.(*conn); !c.gone && c.phase == serving {
				l.resumeLater(c)
			}
		})
	}
}
