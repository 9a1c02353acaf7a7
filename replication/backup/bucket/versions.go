package bucket

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
)

// ErrReadOnly is returned for writes to a bucket whose URL has the as-of parameter.
var ErrReadOnly = errors.New("a backup URL with as-of is read-only")

// ReadOnly reports whether a bucket rejects every write with ErrReadOnly.
func ReadOnly(b Bucket) bool {
	if opened, ok := b.(*bucket); ok {
		_, ok = opened.backend.(*s3AsOf)
		return ok
	}
	return false
}

// s3AsOf is a view of a versioned S3 bucket at a past time. It shows the version of each object
// that was current then, regardless of later writes and deletions.
type s3AsOf struct {
	*s3
	versions sync.Map // version IDs by object name, from earlier listings
}

// versionsPerPage is the largest page of a listing that S3 returns.
const versionsPerPage = 1000

// current returns the version or delete marker that was current, for each name with a prefix.
//
// Amazon S3 lists the versions and delete markers of an object newest first. Other servers list a
// page's delete markers apart from its versions, so the result is complete only at the end.
func (s *s3AsOf) current(ctx context.Context, prefix string) (map[string]version, error) {
	found := map[string]version{}
	o := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, WithVersions: true}
	for more := true; more; {
		more = false
		key, older := "", 0
		for v := range s.core.ListObjectsIter(ctx, s.bucket, o) {
			if v.Err != nil {
				return nil, s.mapError(v.Err)
			}
			if v.Key != key {
				key, older = v.Key, 0
			}
			if v.LastModified = createdAt(v); v.LastModified.After(s.params.asOf) {
				continue
			}
			this := version{s.object(v), v.VersionID, v.IsDeleteMarker}
			if best, ok := found[this.Name]; !ok || this.Time.After(best.Time) || this.Time.Equal(best.Time) && v.IsLatest {
				found[this.Name] = this
			}
			// Earlier releases overwrite a head without bound. Skip an object's older versions once
			// they fill a page.
			if older++; older > versionsPerPage && o.StartAfter != key {
				o.StartAfter, more = key, true
				break
			}
		}
	}
	return found, ctx.Err()
}

// createdAt returns when a version was created. versitygw reports when it was superseded instead,
// but its version IDs are ULIDs, whose first 10 of 26 digits are the creation time in ms.
func createdAt(v minio.ObjectInfo) time.Time {
	const digits = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	if len(v.VersionID) != 26 || v.VersionID[0] != '0' || strings.Trim(v.VersionID, digits) != "" {
		return v.LastModified
	}
	var ms int64
	for _, digit := range v.VersionID[:10] {
		ms = ms<<5 | int64(strings.IndexRune(digits, digit))
	}
	return time.UnixMilli(ms)
}

// version is a version of an object, or a delete marker.
type version struct {
	Object
	id      string
	deleted bool
}

func (s *s3AsOf) list(ctx context.Context, prefix, after string, fn func(Object) error) error {
	found, err := s.current(ctx, prefix)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if v := found[name]; !v.deleted && name > after {
			s.versions.Store(strings.Clone(name), v.id)
			if err := fn(v.Object); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *s3AsOf) get(ctx context.Context, t *retrier, name string, from, n int64) (io.ReadCloser, error) {
	id, ok := s.versions.Load(name)
	if !ok {
		if err := s.list(ctx, name, "", func(Object) error { return nil }); err != nil {
			return nil, err
		}
		if id, ok = s.versions.Load(name); !ok {
			return nil, ErrNotFound
		}
	}
	return s.getVersion(ctx, t, name, id.(string), from, n)
}

func (*s3AsOf) put(context.Context, *retrier, string, io.Reader, int64) (time.Time, error) {
	return time.Time{}, permanentError{ErrReadOnly}
}

func (*s3AsOf) remove(context.Context, []string) error { return permanentError{ErrReadOnly} }

func (*s3AsOf) sweep(context.Context, time.Time) (int, error) { return 0, permanentError{ErrReadOnly} }
