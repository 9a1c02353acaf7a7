package daemon

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/pprof"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// headerTimeout limits the time to read the headers of an HTTP request.
const headerTimeout = 10 * time.Second

// serveWeb serves HTTP on addr, the value of directive, until the node is closed. It does nothing
// if addr is empty.
func (d *Daemon) serveWeb(directive, addr string, handler http.Handler) error {
	if addr == "" {
		return nil
	}
	ln, err := d.env.Network.Listen(addr)
	if err != nil {
		return fmt.Errorf("%s: %w", directive, err)
	}
	srv := &http.Server{Handler: handler, ReadHeaderTimeout: headerTimeout, IdleTimeout: 5 * time.Minute}
	go func() {
		if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			d.log.Warn("HTTP server failed", "directive", directive, "err", err)
		}
	}()
	d.onClose(func() { _ = srv.Close() })
	return nil
}

// lateHandler responds with 503 until its handler is set. This lets the node bind the port, and
// report a conflict, before a potentially long startup, without making clients wait.
type lateHandler struct{ atomic.Pointer[http.Handler] }

func (l *lateHandler) set(h http.Handler) { l.Store(&h) }

func (l *lateHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h := l.Load(); h != nil {
		(*h).ServeHTTP(w, r)
		return
	}
	http.Error(w, "the node is starting", http.StatusServiceUnavailable)
}

// profiles serves Go's profiles, for go tool pprof.
func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("/debug/pprof/mutex", mutexProfile)
	return mux
}

// mutexSampling is held while contention is sampled, because the rate is global to the process.
var mutexSampling sync.Mutex

// mutexProfile samples lock contention only for the duration of the request, so that it costs
// nothing otherwise. The default duration is that of a CPU profile.
func mutexProfile(w http.ResponseWriter, r *http.Request) {
	if !mutexSampling.TryLock() {
		http.Error(w, "a mutex profile is already in progress", http.StatusConflict)
		return
	}
	defer mutexSampling.Unlock()
	if r.FormValue("seconds") == "" {
		r.Form.Set("seconds", "30")
	}
	r.Form.Del("debug") // the index page sets it, but a profile of an interval has no text format
	const oneIn = 10
	previous := runtime.SetMutexProfileFraction(oneIn)
	defer runtime.SetMutexProfileFraction(previous)
	pprof.Handler("mutex").ServeHTTP(w, r)
}
