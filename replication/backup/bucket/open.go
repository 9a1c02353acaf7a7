package bucket

import (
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

// Options of a bucket. The zero value is ready for use.
type Options struct {
	// Logger gets a line when the storage begins to fail, and one when it works again. May be nil.
	Logger *slog.Logger
	// Failing is called with the error of each attempt that will be repeated, and with nil when the
	// storage works again. It must return at once. May be nil.
	Failing func(error)
	// Patience is for how long a call that fails is repeated: until its context ends if it is 0,
	// not at all if it is negative. Somebody who waits at a terminal has little. A storage that has
	// never answered gets a tenth of it: more likely its address is wrong.
	Patience time.Duration
	// Silence is how long an S3 storage may neither take nor send a byte before a request counts as
	// failed; a minute if it is 0.
	Silence time.Duration

	firstWait time.Duration     // before the first repetition; a second if it is 0
	transport http.RoundTripper // replaces the network in tests
}

// Open returns the bucket at a URL. Each of its puts takes 32 MiB of memory at most:
//
//	file:///path
//	s3://bucket/prefix?endpoint=https://host&region=x&role=yes
//
// docs/backup-storage.md has all parameters. Without an endpoint the bucket is Amazon's; without
// a region the storage is asked for it.
//
// Open looks at nothing but the URL and at whether there are credentials: whether the place exists,
// the first call tells (ErrNoBucket). So a node can start while its storage is away.
//
// Credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (and AWS_SESSION_TOKEN), else
// from the AWS credentials file (AWS_SHARED_CREDENTIALS_FILE, AWS_PROFILE), else, and only with
// role=yes, from the role of the machine. They are read again when the storage refuses them.
func Open(rawURL string, o Options) (Bucket, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Silence == 0 {
		o.Silence = time.Minute
	}
	if o.firstWait == 0 {
		o.firstWait = time.Second
	}
	u, err := url.Parse(rawURL)
	if err != nil {
		// The parser's error repeats the URL, which may have a secret in it.
		return nil, fmt.Errorf("the backup URL can't be read: %s", forms)
	}
	if u.User != nil {
		return nil, errors.New("the backup URL has credentials in it: give them as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or in the AWS credentials file")
	}
	r := &retrier{log: o.Logger, failing: o.Failing, patience: o.Patience, firstWait: o.firstWait}
	var p place
	switch u.Scheme {
	case "file":
		p, err = newFolder(u)
	case "s3":
		p, err = newS3(u, o)
	default:
		return nil, fmt.Errorf("the backup URL is of an unknown kind: %s", forms)
	}
	if err != nil {
		return nil, err
	}
	r.place = p.String()
	return &bucket{place: p, retrier: r}, nil
}

const forms = "it is file:///path or s3://bucket/prefix?endpoint=https://host&region=x"

// place is a kind of storage. Its methods try once, but for put, which repeats what it can.
type place interface {
	put(ctx context.Context, t *retrier, name string, r io.Reader, size int64) (time.Time, error)
	get(ctx context.Context, t *retrier, name string, from, n int64) (io.ReadCloser, error)
	list(ctx context.Context, prefix, after string, fn func(Object) error) error
	remove(ctx context.Context, names []string) error
	sweep(ctx context.Context, before time.Time) (int, error)
	String() string
}

// bucket is a place whose calls are repeated, with names that all kinds of storage can keep.
type bucket struct {
	place
	*retrier
}

func (b *bucket) Put(ctx context.Context, name string, r io.Reader, size int64) (time.Time, error) {
	if err := CheckName(name); err != nil {
		return time.Time{}, err
	}
	if size < 0 {
		return time.Time{}, fmt.Errorf("%s: put %s: a size is needed", b, name)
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
				return final{fmt.Errorf("the storage lists %q behind %q, which is not in order", o.Name, after)}
			}
			after = o.Name // a repetition goes on from here
			if CheckName(o.Name) != nil {
				return nil // not ours, as "data/", which web consoles make
			}
			stop = fn(o)
			return stop
		})
		if stop != nil {
			return final{stop}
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
	if len(names) == 0 {
		return nil
	}
	if err := b.do(ctx, func() error { return b.remove(ctx, names) }); err != nil {
		return fmt.Errorf("%s: delete %s: %w", b, some(names), err)
	}
	return nil
}

func some(names []string) string {
	if len(names) == 1 {
		return names[0]
	}
	return fmt.Sprintf("%s and %d more", names[0], len(names)-1)
}

// Sweeper is a bucket that can remove what interrupted puts have left behind.
type Sweeper interface {
	Sweep(ctx context.Context, before time.Time) (int, error)
}

// Sweep removes the parts of puts that began before a time, by the storage's clock, and were never
// ended: temporary files, and incomplete uploads, which S3 storage keeps (and charges for) but
// never shows among the objects (aws s3api list-multipart-uploads does). It returns how many there
// were. Puts that still run must have begun later.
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

// CheckName reports what is wrong with an object's name. Names are parts between slashes; no part
// is empty, begins with a dot, is longer than 200 bytes or has control characters, so that each
// kind of storage can keep it. No name may be another's folder.
func CheckName(name string) error {
	bad := func(why string) error { return fmt.Errorf("object name %q: %s", name, why) }
	if len(name) > 900 || !utf8.ValidString(name) {
		return bad("longer than 900 bytes, or not UTF-8")
	}
	for part := range strings.SplitSeq(name, "/") {
		switch {
		case part == "":
			return bad("empty, or an empty part")
		case part[0] == '.':
			return bad("a part begins with a dot")
		case len(part) > 200:
			return bad("a part is longer than 200 bytes")
		case strings.ContainsFunc(part, func(r rune) bool { return r < ' ' || r == 0x7f || r == '\\' }):
			return bad("a control character or a backslash")
		}
	}
	if !filepath.IsLocal(filepath.FromSlash(name)) {
		return bad("not a name of this system")
	}
	return nil
}
