package datadir

import "github.com/cairndb/cairn/engine/fsutil"

// logRepairedFile exists from the start of a log repair until the log is continued. During that
// time, other nodes may have synced records that this node has lost.
const logRepairedFile = "LOG-REPAIRED"

// MarkLogRepaired durably records that the log is about to be repaired.
func (d Dir) MarkLogRepaired() error {
	return fsutil.ReplaceFile(d.FS, d.Join(logRepairedFile), []byte("the log was repaired, and may have lost records\n"))
}

// LogRepaired reports whether MarkLogRepaired was called since the last ClearLogRepaired.
func (d Dir) LogRepaired() bool { return d.has(logRepairedFile) }

// ClearLogRepaired undoes MarkLogRepaired.
func (d Dir) ClearLogRepaired() error {
	if !d.LogRepaired() {
		return nil
	}
	if err := d.FS.Remove(d.Join(logRepairedFile)); err != nil {
		return err
	}
	return d.Sync()
}
