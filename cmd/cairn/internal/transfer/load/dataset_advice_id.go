package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
)

// These limits keep the wait for a suggestion to a few seconds.
const (
	maxVerifiedRecords = 5_000_000
	maxVerifiedBytes   = 256 << 20
)

var errNotAnID = errors.New("the column does not identify the records")

// VerifyID checks the suggested ID beyond the sample, because IDs often start again in each part of
// a table. If the ID repeats or is missing, the suggestion becomes the record's number.
func (e *NoKeyError) VerifyID(ctx context.Context, paths []string, format dataset.Options) {
	prefix, column, _ := strings.Cut(strings.TrimSuffix(e.Advice.Key, "}"), "#{")
	if !e.sampled || column == "#" {
		return
	}
	format.Records = cmp.Or(format.Records, e.Advice.Records)
	format.Reject = func(*dataset.Record, error) error { return nil } // the load reports them
	switch err := verifyID(ctx, paths, format.ForSurvey(), column); {
	case errors.Is(err, errNotAnID):
		e.Advice.Key = prefix + "#{#}"
	case err != nil:
		e.Notes = append(e.Notes, fmt.Sprintf("note: %s is unique at the start of the input; add --dry-run to check all records", quoted(column)))
	}
}

// verifyID returns nil only if it has read all records.
func verifyID(ctx context.Context, paths []string, format dataset.Options, column string) error {
	for _, path := range paths {
		if info, err := os.Stat(path); path == "-" || err != nil || !info.Mode().IsRegular() && !info.IsDir() {
			return errSampled // a pipe cannot be read again
		}
	}
	ids := mapping.NewRepeats()
	defer ids.Close()
	records, size := 0, 0
	add := func(r *dataset.Record) error {
		for i := range r.Fields {
			size += len(r.Fields[i].Text)
		}
		records++
		switch id, _ := r.Lookup(column); {
		case records > maxVerifiedRecords || size > maxVerifiedBytes:
			return errSampled
		case r.NotData != "":
			return nil
		case id.IsEmpty():
			return errNotAnID
		default:
			return ids.Add(id.KeyText(), 0)
		}
	}
	list := fileList{ctx: ctx, left: new(LeftOut)}
	err := list.addPaths(paths, format.Loss)
	for i := 0; i < len(list.files) && err == nil; i++ {
		err = list.readFile(list.files[i], list.files[i].pipe, format, add)
	}
	failed := ids.Each(ctx, func(string, uint64, uint64) { err = errNotAnID })
	return cmp.Or(err, failed)
}
