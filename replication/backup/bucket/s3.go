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

// s3 stores objects in S3-compatible storage. It uses only features that all vendors support:
// single and multipart uploads with plain signatures, range requests, ListObjectsV2 and deletions.
type s3 struct {
	core   *minio.Core
	creds  *credentials.Credentials
	bucket string
	prefix string // empty, or ends in a slash
	url    string
	params s3Params
	clock  *clockTransport
	secure bool
	md5    atomic.Bool // send Content-MD5, which Amazon S3 requires with object lock
}

// Disable the library's retry delay. The library sleeps even after its last attempt, and loses the
// error if the context ends meanwhile.
func init() { minio.DefaultRetryUnit = 0 }

const amazon = "https://s3.amazonaws.com"

func newS3(u *url.URL, o Options) (backend, error) {
	s := &s3{bucket: u.Host, prefix: strings.Trim(u.Path, "/")}
	if s3utils.CheckValidBucketName(s.bucket) != nil || strings.Contains(s.bucket, ":") {
		return nil, errors.New("the backup URL has no valid bucket name after s3://; put the storage's address in the endpoint parameter")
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
		// Do not quote the endpoint, because it may contain credentials.
		return nil, errors.New("the backup URL's endpoint must be https://host or https://host:port, without credentials")
	}
	s.secure = host.Scheme == "https"
	s.creds = credentials.New(&credentialChain{role: s.params.role})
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
		MaxRetries:   1, // retrier handles retries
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

// errDropped indicates that an upload was aborted before it completed, as Sweep does with old ones.
var errDropped = errors.New("the storage aborted the upload")

// mapError converts a library error to one of this package, preserving the storage's message.
func (s *s3) mapError(err error) error {
	if u, ok := err.(*url.Error); ok { // its message repeats the full URL
		return u.Err
	}
	var r minio.ErrorResponse
	if !errors.As(err, &r) {
		return err
	}
	message := strings.TrimSpace(r.Message)
	if r.Code != "" && !strings.HasPrefix(message, r.Code) {
		message = r.Code + ": " + message
	}
	var kind error
	switch {
	case r.Code == "XAdminUserNotFound": // versitygw returns 404 for an unknown access key
		kind = ErrDenied
	case r.Code == "NoSuchUpload":
		return permanentError{fmt.Errorf("%w (%s)", errDropped, message)}
	case r.Code == "InvalidObjectState":
		kind = ErrArchived
	case r.StatusCode == http.StatusNotImplemented:
		kind = errors.ErrUnsupported
	case r.Code == "ObjectLocked", strings.Contains(r.Message, "WORM protected"): // MinIO returns 400
		kind = ErrDenied
	case r.Code == minio.NoSuchBucket:
		kind = ErrNoBucket
	case r.Code == minio.NoSuchKey, r.StatusCode == http.StatusNotFound:
		kind = ErrNotFound
	case r.StatusCode == http.StatusInsufficientStorage, strings.Contains(r.Code, "StorageFull"), strings.Contains(r.Code, "QuotaExceeded"):
		kind = ErrFull
	case r.StatusCode == http.StatusUnauthorized, r.StatusCode == http.StatusForbidden, r.Code == minio.AccessDenied:
		kind = ErrDenied
	case isPermanent(r):
		return fmt.Errorf("%w: the storage returned %d %s", ErrRejected, r.StatusCode, message)
	default:
		if r.Code == "ExpiredToken" {
			s.creds.Expire()
		}
		return fmt.Errorf("the storage returned %d %s", r.StatusCode, message)
	}
	if errors.Is(kind, ErrDenied) {
		s.creds.Expire() // they may have been rotated, so reload them
	}
	return fmt.Errorf("%w (%s)", kind, message)
}

// isPermanent reports whether the same request would get the same response again.
func isPermanent(r minio.ErrorResponse) bool {
	switch r.Code {
	case "RequestTimeout", "ExpiredToken", "TokenRefreshRequired", "OperationAborted", "ConditionalRequestConflict",
		"SlowDown", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled",
		"IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch": // the last three: corrupted in transit
		return false
	}
	const clientClosedRequest = 499 // nginx and MinIO
	switch r.StatusCode {
	case http.StatusTemporaryRedirect, http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests, clientClosedRequest:
		return false
	}
	return r.StatusCode >= http.StatusMultipleChoices && r.StatusCode < http.StatusInternalServerError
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
			return s.mapError(object.Err)
		}
		if object.Key == s.prefix {
			continue // a web console's marker for the directory itself
		}
		if err := fn(s.object(object)); err != nil {
			return err
		}
	}
	return ctx.Err() // the iterator stops silently on cancellation
}

func (s *s3) remove(ctx context.Context, names []string) error {
	if len(names) == 1 {
		err := s.mapError(s.core.RemoveObject(ctx, s.bucket, s.prefix+names[0], minio.RemoveObjectOptions{}))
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
		first = cmp.Or(first, s.mapError(e.Err))
	}
	return cmp.Or(first, ctx.Err())
}

func (s *s3) sweep(ctx context.Context, before time.Time) (int, error) {
	n := 0
	for u := range s.core.ListIncompleteUploads(ctx, s.bucket, s.prefix, true) {
		if err := s.mapError(u.Err); errors.Is(err, errDropped) {
			continue // it has been completed since it was listed
		} else if err != nil {
			return n, err
		}
		if !u.Initiated.Before(before) {
			continue
		}
		if err := s.mapError(s.core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)); err != nil && !errors.Is(err, errDropped) {
			return n, err
		}
		n++
	}
	return n, ctx.Err()
}

func (s *s3) get(ctx context.Context, t *retrier, name string, from, n int64) (io.ReadCloser, error) {
	return s.getVersion(ctx, t, name, "", from, n)
}

// getVersion reads a version of an object, or the current version if the ID is empty.
func (s *s3) getVersion(ctx context.Context, t *retrier, name, version string, from, n int64) (io.ReadCloser, error) {
	d := &download{ctx: ctx, s: s, t: t, name: name, version: version, from: from, left: n}
	if err := d.open(); err != nil {
		return nil, err
	}
	return d, nil
}

// download reads an object, and resumes if the connection breaks.
type download struct {
	ctx     context.Context
	s       *s3
	t       *retrier
	name    string
	version string
	from    int64 // offset of the next byte
	left    int64 // bytes remaining; negative for all
	etag    string
	body    io.ReadCloser // nil if it must be reopened
}

func (d *download) open() error {
	o := minio.GetObjectOptions{VersionID: d.version}
	switch {
	case d.left >= 0:
		// An HTTP range cannot be empty, so request at least one byte.
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", d.from, d.from+max(d.left, 1)-1))
	case d.from > 0:
		o.Set("Range", fmt.Sprintf("bytes=%d-", d.from))
	}
	if d.etag != "" {
		o.Set("If-Match", `"`+d.etag+`"`)
	}
	body, info, _, err := d.s.core.GetObject(d.ctx, d.s.bucket, d.s.prefix+d.name, o)
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case status == http.StatusRequestedRangeNotSatisfiable: // past the end
		d.body, d.left = http.NoBody, 0
		return nil
	case status == http.StatusPreconditionFailed && d.etag != "":
		return permanentError{errors.New("the object was replaced while it was being read")}
	case err != nil:
		return d.s.mapError(err)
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
		return d.s.mapError(err)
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
