package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// s3 keeps objects in S3-compatible storage. It asks for no more than what all makers have: whole
// and multipart puts with plain signatures, ranges, listings of version 2, and deletions.
type s3 struct {
	core   *minio.Core
	creds  *credentials.Credentials
	bucket string
	prefix string // empty, or ends in a slash
	url    string
	params s3Params
	clock  *clocked
	secure bool
	md5    atomic.Bool // the storage wants Content-MD5, as Amazon's does for buckets with object lock
}

// The library waits after its last attempt, too, and forgets its error if the context ends then.
func init() { minio.DefaultRetryUnit = 0 }

const amazon = "https://s3.amazonaws.com"

func newS3(u *url.URL, o Options) (place, error) {
	s := &s3{bucket: u.Host, prefix: strings.Trim(u.Path, "/")}
	if s3utils.CheckValidBucketName(s.bucket) != nil || strings.Contains(s.bucket, ":") {
		return nil, errors.New("the backup URL has no valid bucket name behind s3://; the storage's address is its endpoint")
	}
	if s.prefix != "" {
		if err := CheckName(s.prefix); err != nil {
			return nil, fmt.Errorf("the backup URL's prefix: %w", err)
		}
		s.prefix += "/"
	}
	var err error
	if s.params, err = parseS3Params(u); err != nil {
		return nil, err
	}
	s.url = (&url.URL{Scheme: "s3", Host: s.bucket, Path: "/" + strings.TrimSuffix(s.prefix, "/")}).String() + s.params.query()
	host, err := url.Parse(cmp.Or(s.params.endpoint, amazon))
	if err != nil || host.User != nil || host.Host == "" || strings.Trim(host.Path, "/") != "" || host.RawQuery != "" ||
		host.Scheme != "https" && host.Scheme != "http" {
		return nil, errors.New("the backup URL's endpoint has to be https://host or https://host:port, without credentials") // which it may show
	}
	s.secure = host.Scheme == "https"
	s.creds = credentials.New(&keys{role: s.params.role})
	if !s.params.role {
		if _, err := s.creds.GetWithContext(nil); err != nil {
			return nil, err
		}
	}
	if s.clock, err = newTransport(s.secure, o); err != nil {
		return nil, err
	}
	s.core, err = minio.NewCore(host.Host, &minio.Options{
		Creds: s.creds, Secure: s.secure, Region: s.params.region, Transport: s.clock,
		BucketLookup: addressingStyles[s.params.style],
		MaxRetries:   1, // retrier repeats
	})
	if err != nil {
		return nil, fmt.Errorf("the backup URL's endpoint: %w", err)
	}
	s.core.SetAppInfo("cairn", "backup")
	if s.params.endpoint != "" {
		// The library replaces Amazon's endpoints by dual-stack ones, which a VPC may not reach.
		s.core.SetS3EnableDualstack(strings.Contains(host.Hostname(), "dualstack"))
	}
	if s.params.lock != "" {
		s.md5.Store(true)
	}
	if !s.params.asOf.IsZero() {
		return &s3AsOf{s3: s}, nil
	}
	return s, nil
}

func (s *s3) String() string { return s.url }

// errDropped: somebody has removed an upload before its end, as Sweep does with old ones.
var errDropped = errors.New("the storage has dropped the upload")

// explain turns the library's errors into the package's, with the storage's own words.
func (s *s3) explain(err error) error {
	if u, ok := err.(*url.Error); ok { // its text repeats the whole address
		return u.Err
	}
	var r minio.ErrorResponse
	if !errors.As(err, &r) {
		return err
	}
	words := strings.TrimSpace(r.Message)
	if r.Code != "" && !strings.HasPrefix(words, r.Code) {
		words = r.Code + ": " + words
	}
	var kind error
	switch {
	case r.Code == "XAdminUserNotFound": // versitygw says 404 to an unknown key
		kind = ErrDenied
	case r.Code == "NoSuchUpload":
		return final{fmt.Errorf("%w (%s)", errDropped, words)}
	case r.Code == "InvalidObjectState":
		kind = ErrArchived
	case r.StatusCode == http.StatusNotImplemented:
		kind = errors.ErrUnsupported
	case r.Code == "ObjectLocked", strings.Contains(r.Message, "WORM protected"): // MinIO answers 400
		kind = ErrDenied
	case r.Code == minio.NoSuchBucket:
		kind = ErrNoBucket
	case r.Code == minio.NoSuchKey, r.StatusCode == http.StatusNotFound:
		kind = ErrNotFound
	case r.StatusCode == http.StatusInsufficientStorage, strings.Contains(r.Code, "StorageFull"), strings.Contains(r.Code, "QuotaExceeded"):
		kind = ErrFull
	case r.StatusCode == http.StatusUnauthorized, r.StatusCode == http.StatusForbidden, r.Code == minio.AccessDenied:
		kind = ErrDenied
	default:
		return fmt.Errorf("the storage answers %d %s", r.StatusCode, words)
	}
	if errors.Is(kind, ErrDenied) {
		s.creds.Expire() // they may have been replaced: the next call reads them again
	}
	return fmt.Errorf("%w (%s)", kind, words)
}

// rejected reports whether the storage has answered that the request itself is not acceptable.
func rejected(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusMethodNotAllowed ||
		r.StatusCode == http.StatusBadRequest && r.Code != "RequestTimeout" && r.Code != "ExpiredToken"
}

func (s *s3) object(o minio.ObjectInfo) Object {
	return Object{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Time: o.LastModified, Class: o.StorageClass}
}

func (s *s3) list(ctx context.Context, prefix, after string, fn func(Object) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	o := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, FetchOwner: new(bool)}
	if after != "" {
		o.StartAfter = s.prefix + after
	}
	for object := range s.core.ListObjectsIter(ctx, s.bucket, o) {
		if object.Err != nil {
			return s.explain(object.Err)
		}
		if object.Key == s.prefix {
			continue // a web console's marker for the directory itself
		}
		if err := fn(s.object(object)); err != nil {
			return err
		}
	}
	return ctx.Err() // the iterator just ends then
}

func (s *s3) remove(ctx context.Context, names []string) error {
	if len(names) == 1 {
		err := s.explain(s.core.RemoveObject(ctx, s.bucket, s.prefix+names[0], minio.RemoveObjectOptions{}))
		if errors.Is(err, ErrNotFound) {
			return nil
		}
		return err
	}
	objects := make(chan minio.ObjectInfo, len(names))
	for _, name := range names {
		objects <- minio.ObjectInfo{Key: s.prefix + name}
	}
	close(objects)
	var first error
	for e := range s.core.RemoveObjects(ctx, s.bucket, objects, minio.RemoveObjectsOptions{}) {
		if err := s.explain(e.Err); first == nil && !errors.Is(err, ErrNotFound) {
			first = err
		}
	}
	if first == nil {
		return ctx.Err()
	}
	return first
}

func (s *s3) sweep(ctx context.Context, before time.Time) (int, error) {
	n := 0
	for u := range s.core.ListIncompleteUploads(ctx, s.bucket, s.prefix, true) {
		if err := s.explain(u.Err); errors.Is(err, errDropped) {
			continue // it has been completed since it was listed
		} else if err != nil {
			return n, err
		}
		if !u.Initiated.Before(before) {
			continue
		}
		if err := s.explain(s.core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)); err != nil && !errors.Is(err, errDropped) {
			return n, err
		}
		n++
	}
	return n, ctx.Err()
}

func (s *s3) get(ctx context.Context, t *retrier, name string, from, n int64) (io.ReadCloser, error) {
	return s.getVersion(ctx, t, name, "", from, n)
}

// getVersion reads a version of an object; the current one if the ID is empty.
func (s *s3) getVersion(ctx context.Context, t *retrier, name, version string, from, n int64) (io.ReadCloser, error) {
	d := &download{ctx: ctx, s: s, t: t, name: name, version: version, from: from, left: n}
	if err := d.open(); err != nil {
		return nil, err
	}
	return d, nil
}

// download reads an object, and goes on where it was when a connection breaks.
type download struct {
	ctx     context.Context
	s       *s3
	t       *retrier
	name    string
	version string
	from    int64 // where the next byte is
	left    int64 // negative: all
	etag    string
	body    io.ReadCloser // nil when it has to be opened again
}

func (d *download) open() error {
	o := minio.GetObjectOptions{VersionID: d.version}
	switch {
	case d.left >= 0:
		// A range has a byte at least.
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", d.from, d.from+max(d.left, 1)-1))
	case d.from > 0:
		o.Set("Range", fmt.Sprintf("bytes=%d-", d.from))
	}
	if d.etag != "" {
		o.Set("If-Match", `"`+d.etag+`"`)
	}
	body, info, _, err := d.s.core.GetObject(d.ctx, d.s.bucket, d.s.prefix+d.name, o)
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case status == http.StatusRequestedRangeNotSatisfiable: // behind the end
		d.body, d.left = http.NoBody, 0
		return nil
	case status == http.StatusPreconditionFailed && d.etag != "":
		return final{errors.New("the object was replaced while it was read")}
	case err != nil:
		return d.s.explain(err)
	}
	d.body, d.etag = body, info.ETag
	return nil
}

func (d *download) Read(p []byte) (n int, err error) {
	if d.left == 0 {
		return 0, io.EOF
	}
	if d.left > 0 && int64(len(p)) > d.left {
		p = p[:d.left]
	}
	ended := false
	err = d.t.do(d.ctx, func() error {
		if d.body == nil {
			if err := d.open(); err != nil {
				return err
			}
		}
		n, err = d.body.Read(p)
		if ended = errors.Is(err, io.EOF); ended || err == nil || n > 0 && d.ctx.Err() == nil {
			if err != nil && !ended {
				d.Close()
			}
			return nil
		}
		d.Close()
		return d.s.explain(err)
	})
	if err != nil {
		return 0, fmt.Errorf("%s: get %s at %d: %w", d.s, d.name, d.from, err)
	}
	d.from += int64(n)
	if d.left > 0 {
		d.left -= int64(n)
	}
	if ended {
		return n, io.EOF
	}
	return n, nil
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	err := d.body.Close()
	d.body = nil
	return err
}
