// Package bucket keeps objects: named bytes, each written whole, in a folder or in S3-compatible
// storage. It asks no more of the storage than that: no locks, no conditional writes, no renaming.
package bucket

import (
	"context"
	"errors"
	"io"
	"time"
)

// Object is what a listing tells of an object.
type Object struct {
	Name string
	Size int64
	Time time.Time // when it was written, by the storage's clock
	// Class is the S3 storage class, or empty.
	Class string
}

// Bucket is a place for objects. Its methods may be called by any goroutine. They try again what
// may pass by itself, until ctx ends; their errors name the place and the object, and never a
// secret.
type Bucket interface {
	// Put stores size bytes of r under a name, all or nothing, in place of what had that name. It
	// returns the time by the storage's clock. After an error the object may be there all the same.
	// An r that is an io.Seeker can be sent again after a failure.
	Put(ctx context.Context, name string, r io.Reader, size int64) (time.Time, error)
	// Get reads n bytes of an object from an offset on, all that follow if n is negative.
	Get(ctx context.Context, name string, from, n int64) (io.ReadCloser, error)
	// List calls fn for the objects whose names begin with prefix and come behind after, ascending.
	// An error of fn ends the listing and is returned.
	List(ctx context.Context, prefix, after string, fn func(Object) error) error
	// Delete removes objects. Those that aren't there are no error.
	Delete(ctx context.Context, names ...string) error
	// String is the bucket's URL, without secrets.
	String() string
}

var (
	// ErrNotFound: there is no such object.
	ErrNotFound = errors.New("no such object")
	// ErrNoBucket: the folder or the S3 bucket itself does not exist. It is never created.
	ErrNoBucket = errors.New("no such folder or bucket")
	// ErrDenied: the storage refuses the credentials, or they may not do this. Not tried again.
	ErrDenied = errors.New("access denied")
	// ErrFull: there is no room.
	ErrFull = errors.New("no room")
)
