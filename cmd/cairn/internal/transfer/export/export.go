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
	"errors"
	"io"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/table"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// Options selects the keys and the format.
type Options struct {
	Match     string        // a glob pattern
	Databases []int         // nil for all
	Format    record.Format // JSON Lines if empty
	// Table, if set, selects a table. Format must then be CSV or Parquet.
	Table *table.Options
	// Losses accepts omitted keys with loss.Partial. With loss.NoSnapshot, a live export only
	// scans.
	Losses *loss.Policy
	// TempDir holds temporary files. It is empty for the system's directory.
	TempDir string
	// Definitions requests complete Result.Definitions. The export fails if it cannot read them.
	Definitions bool
	// Entire means that the export stands for its databases, and not only for some keys. Without
	// Definitions, it is then incomplete if there are indexes, dictionaries or function libraries.
	Entire bool
	// Rate limits the keys that a live export examines per second on each node. 0 selects
	// keytool.DefaultRate, and a negative rate is unlimited.
	Rate int64
	// Progress, if set, is called with the number of keys written so far.
	Progress func(keys int64)
	// Scanned, if set, is called with the keys that a live export has examined in a database, or in
	// AllDatabases, matching or not. It can run concurrently with Progress.
	Scanned func(db int, done, total int64)
	// Logf, if set, reports that a live export is waiting for a node.
	Logf func(format string, args ...any)
}

// AllDatabases is the database for which Options.Scanned reports the progress of a snapshot.
const AllDatabases = -1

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
	libraries    []string // their code
	dictionaries []dictionary
}

// Index names a search index.
type Index struct {
	DB   int         `json:"db"`
	Name record.Name `json:"name"`
}

// checkComplete returns err, or else the losses that the user has not accepted.
func (s *sink) checkComplete(err error) error {
	if err != nil {
		return err
	}
	r := &s.result
	check := func(lost bool, format string, args ...any) {
		if lost {
			err = errors.Join(err, s.Losses.Check(loss.Partial, "the export is incomplete: "+format, args...))
		}
	}
	check(r.Denied > 0, "this user may not read %s that the pattern matches", keytool.Keys(r.Denied))
	check(r.DeniedDatabases, "this user may not select all databases (choose them with --db)")
	check(len(r.Omitted) > 0, "%s", r.omissions())
	for _, key := range r.Changed {
		check(true, "the large value of %s changed while it was read, and may be inconsistent", textfile.Quote(string(key)))
	}
	return err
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
	s := &sink{Options: o}
	if o.Table == nil {
		s.w = record.NewWriter(out, o.Format)
		return s.finish(s.checkComplete(read(s)))
	}
	layout := *o.Table
	layout.Losses = o.Losses
	if s.table, err = table.New(layout); err != nil {
		return s.result, err
	}
	defer s.table.Close()
	if err := s.checkComplete(read(s)); err != nil {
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
