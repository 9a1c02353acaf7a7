package bucket

import (
	"context"
	"time"
)

// Versions states whether storage keeps the content of deleted objects.
type Versions string

// The values of Versions.
const (
	VersionsNone    Versions = "none"
	VersionsKept    Versions = "kept"
	VersionsUnknown Versions = "unknown" // the storage did not answer, or denied the request
)

// Protection describes how storage retains objects beyond their deletion.
type Protection struct {
	Versions Versions `json:"versions"`
	// LockDays is the duration of the object locks that the bucket's URL requests, or 0.
	LockDays int `json:"lockDays,omitempty"`
}

const versioningTimeout = 10 * time.Second

// ProtectionOf returns the Protection of a bucket.
func ProtectionOf(ctx context.Context, b Bucket) Protection {
	p := Protection{Versions: VersionsNone}
	opened, ok := b.(*bucket)
	if !ok {
		return p
	}
	s, ok := opened.backend.(*s3)
	if !ok {
		return p
	}
	if s.params.lock != "" { // object lock requires versioning
		return Protection{Versions: VersionsKept, LockDays: s.params.lockDays}
	}
	ctx, cancel := context.WithTimeout(ctx, versioningTimeout)
	defer cancel()
	switch config, err := s.core.GetBucketVersioning(ctx, s.bucket); {
	case err != nil:
		p.Versions = VersionsUnknown
	case config.Status != "": // if versioning is suspended, the existing versions remain
		p.Versions = VersionsKept
	}
	return p
}
