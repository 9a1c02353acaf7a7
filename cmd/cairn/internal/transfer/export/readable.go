package export

import (
	"cmp"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types/array"
	"github.com/cairndb/cairn/engine/types/document"
	"github.com/cairndb/cairn/engine/types/series"
)

// readableTypes has the registered types that are exported with their contents instead of a DUMP
// payload. Each is read from a store, or from the payload that a node has sent.
var readableTypes = map[string]struct {
	stored     func(t *engine.Txn, k engine.Key, to *record.Builder) error
	serialized func(v *rdb.Value, to *record.Builder) error
}{
	record.TypeJSON:   {storedDocument, serializedDocument},
	record.TypeSeries: {storedSeries, serializedSeries},
	record.TypeArray:  {storedArray, serializedArray},
}

func storedDocument(t *engine.Txn, k engine.Key, to *record.Builder) error {
	d, err := document.Open(t, k)
	if err != nil {
		return err
	}
	json.Format{}.Write(d.Root(), 0, func(piece []byte) bool {
		if err = d.Err(); err == nil {
			err = to.Document(piece)
		}
		return err == nil
	})
	return cmp.Or(err, d.Err())
}

// serializedDocument reads a JSON document from a DUMP payload. It relies on nodes writing the
// document's compact text as the payload's only field.
func serializedDocument(v *rdb.Value, to *record.Builder) error {
	fields := v.Fields()
	text := fields.Bytes()
	if err := fields.Err(); err != nil {
		return err
	}
	return to.Document(text)
}

func storedArray(t *engine.Txn, k engine.Key, to *record.Builder) error {
	var a array.Array
	if err := a.Open(t, k); err != nil {
		return err
	}
	var failed error
	err := a.Each(array.All, func(index uint64, value []byte) bool {
		failed = to.Indexed(index, value)
		return failed == nil
	})
	to.NextIndex(a.Next())
	return cmp.Or(failed, err)
}

func serializedArray(v *rdb.Value, to *record.Builder) error {
	next, err := array.EachSerialized(v.Fields(), to.Indexed)
	to.NextIndex(next)
	return err
}

func storedSeries(t *engine.Txn, k engine.Key, to *record.Builder) error {
	s, err := series.Open(t, k, nil)
	if err != nil {
		return err
	}
	return s.Export(seriesExporter{to})
}

func serializedSeries(v *rdb.Value, to *record.Builder) error {
	return series.ExportSerialized(v.Fields, seriesExporter{to})
}

type seriesExporter struct{ to *record.Builder }

func (e seriesExporter) Sample(x series.Sample) error { return e.to.Sample(x.Time, x.Value) }

func (e seriesExporter) Define(d *series.Definition) {
	o := &d.Options
	s := &record.Series{
		Retention: o.Retention, ChunkSize: o.ChunkSize, Encoding: o.Encoding(), DuplicatePolicy: o.Policy.String(),
		IgnoreTime: o.IgnoreTime, IgnoreValue: o.IgnoreValue, Links: d.Links,
	}
	for _, text := range d.Labels {
		s.Labels = append(s.Labels, string(text))
	}
	e.to.Series(s)
}
