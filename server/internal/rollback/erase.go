package rollback

import (
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
)

// DataFiles returns the paths of the files that contain keys, including unfinished ones, and of the
// automatic log cuts that the log has not regained.
func (m *Manager) DataFiles() ([]string, error) {
	files, err := m.savedFiles()
	cuts, cutErr := engine.UnreplacedLogCuts(m.o.Dir, m.o.FS)
	return append(files, cuts...), errors.Join(err, cutErr)
}

func (m *Manager) savedFiles() (paths []string, err error) {
	names, err := m.o.FS.List(m.dir.name)
	slices.Sort(names)
	for _, name := range names {
		base, _, _ := strings.Cut(name, ".")
		if _, ok := parseTail(base); ok && !strings.HasPrefix(name[len(base):], reportSuffix) {
			paths = append(paths, m.o.FS.PathJoin(m.dir.name, name))
		}
	}
	return paths, ignoreMissing(err)
}

// Erase deletes the results of DataFiles, and returns them. They may hold the only copy of a write.
func (m *Manager) Erase() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	files, err := m.eraseSavedFiles()
	cuts, cutErr := m.eraseCuts()
	m.maintain()
	return append(files, cuts...), errors.Join(err, cutErr)
}

func (m *Manager) eraseCuts() ([]string, error) {
	dirs, err := engine.UnreplacedLogCuts(m.o.Dir, m.o.FS)
	if len(dirs) == 0 || err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		if err := m.o.FS.RemoveAll(dir); err != nil {
			return nil, err
		}
		m.o.Logger.Warn("rollback: deleted the segments of a log repair for a purge", "dir", dir)
	}
	return dirs, fsutil.SyncDir(m.o.FS, m.o.Dir)
}

// eraseSavedFiles also deletes the reports of those files.
func (m *Manager) eraseSavedFiles() (paths []string, err error) {
	if paths, err = m.savedFiles(); err != nil {
		return nil, err
	}
	for _, path := range paths {
		base, _, _ := strings.Cut(m.o.FS.PathBase(path), ".")
		id, _ := parseTail(base)
		if err = errors.Join(ignoreMissing(m.o.FS.Remove(path)), m.dir.remove(id, allSuffixes)); err != nil {
			break
		}
		m.reports = slices.DeleteFunc(m.reports, func(r *report) bool { return r.tail == id })
		m.o.Logger.Warn("rollback: deleted saved keys for a purge", "file", path)
	}
	return paths, err
}
