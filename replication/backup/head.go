package backup

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

const (
	// maxHeadWrites is the number of writes after which a head moves to a new object: an hour's at
	// the default log interval.
	maxHeadWrites = 360
	// maxFirstUpdates limits the later writes of a term's first object; see updateFirst.
	maxFirstUpdates = 20
	// overwriteTimeout limits an overwrite, because storage may report its version limit with a
	// status that is retried.
	overwriteTimeout = 30 * time.Second
)

// headWriter writes the head of a term, and bounds the number of versions of each of its objects.
type headWriter struct {
	ref    repo.HeadRef // the object in use
	writes int          // the known versions of that object
	// first is the content of the term's first object, if this writer has written it.
	first        repo.Head
	firstUpdates int
}

// resume continues with the last object that the bucket has for a term.
func (w *headWriter) resume(last repo.HeadRef) {
	if w.ref != last {
		*w = headWriter{ref: last, writes: 1}
	}
}

// put writes a head, and returns the time by the storage's clock. If an overwrite fails, it tries a
// new object, because the storage's version limit and its error for it are unknown.
func (w *headWriter) put(ctx context.Context, b bucket.Bucket, h repo.Head) (time.Time, error) {
	if w.ref.First() != h.Ref() {
		*w = headWriter{ref: h.Ref()}
	}
	if w.writes > 0 {
		try, cancel := context.WithTimeout(ctx, overwriteTimeout)
		defer cancel()
		if at, err := w.write(try, b, h); err == nil {
			return at, nil
		}
		w.advance()
	}
	return w.write(ctx, b, h)
}

func (w *headWriter) advance() { w.ref.Sequence, w.writes = w.ref.Sequence+1, 0 }

func (w *headWriter) write(ctx context.Context, b bucket.Bucket, h repo.Head) (time.Time, error) {
	h.Sequence = w.ref.Sequence
	at, err := repo.PutAt(ctx, b, &h)
	if err != nil {
		return at, err
	}
	if h.Sequence == 0 {
		w.first = h
	}
	if w.writes++; w.writes == maxHeadWrites {
		w.advance()
	}
	return at, nil
}

// updateFirst copies a head that has been put to the term's first object, if it has something that
// earlier releases cannot infer from the pieces: a hole, the retention period, or the final time of
// the term. This release does not depend on the copy, so a failure is not reported.
func (w *headWriter) updateFirst(ctx context.Context, b bucket.Bucket, h repo.Head, final bool) {
	changed := final || len(h.Holes) != len(w.first.Holes) || h.Keep != w.first.Keep
	if w.ref.Sequence == 0 || !changed || w.firstUpdates >= maxFirstUpdates {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lagTolerance)
	defer cancel()
	w.firstUpdates++ // even a failed request may have created a version
	switch err := repo.Put(ctx, b, &h); {
	case err == nil:
		w.first = h
	case errors.Is(err, bucket.ErrRejected), errors.Is(err, bucket.ErrDenied):
		w.firstUpdates = maxFirstUpdates
	}
}

// pins reports whether a piece must keep starting at an offset. Members that run an earlier release
// find the end of the archive by following the pieces from the offset in the term's first object.
func (w *headWriter) pins(offset uint64) bool { return w.ref.Sequence > 0 && offset == w.first.Offset }
