package datadir

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/fsutil"
)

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
func (d Dir) ClearLogRepaired() error { return d.removeMarker(logRepairedFile) }

// unloggedFile is how earlier builds recorded that the store has writes that its log has lost.
const unloggedFile = "UNLOGGED"

// HasUnlogged reports whether an earlier build has recorded a lost log tail.
func (d Dir) HasUnlogged() bool { return d.has(unloggedFile) }

// ClearUnlogged durably removes that record.
func (d Dir) ClearUnlogged() error { return d.removeMarker(unloggedFile) }

func (d Dir) removeMarker(name string) error {
	if !d.has(name) {
		return nil
	}
	if err := d.FS.Remove(d.Join(name)); err != nil {
		return err
	}
	return d.Sync()
}

const (
	// DamagedLogPrefix starts the name of a directory with the files that a log repair preserves.
	DamagedLogPrefix = "log-damaged-"
	// cutLogPrefix and a number name the directory with the segments that an automatic repair has
	// cut off.
	cutLogPrefix = DamagedLogPrefix + "auto-"
	maxCutLogs   = 3
)

func (d Dir) cutLogDir(n int) string { return d.Join(cutLogPrefix + strconv.Itoa(n)) }

// cutLogs returns the numbers of those directories in ascending order.
func (d Dir) cutLogs() (numbers []int, err error) {
	names, err := d.FS.List(d.Path)
	for _, name := range names {
		digits, ok := strings.CutPrefix(name, cutLogPrefix)
		if n, err := strconv.Atoi(digits); ok && err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// CutLogDirs returns the paths of those directories, oldest first.
func (d Dir) CutLogDirs() (paths []string, err error) {
	numbers, err := d.cutLogs()
	for _, n := range numbers {
		paths = append(paths, d.cutLogDir(n))
	}
	return paths, err
}

// NextCutLogDir returns an unused path for the segments that an automatic repair cuts off.
func (d Dir) NextCutLogDir() (string, error) {
	numbers, err := d.cutLogs()
	return d.cutLogDir(slices.Max(append(numbers, 0)) + 1), err
}

// PruneCutLogDirs deletes all but the newest few of those directories.
func (d Dir) PruneCutLogDirs() error {
	numbers, err := d.cutLogs()
	for ; err == nil && len(numbers) > maxCutLogs; numbers = numbers[1:] {
		err = d.FS.RemoveAll(d.cutLogDir(numbers[0]))
	}
	return err
}
