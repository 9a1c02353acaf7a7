package index

import (
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
)

// A document is analyzed as a whole, but a key can be larger than the node's memory. A key that
// exceeds the limits below is omitted (omitted.go). Without them it would exhaust the memory
// at every start, because indexing resumes with the same key.

const (
	defaultDocumentMemory = 160 << 20
	minDocumentMemory     = 8 << 20
	// valueShare limits the indexed values of a key to Options.DocumentMemory/valueShare bytes.
	// Reading and summarizing them takes several times their size.
	valueShare = 8
)

// DocumentLimits returns the limits of one document in bytes: for source.ExtractWithin, and for
// schema.Schema.AnalyzeWithin.
func (m *Manager) DocumentLimits() (values, memory int) {
	return int(min(m.o.DocumentMemory/valueShare, source.MaxBytes)), int(m.o.DocumentMemory)
}

// workerLimits bounds the document that one worker analyzes.
type workerLimits struct {
	values, memory int
	shared         bool // other workers are running, so a larger document is retried alone
}

func (m *Manager) workerLimits(workers int) workerLimits {
	values, memory := m.DocumentLimits()
	if workers == 1 {
		return workerLimits{values: values, memory: memory}
	}
	return workerLimits{values: min(m.share(workerShare), values) / workers, memory: memory / workers, shared: true}
}

func isTooLarge(err error) bool {
	return errors.Is(err, source.ErrTooLarge) || errors.Is(err, schema.ErrTooLarge)
}

// exceeded records that the key does not fit into the limits.
func (d *difference) exceeded(err error, l workerLimits) {
	if d.large = l.shared; !d.large {
		d.omitted = true
		d.failure = fmt.Errorf("%w; total-memory allows %d bytes of values and %d bytes of memory for one document", err, l.values, l.memory)
	}
}

// flushingLargeDocument reports whether a large document has taken the memory segments far beyond
// their share. Indexing then pauses until they are flushed, so that such documents do not add up.
func (fl *flusher) flushingLargeDocument() bool {
	u := &fl.unflushed
	return u.growing+u.frozen >= 2*fl.m.share(segmentShare)+int(fl.m.o.DocumentMemory/4) &&
		fl.err == nil && !fl.m.resources.ReadOnly
}
