package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// headerTimeout bounds how long a request over HTTP may take to arrive.
const headerTimeout = 10 * time.Second

// serveWeb serves by HTTP on the address that a directive names; close ends it. An empty address
// serves nothing.
func serveWeb(directive, addr string, handler http.Handler, log *slog.Logger) (close func(), err error) {
	if addr == "" {
		return func() {}, nil
	}
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", directive, err)
	}
	srv := &http.Server{Handler: handler, ReadHeaderTimeout: headerTimeout, IdleTimeout: 5 * time.Minute}
	go func() {
		if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			log.Warn("HTTP is not served any more", "directive", directive, "error", err)
		}
	}()
	return func() { _ = srv.Close() }, nil
}

// lateHandler answers that the node starts until there is a handler, so that a taken port is told
// before a start that may take long, and a client that asks meanwhile need not wait.
type lateHandler struct{ atomic.Pointer[http.Handler] }

func (l *lateHandler) set(h http.Handler) { l.Store(&h) }

func (l *lateHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h := l.Load(); h != nil {
		(*h).ServeHTTP(w, r)
		return
	}
	http.Error(w, "the node is starting", http.StatusServiceUnavailable)
}
