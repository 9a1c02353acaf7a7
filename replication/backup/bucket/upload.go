package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

const (
	// partSize is the part size of multipart uploads, and the largest object sent in a single
	// request.
	partSize = 16 << 20
	// maxParts is S3's limit; larger objects get larger parts.
	maxParts = 10_000
	// concurrentParts limits an upload's memory: one part is read while another is sent.
	concurrentParts = 2
)

// buffers is a pool of partSize buffers.
var buffers = sync.Pool{New: func() any { b := make([]byte, partSize); return &b }}

// put buffers an object in memory, one part at a time, so that a failed request can be retried with
// any reader.
func (s *s3) put(ctx context.Context, t *retrier, name string, r io.Reader, size int64) (time.Time, error) {
	src := &source{r: r, left: size}
	if size > partSize {
		return s.putParts(ctx, t, s.prefix+name, src, size)
	}
	buf := buffer(size)
	if err := src.fill(buf); err != nil {
		return time.Time{}, err
	}
	var at time.Time
	err := s.send(ctx, t, buf, func(sum sums) error {
		_, err := s.core.PutObject(withClock(ctx, &at), s.bucket, s.prefix+name, newYieldingReader(buf), size, sum.md5, sum.sha256, s.putOptions())
		return err
	})
	return at, err
}

// putParts uploads a large object in parts. A failed upload is aborted, unless the storage is
// unreachable; in that case Sweep removes it later.
func (s *s3) putParts(ctx context.Context, t *retrier, key string, src *source, size int64) (at time.Time, err error) {
	var id string
	err = t.do(ctx, func() (err error) {
		id, err = s.core.NewMultipartUpload(withClock(ctx, &at), s.bucket, key, s.putOptions())
		return s.mapError(err)
	})
	if err != nil {
		return at, err
	}
	defer func() {
		if err != nil && !t.isFailing() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
			defer cancel()
			_ = s.core.AbortMultipartUpload(ctx, s.bucket, key, id)
		}
	}()
	parts, err := s.sendParts(ctx, t, key, id, src, size)
	if err != nil {
		return at, err
	}
	began := at
	err = t.do(ctx, func() error {
		_, err := s.core.CompleteMultipartUpload(withClock(ctx, &at), s.bucket, key, id, parts, minio.PutObjectOptions{})
		if minio.ToErrorResponse(err).Code == "NoSuchUpload" && s.wasCompleted(ctx, key, size, began) {
			return nil // an earlier attempt succeeded, but its response was lost
		}
		return s.mapError(err)
	})
	return at, err
}

func (s *s3) wasCompleted(ctx context.Context, key string, size int64, began time.Time) bool {
	info, err := s.core.StatObject(ctx, s.bucket, key, minio.StatObjectOptions{})
	// The times have a resolution of one second.
	return err == nil && info.Size == size && !info.LastModified.Before(began.Add(-time.Second))
}

func (s *s3) sendParts(outer context.Context, t *retrier, key, id string, src *source, size int64) ([]minio.CompletePart, error) {
	length := max(partSize, (size+maxParts-1)/maxParts)
	parts := make([]minio.CompletePart, (size+length-1)/length)
	group, ctx := errgroup.WithContext(outer)
	busy := make(chan struct{}, concurrentParts)
	for i := range parts {
		busy <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		buf := buffer(min(length, size-int64(i)*length))
		if err := src.fill(buf); err != nil {
			group.Go(func() error { return err }) // cancel the other parts
			break
		}
		group.Go(func() error {
			defer func() { <-busy }()
			return s.send(ctx, t, buf, func(sum sums) error {
				part, err := s.core.PutObjectPart(ctx, s.bucket, key, id, i+1, newYieldingReader(buf), int64(len(buf)),
					minio.PutObjectPartOptions{Md5Base64: sum.md5, Sha256Hex: sum.sha256, DisableContentSha256: true})
				parts[i] = minio.CompletePart{PartNumber: i + 1, ETag: part.ETag}
				return err
			})
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return parts, outer.Err()
}

// buffer returns a buffer for an object or part. Sizes close to partSize use a pooled buffer, which
// send returns to the pool.
func buffer(size int64) []byte {
	if size > partSize || size < partSize/16 {
		return make([]byte, size)
	}
	return (*buffers.Get().(*[]byte))[:size]
}

// sums holds the checksums of a request.
type sums struct{ md5, sha256 string }

// sums computes the checksums that this storage needs. Without TLS, the signature covers the
// payload.
func (s *s3) sums(b []byte) (c sums) {
	if !s.secure {
		c.sha256 = hex.EncodeToString(hashed(sha256.New(), b))
	}
	if s.md5.Load() {
		c.md5 = base64.StdEncoding.EncodeToString(hashed(md5.New(), b))
	}
	return c
}

// send retries a request with payload b until it succeeds, adding Content-MD5 if the storage
// requires it.
func (s *s3) send(ctx context.Context, t *retrier, b []byte, request func(sums) error) error {
	sum, failed := s.sums(b), false
	err := t.do(ctx, func() error {
		err := request(sum)
		if err != nil && sum.md5 == "" && wantsMD5(err) {
			s.md5.Store(true)
			sum = s.sums(b)
			err = request(sum)
		}
		failed = failed || err != nil
		return s.mapError(err)
	})
	if b = b[:cap(b)]; len(b) == partSize && !failed {
		buffers.Put(&b) // not after a failure: that request may still be reading b
	}
	return err
}

// wantsMD5 reports whether the storage has rejected a request for lack of a checksum.
func wantsMD5(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.Code == "MissingContentMD5" || strings.Contains(strings.ToLower(r.Message), "content-md5")
}

// yieldBytes is the number of bytes hashed or sent before yielding the processor to the node's
// clients.
const yieldBytes = 64 << 10

// yieldingReader reads a buffer in small chunks and yields before each. Unlike bytes.Reader, it
// never returns everything at once.
type yieldingReader struct{ r *bytes.Reader }

func newYieldingReader(b []byte) yieldingReader { return yieldingReader{bytes.NewReader(b)} }

func (p yieldingReader) Read(b []byte) (int, error) {
	runtime.Gosched()
	return p.r.Read(b[:min(len(b), yieldBytes)])
}

func (p yieldingReader) Seek(offset int64, whence int) (int64, error) {
	return p.r.Seek(offset, whence)
}

func hashed(h hash.Hash, b []byte) []byte {
	for piece := range slices.Chunk(b, yieldBytes) {
		h.Write(piece)
		runtime.Gosched()
	}
	return h.Sum(nil)
}

// source is the input of an upload, which must have exactly the declared size.
type source struct {
	r    io.Reader
	left int64
}

// fill reads the next part. After the last part, it checks that no data remains.
func (s *source) fill(buf []byte) error {
	n, err := io.ReadFull(s.r, buf)
	s.left -= int64(n)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("input is %d bytes shorter than declared", s.left)
	case err != nil:
		return fmt.Errorf("reading the upload's input: %w", err)
	case s.left > 0:
		return nil
	}
	if n, err := io.ReadFull(s.r, make([]byte, 1)); n > 0 {
		return errors.New("input is longer than declared")
	} else if !errors.Is(err, io.EOF) {
		return fmt.Errorf("reading the upload's input: %w", err)
	}
	return nil
}
