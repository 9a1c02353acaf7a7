package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"
)

// Options configures a bucket. The zero value is ready for use.
type Options struct {
	// Logger receives a message when the storage starts failing and when it recovers. It may be
	// nil.
	Logger *slog.Logger
	// OnRetry is called with the error of each attempt that will be retried, and with nil when the
	// storage recovers. It must not block, and may be nil.
	OnRetry func(error)
	// RetryTimeout is how long a failing call is retried: until its context is done if 0, and not
	// at all if negative. Interactive commands should use a short timeout. Until the storage has
	// responded once, only a tenth of the timeout applies, because a wrong address is the more
	// likely cause.
	RetryTimeout time.Duration
	// IdleTimeout is how long S3 storage may neither accept nor send a byte before a request fails;
	// one minute if 0.
	IdleTimeout time.Duration

	firstWait time.Duration     // delay before the first retry; one second if 0
	transport http.RoundTripper // replaces the network in tests
}

// Open returns the bucket at a URL of one of these forms:
//
//	file:///path
//	s3://bucket/prefix?endpoint=https://host&region=x&role=yes
//
// docs/guides/backup-storage.md lists all parameters. The default endpoint is Amazon S3. If no
// region is given, it is requested from the storage. Each Put uses at most 32 MiB of memory.
//
// Open checks only the URL and the presence of credentials, so that a node can start while its
// storage is unreachable. If the bucket does not exist, the first call returns ErrNoBucket.
//
// Credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (and AWS_SESSION_TOKEN), then
// from the AWS credentials file (AWS_SHARED_CREDENTIALS_FILE, AWS_PROFILE), and then, only with
// role=yes, from the machine's IAM role. They are reloaded when the storage rejects them.
func Open(rawURL string, o Options) (Bucket, error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.IdleTimeout = cmp.Or(o.IdleTimeout, time.Minute)
	o.firstWait = cmp.Or(o.firstWait, time.Second)
	u, err := url.Parse(rawURL)
	if err != nil {
		// The parser's error quotes the URL, which may contain a secret.
		return nil, fmt.Errorf("the backup URL is malformed: %s", urlForms)
	}
	if u.User != nil {
		return nil, errors.New("the backup URL must not contain credentials; provide them as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or in the AWS credentials file")
	}
	r := &retrier{log: o.Logger, onRetry: o.OnRetry, timeout: o.RetryTimeout, firstWait: o.firstWait}
	var p backend
	switch u.Scheme {
	case "file":
		p, err = newDirBackend(u)
	case "s3":
		p, err = newS3(u, o)
	default:
		return nil, fmt.Errorf("the backup URL has an unsupported scheme: %s", urlForms)
	}
	if err != nil {
		return nil, err
	}
	r.url = p.String()
	return &bucket{backend: p, retrier: r}, nil
}

const urlForms = "use file:///path or s3://bucket/prefix?endpoint=https://host&region=x"

// backend is a kind of storage. Its methods make a single attempt, except put, which retries where
// possible.
type backend interface {
	put(ctx context.Context, t *retrier, name string, r io.Reader, size int64) (time.Time, error)
	get(ctx context.Context, t *retrier, name string, from, n int64) (io.ReadCloser, error)
	list(ctx context.Context, prefix, after string, fn func(Object) error) error
	remove(ctx context.Context, names []string) error
	sweep(ctx context.Context, before time.Time) (int, error)
	String() string
}

// bucket wraps a backend with retries, and restricts names to those that every backend supports.
type bucket struct {
	backend
	*retrier
}

func (b *bucket) Put(ctx context.Context, name string, r io.Reader, size int64) (time.Time, error) {
	if err := CheckName(name); err != nil {
		return time.Time{}, err
	}
	if size < 0 {
		return time.Time{}, fmt.Errorf("%s: put %s: size must not be negative", b, name)
	}
	at, err := b.put(ctx, b.retrier, name, r, size)
	if err != nil {
		return time.Time{}, fmt.Errorf("%s: put %s: %w", b, name, err)
	}
	return at, nil
}

func (b *bucket) Get(ctx context.Context, name string, from, n int64) (io.ReadCloser, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	var body io.ReadCloser
	err := b.do(ctx, func() (err error) {
		body, err = b.get(ctx, b.retrier, name, max(from, 0), n)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s: get %s: %w", b, name, err)
	}
	return body, nil
}

func (b *bucket) List(ctx context.Context, prefix, after string, fn func(Object) error) error {
	var stop error
	err := b.do(ctx, func() error {
		err := b.list(ctx, prefix, after, func(o Object) error {
			if o.Name <= after {
				return permanentError{fmt.Errorf("the storage listed %q after %q, which is out of order", o.Name, after)}
			}
			after = o.Name // a retry resumes from here
			if CheckName(o.Name) != nil {
				return nil // not a backup object, such as a "data/" marker from a web console
			}
			stop = fn(o)
			return stop
		})
		if stop != nil {
			return permanentError{stop}
		}
		return err
	})
	switch {
	case stop != nil:
		return stop
	case err != nil:
		return fmt.Errorf("%s: list %s: %w", b, prefix, err)
	}
	return nil
}

func (b *bucket) Delete(ctx context.Context, names ...string) error {
	for _, name := range names {
		if err := CheckName(name); err != nil {
			return err
		}
	}
	// Not all storage supports multi-object deletion, and each kind reports that differently.
	if len(names) > 1 && b.remove(ctx, names) == nil {
		b.succeeded(false)
		return nil
	}
	return b.each(ctx, "delete", names, func(ctx context.Context, name string) error { return b.remove(ctx, []string{name}) })
}

// Sweeper is implemented by buckets that can remove the leftovers of interrupted uploads.
type Sweeper interface {
	Sweep(ctx context.Context, before time.Time) (int, error)
}

// Sweep removes unfinished uploads that started before the given time, by the storage's clock, and
// returns their number. These are temporary files and incomplete multipart uploads, which S3
// storage retains and bills for but does not list as objects (see aws s3api
// list-multipart-uploads). Uploads that are still running must have started after that time.
func Sweep(ctx context.Context, b Bucket, before time.Time) (int, error) {
	if s, ok := b.(Sweeper); ok {
		return s.Sweep(ctx, before)
	}
	return 0, nil
}

func (b *bucket) Sweep(ctx context.Context, before time.Time) (int, error) {
	total := 0
	err := b.do(ctx, func() error {
		n, err := b.sweep(ctx, before)
		total += n
		return err
	})
	if err != nil {
		return total, fmt.Errorf("%s: remove incomplete uploads: %w", b, err)
	}
	return total, nil
}

// CheckName returns an error unless every backend can store an object of this name. A name consists
// of slash-separated components. No component may be empty, start with a dot, exceed 200 bytes or
// contain control characters. No name may be a parent directory of another.
func CheckName(name string) error {
	bad := func(why string) error { return fmt.Errorf("object name %q: %s", name, why) }
	if len(name) > 900 || !utf8.ValidString(name) {
		return bad("longer than 900 bytes, or not UTF-8")
	}
	for part := range strings.SplitSeq(name, "/") {
		switch {
		case part == "":
			return bad("empty, or has an empty component")
		case part[0] == '.':
			return bad("a component starts with a dot")
		case len(part) > 200:
			return bad("a component is longer than 200 bytes")
		case strings.ContainsFunc(part, func(r rune) bool { return r < ' ' || r == 0x7f || r == '\\' }):
			return bad("contains a control character or a backslash")
		}
	}
	if !filepath.IsLocal(filepath.FromSlash(name)) {
		return bad("not a valid file name on this system")
	}
	return nil
}
