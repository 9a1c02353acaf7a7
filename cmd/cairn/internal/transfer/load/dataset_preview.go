package load

import (
	"errors"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
)

var errPreviewEnd = errors.New("the preview is complete")

// preview measures the part of a file that one pass has read. It is as long as the sample of
// mapping.AdviseFrom, so that it has every column of the advice.
type preview struct{ records, bytes int }

// admit reports whether the next record is still part of the preview.
func (p *preview) admit(r *dataset.Record) bool {
	if p.records == mapping.AdviceRecords || p.bytes > mapping.AdviceBytes {
		return false
	}
	p.records++
	for _, f := range r.Fields {
		p.bytes += len(f.Text)
	}
	return true
}
