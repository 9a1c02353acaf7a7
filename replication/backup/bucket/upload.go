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
	// partSize is the size of an upload's parts, and the largest object that is sent whole.
	partSize = 16 << 20
	// maxParts is S3's limit; larger objects get larger parts.
	maxParts = 10_000
	// partsAtOnce bounds a put's memory: while one part is sent the next is read.
	partsAtOnce = 2
)

// buffers are those of parts of partSize.
var buffers = sync.Pool{New: func() any { b := make([]byte, partSize); return &b }}

// put sends an object from memory, part by part, so that what fails can be sent again whatever r
// is.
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
		_, err := s.core.PutObject(withClock(ctx, &at), s.bucket, s.prefix+name, newPolite(buf), size, sum.md5, sum.sha256, s.putOptions())
		return err
	})
	return at, err
}

// putParts is put for large objects. An upload that ends early leaves nothing behind unless the
// storage is away then, too: Sweep finds that.
func (s *s3) putParts(ctx context.Context, t *retrier, key string, src *source, size int64) (at time.Time, err error) {
	var id string
	err = t.do(ctx, func() (err error) {
		id, err = s.core.NewMultipartUpload(withClock(ctx, &at), s.bucket, key, s.putOptions())
		return s.explain(err)
	})
	if err != nil {
		return at, err
	}
	defer func() {
		if err != nil && !t.fails() {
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
		if minio.ToErrorResponse(err).Code == "NoSuchUpload" && s.isThere(ctx, key, size, began) {
			return nil // an earlier attempt had succeeded, and its answer was lost
		}
		return s.explain(err)
	})
	return at, err
}

func (s *s3) isThere(ctx context.Context, key string, size int64, began time.Time) bool {
	info, err := s.core.StatObject(ctx, s.bucket, key, minio.StatObjectOptions{})
	// The times are in whole seconds.
	return err == nil && info.Size == size && !info.LastModified.Before(began.Add(-time.Second))
}

func (s *s3) sendParts(outer context.Context, t *retrier, key, id string, src *source, size int64) ([]minio.CompletePart, error) {
	length := max(partSize, (size+maxParts-1)/maxParts)
	parts := make([]minio.CompletePart, (size+length-1)/length)
	group, ctx := errgroup.WithContext(outer)
	busy := make(chan struct{}, partsAtOnce)
	for i := range parts {
		busy <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		buf := buffer(min(length, size-int64(i)*length))
		if err := src.fill(buf); err != nil {
			group.Go(func() error { return err }) // ends the others
			break
		}
		group.Go(func() error {
			defer func() { <-busy }()
			return s.send(ctx, t, buf, func(sum sums) error {
				part, err := s.core.PutObjectPart(ctx, s.bucket, key, id, i+1, newPolite(buf), int64(len(buf)),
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

// buffer returns memory for an object or a part. What is about as large as a part takes one of the
// shared buffers, which send gives back.
func buffer(size int64) []byte {
	if size > partSize || size < partSize/16 {
		return make([]byte, size)
	}
	return (*buffers.Get().(*[]byte))[:size]
}

// sums are the checksums that a request carries.
type sums struct{ md5, sha256 string }

// sums returns what this storage needs: where TLS does not guard the bytes, the signature covers
// them.
func (s *s3) sums(b []byte) (c sums) {
	if !s.secure {
		c.sha256 = hex.EncodeToString(hashed(sha256.New(), b))
	}
	if s.md5.Load() {
		c.md5 = base64.StdEncoding.EncodeToString(hashed(md5.New(), b))
	}
	return c
}

// send repeats a request with what is in b until it succeeds, with Content-MD5 if the storage asks
// for that.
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
		return s.explain(err)
	})
	if b = b[:cap(b)]; len(b) == partSize && !failed {
		buffers.Put(&b) // a request that has failed may still be reading it
	}
	return err
}

// wantsMD5 reports whether the storage has rejected a request for lack of a checksum.
func wantsMD5(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.Code == "MissingContentMD5" || strings.Contains(strings.ToLower(r.Message), "content-md5")
}

// politeBytes is how much is hashed or sent before others get the processor: the node that backs up
// has clients.
const politeBytes = 64 << 10

// polite reads memory in pieces. Other than a bytes.Reader it never hands over all at once.
type polite struct{ r *bytes.Reader }

func newPolite(b []byte) polite { return polite{bytes.NewReader(b)} }

func (p polite) Read(b []byte) (int, error) {
	runtime.Gosched()
	return p.r.Read(b[:min(len(b), politeBytes)])
}

func (p polite) Seek(offset int64, whence int) (int64, error) { return p.r.Seek(offset, whence) }

func hashed(h hash.Hash, b []byte) []byte {
	for piece := range slices.Chunk(b, politeBytes) {
		h.Write(piece)
		runtime.Gosched()
	}
	return h.Sum(nil)
}

// source is what a put reads: exactly as much as was promised.
type source struct {
	r    io.Reader
	left int64
}

// fill reads the next part. Behind the last one there must be nothing.
func (s *source) fill(buf []byte) error {
	n, err := io.ReadFull(s.r, buf)
	s.left -= int64(n)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%d bytes fewer than were promised", s.left)
	case err != nil:
		return fmt.Errorf("reading what is to be stored: %w", err)
	case s.left > 0:
		return nil
	}
	if n, err := io.ReadFull(s.r, make([]byte, 1)); n > 0 {
		return errors.New("more bytes than were promised")
	} else if !errors.Is(err, io.EOF) {
		return fmt.Errorf("reading what is to be stored: %w", err)
	}
	return nil
}
