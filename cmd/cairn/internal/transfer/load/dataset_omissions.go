package load

import (
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
)

// omissions finds the records that would not become keys, so that the first pass can refuse them.
// It is nil if the user has accepted them. The second pass then counts them instead.
type omissions struct {
	d     *Dataset
	keys  *mapping.Repeats
	found LeftOut
}

func newOmissions(d *Dataset) *omissions {
	if d.options.Partial {
		return nil
	}
	return &omissions{d: d, keys: mapping.NewRepeats()}
}

// add checks the record that the mapper has just examined.
func (o *omissions) add(r *dataset.Record, position uint64) error {
	if o == nil {
		return nil
	}
	cause := o.d.mapper.LeavesOut(r)
	if cause == "" {
		return o.keys.Add(string(o.d.mapper.ExaminedKey()), position)
	}
	if o.d.rejects == nil { // otherwise the user has asked for a file of such records
		o.found.skip(cause, o.d.describe(position))
	}
	return nil
}

func (o *omissions) check() error {
	if o == nil {
		return nil
	}
	if _, err := o.d.countRepeats(o.keys, &o.found, func(string) {}); err != nil || o.found.Skipped == 0 {
		return err
	}
	var kinds []string
	for _, k := range o.found.kinds {
		kinds = append(kinds, fmt.Sprintf("%s: %d, starting with %s", k.description, k.count, k.keys[0]))
	}
	return o.d.options.Format.Loss.Check(loss.Partial, "%s would be left out (%s)",
		human.Count(o.found.Skipped, "record", "records"), strings.Join(kinds, "; "))
}

func (o *omissions) close() {
	if o != nil {
		o.keys.Close()
	}
}
