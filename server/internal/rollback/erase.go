package rollback

import (
	"errors"
	"slices"
	"strings"
)

// DataFiles returns the paths of the files that contain keys, including unfinished ones.
func (m *Manager) DataFiles() (paths []string, err error) {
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

// Erase deletes the rollbacks that have data files, and returns the paths of those files. They may
// hold the only copy of a write.
func (m *Manager) Erase() (paths []string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if paths, err = m.DataFiles(); err != nil {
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
	m.maintain()
	return paths, err
}
