package load

import (
	"errors"

	"github.com/cairndb/cairn/cmd/cairn/internal/dataset"
)

// A preview is as long as the sample of mapping.Advise, so that it has every column of the advice.
const (
	previewRecords = 100_000
	previewBytes   = 32 << 20
)

var errPreviewEnd = errors.New("the preview is complete")

// preview measures the part of a file that one pass has read.
type preview struct{ records, bytes int }

// admit reports whether the next record is still part of the preview.
func (p *preview) admit(r *dataset.Record) bool {
	if p.records == previewRecords || p.bytes > previewBytes {
		return false
	}
	p.records++
	for _, f := range r.Fields {
		p.bytes += len(f.Text)
	}
	return true
}
