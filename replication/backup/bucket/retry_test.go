package bucket_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/soak"
)

// proxy forwards requests to a server, and injects faults according to its rule.
type proxy struct {
	mu   sync.Mutex
	n    int
	rule func(n int, w http.ResponseWriter, r *http.Request) bool // reports whether it has responded
}

// privateTransport returns a transport for one test. Closing any httptest.Server closes the idle
// connections of http.DefaultTransport, which can fail a request of a parallel test.
func privateTransport(t *testing.T) *http.Transport {
	transport := new(http.Transport)
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// startProxy puts a proxy in front of a bucket's server, and returns it with the proxied URL.
func startProxy(t *testing.T, inner string, rule func(n int, w http.ResponseWriter, r *http.Request) bool) (*proxy, string) {
	t.Helper()
	u, err := url.Parse(inner)
	if err != nil {
		t.Fatal(err)
	}
	target, err := url.Parse(u.Query().Get("endpoint"))
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.Transport = privateTransport(t)
	forward.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	p := &proxy{rule: rule}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.n++
		n := p.n
		p.mu.Unlock()
		if !p.rule(n, w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return p, buckettest.URL("backups", server.URL)
}

func (p *proxy) requests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.n
}

func refuse(w http.ResponseWriter, status int, code, message string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
	return true
}

// TestRetries checks that calls survive a temporary outage, which is logged once and reported.
func TestRetries(t *testing.T) {
	t.Parallel()
	const bad = 7
	_, address := startProxy(t, buckettest.StartFake(t), func(n int, w http.ResponseWriter, _ *http.Request) bool {
		return n <= bad && refuse(w, http.StatusServiceUnavailable, "SlowDown", "Reduce your request rate.")
	})
	var log bytes.Buffer
	var reported []error
	b := open(t, address, bucket.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), OnRetry: func(err error) { reported = append(reported, err) }})
	put(t, b, "a", "x")
	put(t, b, "b", "x")
	if len(reported) < 2 || reported[len(reported)-1] != nil || !strings.Contains(fmt.Sprint(reported[0]), "Reduce your request rate") {
		t.Errorf("reported errors: %v", reported)
	}
	if lines := strings.Split(strings.TrimSpace(log.String()), "\n"); len(lines) != 2 ||
		!strings.Contains(lines[0], "SlowDown") || !strings.Contains(lines[1], "storage recovered") {
		t.Errorf("log: %s", lines)
	}
}

// TestRetryLimits checks that permanent errors are not retried, and that others are retried until
// the timeout expires or ctx is done. Errors include the storage's message.
func TestRetryLimits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status        int
		code, message string
		want          error
		repeated      bool
	}{
		{401, "Unauthorized", "who are you", bucket.ErrDenied, false},
		{403, "SignatureDoesNotMatch", "the signature is wrong", bucket.ErrDenied, false},
		{404, "XAdminUserNotFound", "no such user", bucket.ErrDenied, false},
		{404, "NoSuchBucket", "the bucket does not exist", bucket.ErrNoBucket, false},
		{400, "MaxVersionsExceeded", "too many versions", bucket.ErrRejected, false},
		{413, "EntityTooLarge", "too large", bucket.ErrRejected, false},
		{400, "RequestTimeout", "too slow", nil, true},
		{409, "OperationAborted", "try again", nil, true},
		{429, "TooManyRequests", "too fast", nil, true},
		{507, "XMinioStorageFull", "the disks are full", bucket.ErrFull, true},
		{500, "InternalError", "we are sorry", nil, true},
	} {
		t.Run(c.code, func(t *testing.T) {
			t.Parallel()
			p, address := startProxy(t, buckettest.StartFake(t), func(_ int, w http.ResponseWriter, _ *http.Request) bool {
				return refuse(w, c.status, c.code, c.message)
			})
			check := func(err error) {
				t.Helper()
				if err == nil || !strings.Contains(err.Error(), c.message) || c.want != nil && !errors.Is(err, c.want) {
					t.Errorf("got %v", err)
				}
			}
			// Without a retry timeout, only the context ends the retries, after the third one.
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			retries := 0
			failing := func(error) {
				if retries++; retries == 3 {
					cancel()
				}
			}
			_, err := open(t, address, bucket.Options{OnRetry: failing}).Put(ctx, "a", strings.NewReader("x"), 1)
			check(err)
			if n := p.requests(); (n > 2) != c.repeated || errors.Is(err, context.Canceled) != c.repeated {
				t.Errorf("%d requests, then %v", n, err)
			}
			_, err = open(t, address, bucket.Options{RetryTimeout: 100 * time.Millisecond}).Put(t.Context(), "a", strings.NewReader("x"), 1)
			check(err)
			check(bucket.WithRetryTimeout(open(t, address, bucket.Options{}), time.Millisecond, nil).Delete(t.Context(), "a", "b"))
		})
	}
}

// TestBrokenDownload checks that a download resumes where its connection broke.
func TestBrokenDownload(t *testing.T) {
	t.Parallel()
	inner := buckettest.StartFake(t)
	data := pattern(1 << 20)
	var ranges []string
	_, address := startProxy(t, inner, func(_ int, w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || strings.HasSuffix(r.URL.Path, "/") {
			return false
		}
		if ranges = append(ranges, r.Header.Get("Range")); len(ranges) > 3 {
			return false
		}
		var from int
		_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &from)
		w.Header().Set("Content-Length", fmt.Sprint(len(data)-from))
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = w.Write(data[from : from+100_000])
		panic(http.ErrAbortHandler)
	})
	b := open(t, address, bucket.Options{})
	if _, err := open(t, inner, bucket.Options{}).Put(t.Context(), "a", bytes.NewReader(data), int64(len(data))); err != nil {
		t.Fatal(err)
	}
	got, err := read(t.Context(), b, "a", 0, -1)
	if err != nil || !bytes.Equal(got, data) {
		t.Fatalf("got %d bytes, %v", len(got), err)
	}
	if len(ranges) != 4 || ranges[3] == "" {
		t.Errorf("ranges: %q", ranges)
	}
}

// TestLostResponses drops the response to each request of a multipart upload once, after the
// storage has executed it.
func TestLostResponses(t *testing.T) {
	t.Parallel()
	inner := buckettest.StartFake(t)
	u, err := url.Parse(inner)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	seen := map[string]bool{}
	transport := privateTransport(t)
	_, address := startProxy(t, inner, func(_ int, _ http.ResponseWriter, r *http.Request) bool {
		key := r.Method + r.URL.Path + r.URL.Query().Get("partNumber") + fmt.Sprint(r.URL.Query().Has("uploads"))
		mu.Lock()
		again := seen[key]
		seen[key] = true
		mu.Unlock()
		if again || r.Method == http.MethodGet || r.Method == http.MethodHead {
			return false
		}
		forwarded := r.Clone(r.Context())
		forwarded.RequestURI = ""
		forwarded.URL.Scheme = "http"
		forwarded.URL.Host = strings.TrimPrefix(u.Query().Get("endpoint"), "http://")
		answer, err := transport.RoundTrip(forwarded)
		if err != nil {
			t.Error(err)
		} else {
			_, _ = io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
		}
		panic(http.ErrAbortHandler)
	})
	b := open(t, address, bucket.Options{})
	data := pattern(soak.Size(17<<20, 33<<20))
	if _, err := b.Put(t.Context(), "a", bytes.NewReader(data), int64(len(data))); err != nil {
		t.Fatal(err)
	}
	if got, err := read(t.Context(), b, "a", 0, -1); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("got %d bytes, %v", len(got), err)
	}
}

// TestSilentStorage checks that a request without a response fails.
func TestSilentStorage(t *testing.T) {
	t.Parallel()
	_, address := startProxy(t, buckettest.StartFake(t), func(n int, _ http.ResponseWriter, r *http.Request) bool {
		if n > 1 {
			return false
		}
		_, _ = io.Copy(io.Discard, r.Body) // otherwise the server misses the disconnect
		<-r.Context().Done()
		return true
	})
	b := open(t, address, bucket.Options{IdleTimeout: 200 * time.Millisecond})
	put(t, b, "a", "x")
}

// TestObjectLock checks that Content-MD5 is sent only to buckets with object lock, which require
// it.
func TestObjectLock(t *testing.T) {
	t.Parallel()
	p, address := startProxy(t, buckettest.StartFake(t), func(_ int, w http.ResponseWriter, r *http.Request) bool {
		return r.Method == http.MethodPut && r.Header.Get("Content-Md5") == "" && refuse(w, http.StatusBadRequest, "InvalidRequest",
			"Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters")
	})
	b := open(t, address, bucket.Options{RetryTimeout: -1})
	put(t, b, "a", "x")
	before := p.requests()
	put(t, b, "b", "x")
	if n := p.requests() - before; n != 1 {
		t.Errorf("got %d requests for the second object, want 1", n)
	}
	data := pattern(17 << 20)
	if _, err := b.Put(t.Context(), "c", bytes.NewReader(data), int64(len(data))); err != nil {
		t.Error(err)
	}
}

// TestSingleDeletes checks the fallback from multi-object deletion, and that a rejected object does
// not retain the others.
func TestSingleDeletes(t *testing.T) {
	t.Parallel()
	for _, status := range []int{400, 403, 404, 405, 500, 501} {
		_, address := startProxy(t, buckettest.StartFake(t), func(_ int, w http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, "/a") {
				return refuse(w, http.StatusBadRequest, "MaxVersionsExceeded", "no")
			}
			return r.URL.Query().Has("delete") && refuse(w, status, "Unknown", "no")
		})
		b := open(t, address, bucket.Options{RetryTimeout: -1})
		all := strings.Split("abcdefghijklmnopqrst", "")
		for _, name := range all {
			put(t, b, name, "x")
		}
		if err := b.Delete(t.Context(), all...); !errors.Is(err, bucket.ErrRejected) || fmt.Sprint(names(t, b)) != "[a]" {
			t.Errorf("status %d: %v remain, %v", status, names(t, b), err)
		}
	}
}
