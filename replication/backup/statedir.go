package backup

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// DIR/backup holds a node's local backup state. If it is removed, the node starts a new line and
// uploads all files again.
const (
	stateDirName    = "backup"
	lineFile        = "line"  // line ID of a standalone node
	usedBucketsFile = "begun" // buckets known to hold backups, one URL per line
	knownName       = "known" // see known.go
)

type stateDir struct {
	fs  vfs.FS
	dir string
}

func newStateDir(fs vfs.FS, dir string) stateDir { return stateDir{fs, fs.PathJoin(dir, stateDirName)} }

func (f *stateDir) path(name string) string { return f.fs.PathJoin(f.dir, name) }

// read returns the content of a small file, or "" if it does not exist.
func (f *stateDir) read(name string) (string, error) {
	file, err := f.fs.Open(f.path(name))
	if errors.Is(err, iofs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(file, 1<<20))
	return string(text), errors.Join(err, file.Close())
}

// write replaces a small file atomically and durably.
func (f *stateDir) write(name, text string) error {
	if err := f.create(); err != nil {
		return err
	}
	return fsutil.ReplaceFile(f.fs, f.fs.PathJoin(f.dir, name), []byte(text))
}

// create creates the directory durably.
func (f *stateDir) create() error {
	if _, err := f.fs.Stat(f.dir); err == nil {
		return nil
	}
	if err := fsutil.Mkdir(f.fs, f.dir, 0o755); err != nil {
		return err
	}
	return fsutil.SyncDir(f.fs, f.fs.PathDir(f.dir))
}

func (f *stateDir) hasBackups(url string) (bool, error) {
	text, err := f.read(usedBucketsFile)
	return strings.Contains("\n"+text, "\n"+url+"\n"), err
}

func (f *stateDir) markHasBackups(url string) error {
	recorded, err := f.hasBackups(url)
	if err != nil || recorded {
		return err
	}
	text, err := f.read(usedBucketsFile)
	if err != nil {
		return err
	}
	return f.write(usedBucketsFile, text+url+"\n")
}

// Standalone implements Line for a node that is not in a cluster.
type Standalone struct {
	role      Role
	following func() bool
}

// NewStandalone reads or creates the line ID in a data directory. A replica does not back up; its
// primary does.
func NewStandalone(fs vfs.FS, dir string, following func() bool) (*Standalone, error) {
	if fs == nil {
		fs = vfs.Default
	}
	f := newStateDir(fs, dir)
	line, err := f.read(lineFile)
	if line = strings.TrimSpace(line); err == nil && line == "" {
		line = newID()
		err = f.write(lineFile, line+"\n")
	}
	if err == nil && !isID(line) {
		err = errors.New("it is not 40 hex digits")
	}
	if err != nil {
		return nil, fmt.Errorf("backup: loading this node's backup ID from %s: %w", f.path(lineFile), err)
	}
	// A copy of the directory has the same line ID, so its location distinguishes the two.
	host, _ := os.Hostname()
	node := sha256.Sum256([]byte(line + host + dir))
	return &Standalone{
		role:      Role{Cluster: line, Line: line, Node: hex.EncodeToString(node[:20]), Archives: true, Snapshots: true, Prunes: true, Slots: "0-16383"},
		following: following,
	}, nil
}

// BackupRole implements Line.
func (a *Standalone) BackupRole() Role {
	if a.following() {
		return Role{Former: &a.role}
	}
	return a.role
}

func newID() string {
	var id [20]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

func isID(s string) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) == 20 && s == strings.ToLower(s)
}
