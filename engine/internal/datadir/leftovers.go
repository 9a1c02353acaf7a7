package datadir

import (
	"errors"
	iofs "io/fs"
	"strings"
)

// SpillDir holds the temporary files of queries. They are unlinked as soon as they are open.
const SpillDir = "spill"

// Checkpoints returns the paths of the checkpoints.
func (d Dir) Checkpoints() ([]string, error) { return d.entries(CheckpointDir) }

// Staged returns the paths that hold the files of an unfinished full sync or repair.
func (d Dir) Staged() (paths []string) {
	for _, name := range []string{NewStoreDir, NewLogDir, NewSlotsFile, RepairFile} {
		if d.has(name) {
			paths = append(paths, d.Join(name))
		}
	}
	return paths
}

// Leftovers returns the paths of the copies of data that the store never reads: the files of a
// replaced store, which need not exist, and temporary files.
func (d Dir) Leftovers() ([]string, error) {
	paths, err := d.entries(SpillDir)
	return append(paths, d.Join(OldStoreDir)), err
}

// RepairedLogs returns the paths of the directories in which manual log repairs have preserved the
// log. They may hold the only copy of a write.
func (d Dir) RepairedLogs() (paths []string, err error) {
	names, err := d.FS.List(d.Path)
	for _, name := range names {
		if strings.HasPrefix(name, DamagedLogPrefix) && !strings.HasPrefix(name, cutLogPrefix) {
			paths = append(paths, d.Join(name))
		}
	}
	return paths, err
}

// entries returns the paths in a subdirectory, which need not exist.
func (d Dir) entries(name string) ([]string, error) {
	paths, err := d.FS.List(d.Join(name))
	if errors.Is(err, iofs.ErrNotExist) {
		return nil, nil
	}
	for i := range paths {
		paths[i] = d.FS.PathJoin(d.Join(name), paths[i])
	}
	return paths, err
}
