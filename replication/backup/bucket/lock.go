package bucket

import (
	"context"
	"errors"
	"time"

	"github.com/minio/minio-go/v7"
)

// RenewLocks extends the object lock of existing objects until the time at which the lock of an
// object written now would end. Objects that do not exist are skipped. It does nothing unless the
// bucket's URL has the lock parameter.
func RenewLocks(ctx context.Context, b Bucket, names []string) error {
	opened, ok := b.(*bucket)
	if !ok {
		return nil
	}
	s, ok := opened.backend.(*s3)
	if !ok || s.params.lock == "" {
		return nil
	}
	return opened.each(ctx, "renew the object lock of", names, func(ctx context.Context, name string) error {
		if err := s.renewLock(ctx, s.prefix+name); !errors.Is(err, ErrNotFound) {
			return err
		}
		return nil
	})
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
