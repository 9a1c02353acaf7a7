package daemon

import (
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/server/config"
)

// loadState applies the role and the cluster-wide directives that the node had when it stopped.
func (d *Daemon) loadState() error {
	overridden, edits, err := d.conf.LoadState(d.env.FS)
	for _, c := range overridden {
		notice.Log(d.log, "a saved value overrides the configuration", "directive", c.Name, "value", c.Value, "configured", c.Previous, "file", config.StateFile)
	}
	for _, c := range edits {
		d.log.Warn("the configuration has changed since the last start, and replaces a saved value", "directive", c.Name, "value", c.Value, "previous", c.Previous)
	}
	return err
}

// saveState records the edits of the configuration that loadState has found. A node must be able
// to start on a full disk, and its next start finds the same edits.
func (d *Daemon) saveState() {
	if err := d.conf.SaveState(); err != nil {
		d.log.Warn("failed to save the edited directives", "file", config.StateFile, "err", err)
	}
}
