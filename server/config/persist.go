package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// SavedFile is the file in the data directory that holds persisted directives if the node has no
// configuration file that it can write. It overrides the configuration file; standard input and the
// command line override it.
const SavedFile = "cairn.auto.conf"

const savedHeader = "# Written by CONFIG PERSIST. These lines override the configuration file.\n"

// Persisted is the effect of Persist on one directive.
type Persisted struct {
	Name            string // the main name
	Previous, Value string // as CONFIG GET returns them
	// Restart is set if the node runs with Previous until it restarts.
	Restart bool
	// Ignored is set if the directive has no effect in Cairn.
	Ignored bool
	// OverriddenBy is "command line" or "standard input" if that source set a different value at
	// startup, and would therefore override the saved value at the next start.
	OverriddenBy string
	File         string // where the value is saved
}

// override is a value from a source that takes precedence over all files.
type override struct{ source, text string }

// Persist saves name/value pairs for the next start, and applies those that can change while the
// node runs. It changes only their lines of the file. If it fails, nothing has changed. local is as
// for SetFromClient. With dryRun it only validates the pairs and returns their effects.
func (c *Config) Persist(pairs [][2]string, local, dryRun bool) ([]Persisted, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	changes, err := c.plan(pairs, func(d *Directive) error { return c.persistable(d, local) })
	if err != nil {
		return nil, err
	}
	path, err := c.persistPath()
	if err != nil {
		return nil, err
	}
	values := map[*Directive]*value{}
	var hot []change
	effects := make([]Persisted, len(changes))
	for i, ch := range changes {
		if values[ch.d] != nil {
			return nil, setError(ch.name, errors.New("duplicate parameter"))
		}
		values[ch.d], effects[i] = ch.v, c.effect(ch)
		if ch.d.Flags&Hot != 0 {
			hot = append(hot, ch)
		}
	}
	if len(hot) < len(changes) && c.checkStart != nil {
		if err := c.checkStart(c.atNextStart(values)); err != nil {
			return nil, fmt.Errorf("the node would fail to start: %w", err)
		}
	}
	if !dryRun {
		if err := c.apply(hot); err != nil {
			return nil, err
		}
		if path, err = c.save(path, values); err != nil {
			c.revert(hot)
			return nil, fmt.Errorf("failed to save the configuration: %w", err)
		}
		c.notePending(values)
		// If the entries cannot be saved, the next start takes the edit of the file as a command.
		_ = c.adopt(c.proposals(hot))
	}
	for i := range effects {
		effects[i].File = path
	}
	return effects, nil
}

// OnPersist sets a function that can reject a Persist of startup directives. It receives the
// configuration with which the node would start.
func (c *Config) OnPersist(check func(next *Config) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkStart = check
}

// atNextStart returns the configuration that the node has after saving values and restarting.
func (c *Config) atNextStart(values map[*Directive]*value) *Config {
	next := newConfig()
	for i, d := range all {
		next.values[i].Store(cmp.Or(values[d], c.nextValue(d)))
	}
	return next
}

func (c *Config) effect(ch change) Persisted {
	p := Persisted{Name: ch.d.Name, Previous: c.value(ch.d).text, Value: ch.v.text, Ignored: ch.d.Flags&Ignored != 0}
	p.Restart = ch.d.Flags&Hot == 0 && !p.Ignored && p.Value != p.Previous
	if o, ok := c.overrides[ch.d]; ok && o.text != p.Value && !c.state.restores(ch.d) {
		p.OverriddenBy = o.source
	}
	return p
}

// persistable is like settable, but for Persist. Startup directives that grant access or weaken
// security count as protected here, because CONFIG SET cannot change them at all.
func (c *Config) persistable(d *Directive, local bool) error {
	if path := c.secretPath(d); path != "" {
		return fmt.Errorf("the value comes from %s: change that file instead", path)
	}
	if d.Flags&Hot != 0 {
		return c.settable(d, local)
	}
	if PerNode(d.Name) {
		return errors.New("can't set immutable config")
	}
	sensitive := d.Topic == topicSecurity || d.Topic == topicTLS || d.Topic == topicProcess ||
		strings.HasPrefix(d.Name, "cluster-bus-") || strings.HasPrefix(d.Name, "unixsocket")
	if (sensitive || d.Flags&Protected != 0) && !c.allowsProtected(local) {
		return errProtected
	}
	return nil
}

// persistPath returns the file to save directives in. Once SavedFile exists it stays in use,
// because its lines would override those of the configuration file.
func (c *Config) persistPath() (string, error) {
	if _, err := os.Stat(c.savedPath); err != nil && replaceable(c.path) {
		return c.path, nil
	}
	if c.savedPath == "" {
		return "", ErrNoFile
	}
	if err := probeDir(c.savedPath); err != nil {
		return "", fmt.Errorf("failed to save the configuration: %w", err)
	}
	return c.savedPath, nil
}

// replaceable reports whether path is a regular file that this process may rewrite.
func replaceable(path string) bool {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return false
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o222 == 0 {
		return false
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	return err == nil && f.Close() == nil && probeDir(path) == nil
}

// probeDir checks that a file can be written next to path.
func probeDir(path string) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n")
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}

// save writes values to path, or to SavedFile if that fails, and returns the file that it used. A
// configuration file that is a mount point looks writable, but cannot be replaced.
func (c *Config) save(path string, values map[*Directive]*value) (string, error) {
	old, err := ReadFile(path)
	if path == c.savedPath && errors.Is(err, os.ErrNotExist) {
		old, err = savedHeader, nil
	}
	if err == nil {
		err = replaceFile(path, edited(old, values, ""), 0o600)
	}
	if err != nil && path != c.savedPath && c.savedPath != "" {
		return c.save(c.savedPath, values)
	}
	return path, err
}

// edited returns the text of a file in which the directives have the given values. A directive
// stays in place, unless a later include could override it. The others are appended, after heading
// unless that is empty or already present.
func edited(old string, values map[*Directive]*value, heading string) string {
	lines := slices.Collect(strings.Lines(old))
	lastInclude := -1
	for i, line := range lines {
		if hasName(line, "include") {
			lastInclude = i
		}
	}
	var b strings.Builder
	left := maps.Clone(values)
	write := func(d *Directive) {
		v := left[d]
		if v == nil {
			return
		}
		if d.Name == "save" && v.text != "" && lastInclude >= 0 {
			b.WriteString("save \"\"\n") // its lines accumulate
		}
		for _, line := range d.lines(v) {
			b.WriteString(line + "\n")
		}
		delete(left, d)
	}
	for i, line := range lines {
		if d := directiveOf(line); values[d] == nil {
			b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		} else if i > lastInclude {
			write(d)
		}
	}
	if len(left) > 0 && !strings.Contains(old, heading) {
		b.WriteString("\n" + heading + "\n")
	}
	for _, d := range all {
		write(d)
	}
	return b.String()
}

// notePending records the saved values of startup directives.
func (c *Config) notePending(values map[*Directive]*value) {
	if c.pending == nil {
		c.pending = map[*Directive]*value{}
	}
	var names []string
	for _, d := range all {
		if v := values[d]; v != nil && d.Flags&Hot == 0 {
			c.pending[d] = v
		}
		if v := c.pending[d]; v != nil {
			if e := c.effect(change{d: d, v: v}); e.Restart && e.OverriddenBy == "" {
				names = append(names, d.Name)
			}
		}
	}
	c.pendingNames.Store(&names)
}

// PendingRestart returns the directives for which Persist has saved a value that takes effect at
// the next start. The caller must not modify the slice.
func (c *Config) PendingRestart() []string {
	if names := c.pendingNames.Load(); names != nil {
		return *names
	}
	return nil
}

// nextValue returns the value that a directive should have after a restart.
func (c *Config) nextValue(d *Directive) *value {
	if v := c.pending[d]; v != nil {
		return v
	}
	return c.value(d)
}

// SavedNames returns the directives that were loaded from SavedFile.
func (c *Config) SavedNames() []string { return c.savedNames }

// saved applies SavedFile. It is read last, because any other source may set dir.
func (l *loader) saved() error {
	dir, err := filepath.Abs(l.c.Dir())
	if err != nil {
		return err
	}
	path := filepath.Join(dir, SavedFile)
	l.c.savedPath = path
	if _, err := os.Stat(path); err != nil {
		return nil //nolint:nilerr // opening the store reports a directory that is unusable
	}
	text, err := ReadFile(path)
	if err != nil {
		return fmt.Errorf("can't read %s: %w", path, err)
	}
	for i, line := range strings.Split(text, "\n") {
		at, d := FileError{Source: path, Line: i + 1, Text: strings.TrimSpace(line)}, directiveOf(line)
		if _, overridden := l.c.overrides[d]; overridden {
			continue
		}
		if d != nil && d.Name == "dir" {
			at.Err = errors.New("dir cannot be set in the data directory")
			return &at
		}
		if d != nil && !slices.Contains(l.c.savedNames, d.Name) {
			l.c.savedNames = append(l.c.savedNames, d.Name)
			delete(l.seen, d.Name) // replaces the lines of the configuration file, even if they accumulate
		}
		l.line(at, 0)
	}
	return nil
}
