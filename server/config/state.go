package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// StateFile is the file in the data directory that holds the values that a restart must not revert:
// the role of a standalone node, and the cluster-wide directives of a cluster node.
//
// A saved value overrides sources that have not changed, but an edit of the sources is a command.
// To recognize edits, each entry has the value that the sources gave when it was saved. The file
// has these lines, quoted as in a configuration file:
//
//	cluster id
//	directive version value [given]
const StateFile = "cairn.state.conf"

const stateHeader = "# Written by Cairn. To change a value, use a command or the configuration file.\n"

// state is the content of StateFile. Config.mu guards it.
type state struct {
	fs     vfs.FS // nil if the state is not saved
	text   string // as last read or written
	exists bool   // the file does, although text may be empty

	cluster string // the ID of the cluster that the entries belong to; "" if there is none
	entries map[*Directive]entry
	// given holds the values that the sources gave at startup, for the directives that they set.
	given map[*Directive]string
}

// entry is a saved value.
type entry struct {
	version uint64 // orders the values of a cluster-wide directive
	value   string
	// given is the value that the sources gave, if isGiven is set.
	given   string
	isGiven bool
}

// restores reports whether a restart takes a directive's value from StateFile.
func (s *state) restores(d *Directive) bool {
	_, ok := s.entries[d]
	return ok && s.fs != nil
}

// inState reports whether StateFile may hold a directive, in the node's current mode.
func (c *Config) inState(d *Directive) bool {
	if c.ClusterEnabled() {
		return d.clusterWide()
	}
	return d == replicaOfDirective
}

// given returns the values of the directives that the sources set, except for the managed ones.
func (l *loader) given() map[*Directive]string {
	given := map[*Directive]string{}
	for name := range l.seen {
		if d := find(name); !l.c.managed(d) {
			given[d] = l.c.value(d).text
		}
	}
	return given
}

// givenNow returns the values that the sources would give at the next start. If they cannot be read
// again, as a pipe cannot, it returns those of the last start.
func (c *Config) givenNow() map[*Directive]string {
	text := ""
	if c.path != "" {
		info, err := os.Stat(c.path)
		if err != nil || !info.Mode().IsRegular() {
			return c.state.given
		}
		if text, err = ReadFile(c.path); err != nil {
			return c.state.given
		}
	}
	l := c.parse(text)
	if c.savedPath != "" && l.saved() != nil || l.err() != nil {
		return c.state.given
	}
	return l.given()
}

// Change is a value that replaces another, without a command on this node.
type Change struct{ Name, Previous, Value string }

// LoadState applies StateFile. It returns the saved values that override the sources, and the edits
// of the sources that replace saved values. fs holds the data directory. The caller must call
// SaveState once it has locked that directory.
func (c *Config) LoadState(fs vfs.FS) (overridden, edits []Change, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, path := &c.state, fs.PathJoin(c.Dir(), StateFile)
	s.fs = fs
	if err := s.read(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("%s: %w (without this file, the node starts with the values in its configuration)", path, err)
	}
	maps.DeleteFunc(s.entries, func(d *Directive, _ entry) bool { return !c.inState(d) })
	if !c.ClusterEnabled() {
		s.cluster = ""
	}
	for _, d := range all {
		e, ok := s.entries[d]
		if !ok {
			continue
		}
		saved, err := d.parseSaved(e.value)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %s: %w", path, d.Name, err)
		}
		given, isGiven := s.given[d]
		changed := isGiven && (!e.isGiven || given != e.given)
		// Removing a line that was already overridden requests nothing.
		removed := !isGiven && e.isGiven && e.given == e.value
		switch configured := c.value(d); {
		case configured.same(saved):
			// An edit may only record an earlier command. With a new version, it would undo the
			// changes that the node has missed since.
		case changed || removed:
			e.version, e.value = s.nextVersion(), configured.saved()
			edits = append(edits, Change{d.Name, saved.text, configured.text})
		default:
			c.values[index[d]].Store(saved)
			overridden = append(overridden, Change{d.Name, configured.text, saved.text})
		}
		e.given, e.isGiven = given, isGiven
		s.entries[d] = e
	}
	c.share()
	return overridden, edits, nil
}

// SaveState writes StateFile, if LoadState has changed its content.
func (c *Config) SaveState() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.saveState()
}

// saved returns the form of a value that parseSaved reads.
func (v *value) saved() string {
	if v.automatic {
		return ""
	}
	return v.text
}

// parseSaved parses the value of an entry. An empty one is the default.
func (d *Directive) parseSaved(text string) (*value, error) {
	if text == "" {
		return newConfig().value(d), nil
	}
	v, err := d.parse(strings.Split(text, " "), value{})
	return &v, err
}

// nextVersion returns the time in microseconds, raised if necessary to exceed all known versions.
func (s *state) nextVersion() uint64 {
	version := uint64(time.Now().UnixMicro())
	for _, e := range s.entries {
		version = max(version, e.version+1)
	}
	return version
}

// record saves entries. If that fails, the previous ones stay, and no other node sees the new ones.
func (c *Config) record(entries map[*Directive]entry) error {
	if len(entries) == 0 {
		return nil
	}
	before := maps.Clone(c.state.entries)
	maps.Copy(c.state.entries, entries)
	err := c.supersedeSources(slices.Collect(maps.Keys(entries))...)
	if err != nil {
		c.state.entries = before
	}
	c.share()
	return err
}

// adopt installs entries, and tries to save them.
func (c *Config) adopt(entries map[*Directive]entry) error {
	if len(entries) == 0 {
		return nil
	}
	maps.Copy(c.state.entries, entries)
	c.share()
	return c.supersedeSources(slices.Collect(maps.Keys(entries))...)
}

// supersedeSources saves the state, such that the entries of the given directives override what the
// sources give now. An edit that precedes a command, or that the node has made itself, must not
// count as a newer command at the next start.
func (c *Config) supersedeSources(directives ...*Directive) error {
	if c.state.fs == nil {
		return nil
	}
	given := c.givenNow()
	for _, d := range directives {
		if e, ok := c.state.entries[d]; ok {
			e.given, e.isGiven = given[d]
			c.state.entries[d] = e
		}
	}
	return c.saveState()
}

func (c *Config) saveState() error {
	if c.state.format(true) == c.state.text {
		return nil
	}
	return c.writeState()
}

func (c *Config) writeState() error {
	s := &c.state
	if s.fs == nil {
		return nil
	}
	text := s.format(true)
	if err := fsutil.ReplaceFile(s.fs, s.fs.PathJoin(c.Dir(), StateFile), []byte(stateHeader+text)); err != nil {
		return err
	}
	s.text, s.exists = text, true
	return nil
}

func (s *state) read(path string) error {
	f, err := s.fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	content, err := readText(f)
	if err != nil {
		return err
	}
	if strings.TrimSpace(content) == "" { // a node writes at least the header
		return errors.New("the file is empty, so its values are lost")
	}
	s.text, s.exists = strings.TrimPrefix(content, stateHeader), true
	s.cluster, s.entries, err = parseState(s.text)
	return err
}

// parseState parses the lines of StateFile. It skips the directives of later releases.
func parseState(text string) (cluster string, entries map[*Directive]entry, err error) {
	entries = map[*Directive]entry{}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		words, err := splitLine(line)
		if err == nil && len(words) == 2 && words[0] == "cluster" {
			cluster = words[1]
			continue
		}
		if err != nil || len(words) < 3 || len(words) > 4 {
			return "", nil, fmt.Errorf("malformed line %q", line)
		}
		e := entry{value: words[2], isGiven: len(words) == 4}
		if e.isGiven {
			e.given = words[3]
		}
		if e.version, err = strconv.ParseUint(words[1], 10, 63); err != nil {
			return "", nil, fmt.Errorf("malformed line %q", line)
		}
		if d := find(words[0]); d != nil {
			entries[d] = e
		}
	}
	return cluster, entries, nil
}
