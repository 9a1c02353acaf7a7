package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/server/glob"
)

// cursorFile is the content of Migration.CursorFile, in JSON. It lets a load accept a target that
// has keys, and overwrite or delete them, so it names the target and the scope. Every later release
// must read this format.
type cursorFile struct {
	Format int    `json:"format"`
	State  string `json:"state"` // see MirrorProgress
	// Target has addresses and run IDs, of which the target must have at least one.
	Target []string `json:"target"`
	// Prefixes describes the keys on both sides. Scope describes the exact flags, and is empty in a
	// file for the opposite direction.
	Prefixes string `json:"prefixes"`
	Scope    string `json:"scope,omitempty"`
	// Names has pairs of a key and the name that the opposite direction must give it.
	Names [][2][]byte `json:"names,omitempty"`
	// Libraries and Indexes are those that the target had before the first copy.
	Libraries []string    `json:"libraries,omitempty"`
	Indexes   []indexName `json:"indexes,omitempty"`
	// ImportMode is set while the load has turned that directive on; see importSwitch.
	ImportMode bool `json:"import_mode,omitempty"`
	// CutOver is set once a cutover has succeeded, after which applications may use the target.
	CutOver bool `json:"cut_over,omitempty"`
}

const cursorFileFormat = 1

type indexName struct {
	DB   int    `json:"db"`
	Name string `json:"name"`
}

// ownDefinitions returns Libraries and Indexes.
func (f *cursorFile) ownDefinitions() (libraries []string, indexes []indexdef.Definition) {
	for _, n := range f.Indexes {
		indexes = append(indexes, indexdef.Definition{DB: n.DB, Name: n.Name})
	}
	return f.Libraries, indexes
}

func (f *cursorFile) setOwnDefinitions(libraries []string, indexes []indexdef.Definition) {
	f.Libraries = libraries
	for _, d := range indexes {
		f.Indexes = append(f.Indexes, indexName{d.DB, d.Name})
	}
}

func describePrefixes(from, to remote.Side) string {
	return fmt.Sprintf("%q to %q", patternsOf(from), patternsOf(to))
}

// identities returns cursorFile.Target.
func (t *target) identities(ctx context.Context) []string {
	return slices.Concat([]string{t.endpoint.Addr}, nodes(&t.topology), t.runIDs(ctx))
}

// newCursorFile returns the file of the migration, without a state.
func (m *Migration) newCursorFile(ctx context.Context, t *target) cursorFile {
	s := m.Scope
	return cursorFile{
		Format: cursorFileFormat, Target: t.identities(ctx), Prefixes: describePrefixes(s.Source(), s.Target()),
		Scope: fmt.Sprintf("%q %q %q %q", s.SourceNamespace, s.Match, s.Renames, s.Namespace),
	}
}

// readCursorFile returns the zero value if the migration starts from the beginning.
func (m *Migration) readCursorFile(ctx context.Context, t *target) (cursorFile, error) {
	if m.CursorFile == "" {
		return cursorFile{}, nil
	}
	var found cursorFile
	text, err := os.ReadFile(m.CursorFile)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(text) == 0:
		return found, nil
	case err != nil:
		return found, err
	case json.Unmarshal(text, &found) != nil || found.Format != cursorFileFormat || found.State == "":
		return found, fmt.Errorf("%s is not a cursor file of this release", m.CursorFile)
	case m.Replace:
		return cursorFile{}, nil
	}
	switch want := m.newCursorFile(ctx, t); {
	case !slices.ContainsFunc(want.Target, func(id string) bool { return slices.Contains(found.Target, id) }):
		return found, fmt.Errorf("%s belongs to another target than %s: use --replace to copy all keys to that one", m.CursorFile, m.Target)
	case found.Prefixes != want.Prefixes:
		return found, fmt.Errorf("%s is for a copy of the keys %s, but these flags copy %s", m.CursorFile, found.Prefixes, want.Prefixes)
	case found.Scope != "" && found.Scope != want.Scope,
		slices.ContainsFunc(found.Names, func(n [2][]byte) bool { return m.Scope.Key(string(n[0])) != string(n[1]) }):
		return found, fmt.Errorf("%s needs other values of --match or --rename", m.CursorFile)
	}
	return found, nil
}

func (f *cursorFile) write(path string) error {
	err := fsutil.ReplaceUserFile(path, 0o600, func(w io.Writer) error { return json.NewEncoder(w).Encode(f) })
	if err != nil {
		return fmt.Errorf("failed to save the cursor: %w", err)
	}
	return nil
}

// checkCursorFiles fails now if a cursor could not be saved later.
func (m *Migration) checkCursorFiles(ctx context.Context) error {
	for _, path := range []string{m.CursorFile, m.ReverseCursorFile} {
		if path == "" {
			continue
		}
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return fmt.Errorf("cannot save a cursor in %s, which is not a regular file", path)
		}
		probe, err := os.CreateTemp(filepath.Dir(path), "cairn-cursor")
		if err == nil {
			err = errors.Join(probe.Close(), os.Remove(probe.Name()))
		}
		if err != nil {
			return fmt.Errorf("cannot save a cursor in %s: %w", path, err)
		}
	}
	if m.ReverseCursorFile != "" {
		if _, err := m.reverseCursor(ctx); err != nil {
			return fmt.Errorf("--reverse-cursor-file: %w", err)
		}
	}
	return nil
}

// cursorSaver returns a function for Mirror.Save.
func (s *Session) cursorSaver(ctx context.Context) func(context.Context, MirrorProgress) error {
	s.cursor = s.newCursorFile(ctx, &s.initial)
	s.cursor.setOwnDefinitions(s.libraries, s.indexes)
	return func(_ context.Context, p MirrorProgress) error {
		inUse := s.inUse.Load()
		if p.State == s.cursor.State && inUse == s.cursor.CutOver {
			return nil
		}
		s.cursor.State, s.cursor.CutOver, s.cursor.ImportMode = p.State, inUse, s.imports.isOn()
		return s.cursor.write(s.CursorFile)
	}
}

// reverseCursor returns the file with which the source can follow the target from now on.
func (m *Migration) reverseCursor(ctx context.Context) (f cursorFile, err error) {
	for _, pattern := range m.Scope.Match {
		if pattern != keytool.Escape(glob.LiteralPrefix(pattern))+"*" { // the way back would own the source's other keys
			return f, fmt.Errorf("each --match must be a prefix followed by *, but one is %s", quoted(pattern))
		}
	}
	back := &Mirror{Source: m.Target, Target: m.Source, Scope: remote.Scope{Match: patternsOf(m.Scope.Target())}}
	t, err := inspectTarget(ctx, m.Source)
	if err != nil {
		return f, err
	}
	f = cursorFile{Format: cursorFileFormat, Target: t.identities(ctx), Prefixes: describePrefixes(m.Scope.Target(), m.Scope.Source())}
	for _, r := range m.Scope.Renames {
		if name := m.Scope.SourceNamespace.Key(r.From); m.Scope.Selects(name) {
			f.Names = append(f.Names, [2][]byte{[]byte(m.Scope.Key(name)), []byte(name)})
		}
	}
	f.State, err = back.StateNow(ctx)
	return f, err
}

// saveCutover writes the cursor files after a successful cutover.
func (s *Session) saveCutover(ctx context.Context) error {
	if s.CursorFile != "" {
		s.cursor.CutOver, s.cursor.ImportMode = true, false
		if err := s.cursor.write(s.CursorFile); err != nil {
			return err
		}
	}
	if s.ReverseCursorFile == "" {
		return nil
	}
	f, err := s.reverseCursor(ctx)
	if err != nil {
		return fmt.Errorf("the copy is complete, but it has no reverse cursor: %w", err)
	}
	return f.write(s.ReverseCursorFile)
}
