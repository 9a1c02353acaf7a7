package types

import "github.com/cairndb/cairn/engine"

// Spread implements engine.Options.Spread for all data types.
func Spread(t *engine.Txn, k engine.Key, rec engine.Record) error {
	if d := registry.byCode[rec.Type]; d != nil && d.Spread != nil {
		return d.Spread(t, k, rec)
	}
	return nil
}

// spreadString moves an inline string to a chunk.
func spreadString(t *engine.Txn, k engine.Key, rec engine.Record) error {
	if _, number := ParseLongDouble(rec.Value); number {
		return nil // older releases increment only inline values
	}
	s := String{txn: t, key: k, rec: rec}
	if err := s.spreadOut(); err != nil {
		return err
	}
	return s.putChunks(0, rec.Value)
}
