package bucket

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
)

// newTransport is the library's with two additions: connections on which nothing moves fail, and
// the time of answers can be had.
func newTransport(secure bool, o Options) (*clocked, error) {
	if o.transport != nil {
		return &clocked{RoundTripper: o.transport}, nil
	}
	silence := o.Silence
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	dial := (&net.Dialer{Timeout: min(silence, 30*time.Second), KeepAlive: 30 * time.Second}).DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &watched{c, silence}, nil
	}
	t.ResponseHeaderTimeout = silence
	return &clocked{RoundTripper: t}, nil
}

// watched is a connection that fails when the other side takes and sends nothing for a while, as a
// server does that hangs: TCP alone would wait for ever.
type watched struct {
	net.Conn
	silence time.Duration
}

func (w *watched) Read(p []byte) (int, error) {
	_ = w.Conn.SetReadDeadline(time.Now().Add(w.silence))
	return w.Conn.Read(p)
}

func (w *watched) Write(p []byte) (int, error) {
	// The answer is waited for since before: a read that is under way gets as much time, too.
	_ = w.Conn.SetDeadline(time.Now().Add(w.silence))
	return w.Conn.Write(p)
}

// clocked notes the time by the storage's clock for requests whose context asks for it.
type clocked struct {
	http.RoundTripper
	skew atomic.Int64 // how far the storage's clock was ahead at the last answer, in ns
}

type clockKey struct{}

// withClock returns a context whose requests set the time.
func withClock(ctx context.Context, at *time.Time) context.Context {
	return context.WithValue(ctx, clockKey{}, at)
}

func (c *clocked) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := c.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	now, err := http.ParseTime(answer.Header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	c.skew.Store(int64(time.Until(now)))
	if at, ok := r.Context().Value(clockKey{}).(*time.Time); ok {
		*at = now
	}
	return answer, nil
}
