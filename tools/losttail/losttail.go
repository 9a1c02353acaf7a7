// Package losttail gives tests a store that is ahead of its log.
package losttail

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Write sets a key of the closed store in dir to a large random string, and removes that write from
// the log. o.FS must be set.
func Write(dir string, o engine.Options, name string) error {
	s, err := engine.Open(dir, o)
	if err != nil {
		return err
	}
	ctx, k, from, value := context.Background(), s.Key(name), s.End(), make([]byte, 4000)
	_, _ = rand.Read(value)
	err = s.Update(func(tx *engine.Txn) error { return tx.Put(k, keys.Header{Type: keys.TypeString}, value) }, k)

	// Unlike a flush, a patch stores the write without advancing the applied offset.
	var copied bytes.Buffer
	patch, slots, until := s.NewPatch(), engine.SlotRange{First: k.Slot, Last: k.Slot}, s.End()
	return errors.Join(err, s.CopyRange(ctx, slots, &copied), patch.Add(ctx, slots, &copied), s.CloseUnflushed(),
		patch.Apply(dir, o, from, until),
		wal.Rewind(o.FS.PathJoin(dir, "log"), from, wal.Options{FS: o.FS, SegmentSize: o.LogSegmentBytes}))
}
