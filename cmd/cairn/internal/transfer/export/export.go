// Package export writes the keys that match a pattern, from a running node or cluster (Live) or
// from the stores of a backup (Stores). Package record defines the formats that hold every type,
// and package table those with a column for each field.
//
// All sources pass a value's contents to a record.Builder, so memory does not depend on the size of
// a value. The package prints nothing.
package export

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/table"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
)

// Options selects the keys and the format.
type Options struct {
	Match     string        // a glob pattern
	Databases []int         // nil for all
	Format    record.Format // JSON Lines if empty
	// Table, if set, selects a table. Format must then be CSV or Parquet.
	Table *table.Options
	// Partial makes a table complete even if it omits keys of other types.
	Partial bool
	// Definitions requests complete Result.Definitions. The export fails if it cannot read them.
	Definitions bool
	// Rate limits the keys that a live export examines per second on each node. 0 selects
	// keytool.DefaultRate, and a negative rate is unlimited.
	Rate int64
	// Progress, if set, is called with the number of keys written so far.
	Progress func(keys int64)
	// Scanned, if set, is called with the keys that a live export has examined in a database,
	// matching or not. It can run concurrently with Progress.
	Scanned func(db int, done, total int64)
	// Logf, if set, reports that a live export is waiting for a node.
	Logf func(format string, args ...any)
}

func (o *Options) hasDatabase(db int) bool {
	return len(o.Databases) == 0 || slices.Contains(o.Databases, db)
}

// Result describes an export.
type Result struct {
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"bytes"`
	// Denied counts the matching keys that the user may not read.
	Denied int64 `json:"denied"`
	// DeniedDatabases is set if all databases were requested, but the user may not select some.
	DeniedDatabases bool `json:"denied_databases"`
	// Changed lists up to maxChanged large keys that changed while their parts were read.
	Changed []record.Name `json:"changed,omitempty"`
	// Indexes lists the search indexes of the exported databases, unless Options.Definitions is set.
	// The formats hold only keys.
	Indexes []Index `json:"omitted_indexes,omitempty"`
	// Definitions describes these indexes. Without Options.Definitions, it may have only their names.
	Definitions []indexdef.Definition `json:"-"`
	// Table is set if a table has been written.
	Table *table.Summary `json:"table,omitempty"`
	// Omitted counts the matching keys that cannot be rows of a table, by type.
	Omitted map[string]int64 `json:"omitted_keys,omitempty"`

	firstOmitted string
	partial      bool
}

// Index names a search index.
type Index struct {
	DB   int         `json:"db"`
	Name record.Name `json:"name"`
}

// Incomplete returns an error if the export lacks keys or has inconsistent values.
func (r *Result) Incomplete() error {
	var causes []string
	if r.Denied > 0 {
		causes = append(causes, fmt.Sprintf("this user may not read %s that the pattern matches (narrow --match)", keytool.Keys(r.Denied)))
	}
	if r.DeniedDatabases {
		causes = append(causes, "this user may not select all databases (choose them with --db)")
	}
	if len(r.Changed) > 0 {
		causes = append(causes, "large values changed while they were read, and may be inconsistent (--at exports consistent values)")
	}
	if len(r.Omitted) > 0 && !r.partial {
		causes = append(causes, r.Omissions()+" (narrow --match, or pass --partial)")
	}
	if causes == nil {
		return nil
	}
	return fmt.Errorf("the export is incomplete: %s", strings.Join(causes, "; "))
}

const maxChanged = 100

// sink writes and counts the records of an export.
type sink struct {
	Options
	w      *record.Writer // nil for a table
	table  *table.Table
	result Result
}

// run calls read with a sink, and then ends the output.
func run(ctx context.Context, o Options, out io.Writer, read func(*sink) error) (_ Result, err error) {
	o.Format = cmp.Or(o.Format, record.JSONL)
	s := &sink{Options: o, result: Result{partial: o.Partial}}
	if o.Table == nil {
		s.w = record.NewWriter(out, o.Format)
		return s.finish(read(s))
	}
	if s.table, err = table.New(*o.Table); err != nil {
		return s.result, err
	}
	defer s.table.Close()
	if err := read(s); err != nil {
		return s.result, err
	}
	summary, err := s.table.Write(ctx, o.Format, out)
	s.result.Table, s.result.Bytes = &summary, summary.Bytes
	return s.result, err
}

func (s *sink) addIndexes(all []indexdef.Definition) {
	for i := range all {
		d := &all[i]
		if !s.hasDatabase(d.DB) || slices.ContainsFunc(s.result.Definitions, d.SameName) {
			continue
		}
		if s.table != nil {
			s.table.AddIndex(d.DB, d.Args)
		}
		if s.result.Definitions = append(s.result.Definitions, *d); !s.Definitions {
			s.result.Indexes = append(s.result.Indexes, Index{d.DB, record.Name(d.Name)})
		}
	}
}

func (s *sink) emit(r *record.Record) (err error) {
	switch {
	case s.table == nil:
		err = s.w.Write(r)
	case table.IsRow(r):
		err = s.table.Add(r)
	case !r.More:
		s.result.omit(r.Key, r.Type)
		return nil
	}
	if err != nil || r.More {
		return err
	}
	if s.result.Keys++; s.Progress != nil {
		s.Progress(s.result.Keys)
	}
	return nil
}

// finish ends the output, as an incomplete one if err is not nil.
func (s *sink) finish(err error) (Result, error) {
	if err == nil {
		err = s.w.Close()
	} else {
		_ = s.w.Abort() // err is the cause
	}
	s.result.Bytes = s.w.Bytes()
	return s.result, err
}
