package devcluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// state is the content of stateFile, which describes the cluster that owns the directory.
type state struct {
	Nodes    int  `json:"nodes"`
	Replicas int  `json:"replicas"`
	Port     int  `json:"port"`
	Formed   bool `json:"formed"`
	// Backups is the name of the backup directory, a sibling of the data directory. It is empty
	// until backups are first enabled.
	Backups string `json:"backups,omitempty"`
}

const stateFile = "cairn-cluster.json"

// openState reads the directory's state file, or creates one if the directory is empty or missing.
func (c *Cluster) openState() (*state, error) {
	content, err := os.ReadFile(filepath.Join(c.conf.Dir, stateFile))
	if err == nil {
		return c.resume(content)
	}
	if !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	entries, err := os.ReadDir(c.conf.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if len(entries) > 0 {
		return nil, fmt.Errorf("%s contains files that do not belong to a cluster (%s, …): choose an empty directory with --dir", c.conf.Dir, entries[0].Name())
	}
	if err := os.MkdirAll(c.conf.Dir, 0o755); err != nil {
		return nil, err
	}
	if c.conf.Replicas < 0 {
		c.conf.Replicas = 1
	}
	s := &state{Nodes: c.conf.Primaries, Replicas: c.conf.Replicas, Port: c.conf.Port}
	return s, s.save(c.conf.Dir)
}

func (c *Cluster) resume(content []byte) (*state, error) {
	s := &state{}
	if err := json.Unmarshal(content, s); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(c.conf.Dir, stateFile), err)
	}
	if c.conf.Replicas < 0 {
		c.conf.Replicas = s.Replicas
	}
	if s.Nodes != c.conf.Primaries || s.Replicas != c.conf.Replicas || s.Port != c.conf.Port {
		return nil, fmt.Errorf("%s holds a cluster of --nodes %d --replicas %d --port %d: use these flags, or another --dir", c.conf.Dir, s.Nodes, s.Replicas, s.Port)
	}
	return s, nil
}

func (s *state) save(dir string) error {
	content, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return fsutil.ReplaceFile(vfs.Default, filepath.Join(dir, stateFile), append(content, '\n'))
}

// openBackups returns the URL of the backup directory, which it creates if necessary, or "" if
// backups are disabled. Each cluster gets its own directory, so the backups of an earlier, deleted
// cluster are left untouched.
func (c *Cluster) openBackups() (string, error) {
	if !c.conf.Backup {
		return "", nil
	}
	parent := filepath.Dir(c.conf.Dir)
	if c.state.Backups == "" {
		name := filepath.Base(c.conf.Dir) + "-backups"
		c.state.Backups = name
		for i := 2; os.Mkdir(filepath.Join(parent, c.state.Backups), 0o755) != nil; i++ {
			if _, err := os.Stat(filepath.Join(parent, c.state.Backups)); err != nil {
				return "", err
			}
			c.state.Backups = fmt.Sprintf("%s-%d", name, i)
		}
		if err := c.state.save(c.conf.Dir); err != nil {
			return "", err
		}
	}
	return (&url.URL{Scheme: "file", Path: filepath.ToSlash(filepath.Join(parent, c.state.Backups))}).String(), nil
}
