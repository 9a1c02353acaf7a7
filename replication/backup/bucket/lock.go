package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// RenewLocks extends the object lock of existing objects until the time at which the lock of an
// object written now would end. Objects that do not exist are skipped. It does nothing unless the
// bucket's URL has the lock parameter, and never changes the content of those objects.
func RenewLocks(ctx context.Context, b Bucket, names []string) error {
	opened, ok := b.(*bucket)
	if !ok {
		return nil
	}
	s, ok := opened.backend.(*s3)
	if !ok || s.params.lock == "" {
		return nil
	}
	if err := opened.probeLocks(ctx, s); err != nil {
		return err
	}
	return opened.each(ctx, "renew the object lock of", names, func(ctx context.Context, name string) error {
		err := s.renewLock(ctx, s.prefix+name)
		if errors.Is(err, ErrNotFound) {
			if listed, listErr := Exists(ctx, b, name); !listed {
				return listErr
			}
		}
		return err
	})
}

// lockProbe is the name of an object that nothing depends on, and also its content.
const lockProbe = "CAIRN-LOCK-PROBE"

// ErrNoLocks indicates that the storage accepts requests to lock objects, but does not lock them.
var ErrNoLocks = errors.New("the storage does not support object lock; use storage that does, or remove lock and lock-days from the URL")

// probeLocks tries a renewal on lockProbe. The request is a PUT with a query, so storage that
// ignores the query would replace the object with the request's body.
func (b *bucket) probeLocks(ctx context.Context, s *s3) error {
	intact, err := b.hasIntactProbe(ctx)
	if err == nil && !intact {
		_, err = b.Put(ctx, lockProbe, strings.NewReader(lockProbe), int64(len(lockProbe)))
	}
	if err != nil {
		return err
	}
	err = b.each(ctx, "renew the object lock of", []string{lockProbe}, func(ctx context.Context, name string) error {
		return s.renewLock(ctx, s.prefix+name)
	})
	if err == nil {
		intact, err = b.hasIntactProbe(ctx)
	}
	if err == nil && !intact {
		return fmt.Errorf("%s: %w", b, ErrNoLocks)
	}
	return err
}

func (b *bucket) hasIntactProbe(ctx context.Context) (bool, error) {
	r, err := b.Get(ctx, lockProbe, 0, -1)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	content, err := io.ReadAll(io.LimitReader(r, int64(len(lockProbe))+1))
	return string(content) == lockProbe, errors.Join(err, r.Close())
}

func (s *s3) renewLock(ctx context.Context, key string) error {
	until := s.lockedUntil()
	err := s.core.PutObjectRetention(ctx, s.bucket, key, minio.PutObjectRetentionOptions{Mode: &s.params.lock, RetainUntilDate: &until})
	if err == nil || !isPermanent(minio.ToErrorResponse(err)) {
		return s.mapError(err)
	}
	// The storage also rejects the request if the object is already locked for longer.
	if info, statErr := s.core.StatObject(ctx, s.bucket, key, minio.StatObjectOptions{}); statErr == nil {
		have, parseErr := time.Parse(time.RFC3339, info.Metadata.Get("X-Amz-Object-Lock-Retain-Until-Date"))
		if parseErr == nil && !have.Before(until.Add(-time.Minute)) {
			return nil
		}
	}
	return permanentError{s.mapError(err)}
}

// lockedUntil returns when the lock of an object written now ends. It uses the storage's clock once
// that is known, because a lock that a wrong clock has set too far ahead may be irrevocable.
func (s *s3) lockedUntil() time.Time {
	return time.Now().Add(time.Duration(s.clock.skew.Load())).UTC().AddDate(0, 0, s.params.lockDays).Truncate(time.Second)
}

// putOptions returns the options for new objects.
func (s *s3) putOptions() minio.PutObjectOptions {
	o := minio.PutObjectOptions{DisableContentSha256: true}
	if s.params.lock != "" {
		o.Mode, o.RetainUntilDate = s.params.lock, s.lockedUntil()
	}
	return o
}
