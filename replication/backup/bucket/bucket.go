// Package bucket stores objects in a directory or in S3-compatible storage. An object is a named
// byte string that is written atomically. The package requires nothing else of the storage: no
// locks, conditional writes or renames. The package is not a stable API.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// Object describes an object in a listing.
type Object struct {
	Name string
	Size int64
	Time time.Time // when it was written, by the storage's clock
	// Class is the S3 storage class, or empty.
	Class string
}

// Bucket is an object store. Its methods are safe for concurrent use, and retry transient failures
// until ctx is done. Errors name the bucket and the object, and never contain secrets.
type Bucket interface {
	// Put atomically stores size bytes from r under a name, replacing any existing object. It
	// returns the time by the storage's clock. The object may have been stored even if Put returns
	// an error. If r is an io.Seeker, it can be resent after a failure.
	Put(ctx context.Context, name string, r io.Reader, size int64) (time.Time, error)
	// Get reads n bytes of an object starting at offset from, or the rest of the object if n is
	// negative.
	Get(ctx context.Context, name string, from, n int64) (io.ReadCloser, error)
	// List calls fn, in ascending order, for the objects whose names start with prefix and sort
	// after the name after. An error from fn stops the listing and is returned.
	List(ctx context.Context, prefix, after string, fn func(Object) error) error
	// Delete removes objects. Missing objects are not an error.
	Delete(ctx context.Context, names ...string) error
	// String returns the bucket's URL, without secrets.
	String() string
}

var (
	// ErrNotFound indicates that an object does not exist.
	ErrNotFound = errors.New("no such object")
	// ErrInconsistent indicates that a listing and a read disagree on whether an object exists.
	ErrInconsistent = errors.New("the storage or a gateway gives contradictory answers")
	// ErrNoBucket indicates that the directory or S3 bucket does not exist. It is never created
	// automatically.
	ErrNoBucket = errors.New("no such directory or bucket")
	// ErrDenied indicates that the credentials are invalid or lack permission. The request is not
	// retried.
	ErrDenied = errors.New("access denied")
	// ErrRejected indicates that the storage does not accept the request itself, for example because
	// of its size. The request is not retried.
	ErrRejected = errors.New("request rejected")
	// ErrFull indicates that the storage is out of space.
	ErrFull = errors.New("storage is full")
)

// Exists reports whether a listing shows an object.
func Exists(ctx context.Context, b Bucket, name string) (found bool, err error) {
	err = b.List(ctx, name, "", func(o Object) error {
		found = found || o.Name == name
		return nil
	})
	return found, err
}

// GetConfirmed is like Bucket.Get, but returns ErrNotFound only if a listing confirms it. A gateway
// can answer 404 for an object that exists.
func GetConfirmed(ctx context.Context, b Bucket, name string, from, n int64) (io.ReadCloser, error) {
	r, err := b.Get(ctx, name, from, n)
	for try := 0; errors.Is(err, ErrNotFound); try++ {
		switch listed, listErr := Exists(ctx, b, name); {
		case errors.Is(listErr, ErrNotFound):
			return nil, fmt.Errorf("%w: %s", ErrInconsistent, listErr.Error())
		case listErr != nil:
			return nil, listErr
		case !listed:
			return nil, err
		case try > 0:
			return nil, fmt.Errorf("%s: %w: %s is listed, but is not found when it is read", b, ErrInconsistent, name)
		}
		r, err = b.Get(ctx, name, from, n) // it may just have been created
	}
	return r, err
}
