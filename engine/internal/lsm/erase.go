package lsm

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/erase"
	"github.com/cairndb/cairn/engine/keys"
)

// Eraser returns the eraser of this instance.
func (d *DB) Eraser() *erase.Eraser { return &d.eraser }

// EraseTarget returns the instance as a target of its Eraser.
func (d *DB) EraseTarget() erase.Target {
	return erase.Target{
		DB: d.DB, FS: d.limitedFS, Dir: d.o.Dir, Reader: d.readerOptions(),
		Write: d.writeExclusively, UnusedKey: keys.SummaryKey,
	}
}

// writeExclusively applies the batch that fill builds from the current state.
func (d *DB) writeExclusively(fill func(*pebble.Batch) error) error {
	d.applyMu.Lock()
	defer d.applyMu.Unlock()
	b := d.NewBatch()
	defer func() { _ = b.Close() }()
	if err := fill(b); err != nil {
		return err
	}
	return d.apply(b)
}

// rewritePacer implements storefs.Options.RewritePacer. Ordinary rewrites are rare enough to run
// at full speed, but an erasure may rewrite every blob file.
func (d *DB) rewritePacer() func() {
	if !d.eraser.Running() {
		return nil
	}
	return d.NewPacer()
}

// erasesAtPace implements storefs.Options.Gradual.
func (d *DB) erasesAtPace() bool { return d.eraser.Running() && d.scheduler.Load().Pacing() }

// NewPacer returns a function that paces its caller like a compaction. Call it frequently.
func (d *DB) NewPacer() func() { return d.scheduler.Load().NewPacer() }
