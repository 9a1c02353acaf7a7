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
)

// DIR/backup has what a node notes of its backups. It may be removed: the node then begins a new
// line, and sends all files again.
const (
	folderName = "backup"
	lineFile   = "line"  // the ID of the line of a node without a cluster
	begunFile  = "begun" // the buckets in which there were backups, one a line
	knownName  = "known" // see known.go, and ownersFile
)

type folder struct {
	fs  vfs.FS
	dir string
}

func newFolder(fs vfs.FS, dir string) folder { return folder{fs, fs.PathJoin(dir, folderName)} }

func (f *folder) path(name string) string { return f.fs.PathJoin(f.dir, name) }

// read returns a small file's content, "" if it is not there.
func (f *folder) read(name string) (string, error) {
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

// write replaces a small file, durably and as a whole.
func (f *folder) write(name, text string) error {
	if err := f.make(); err != nil {
		return err
	}
	return writeWhole(f.fs, f.dir, name, text)
}

// make makes the folder, durably.
func (f *folder) make() error {
	if _, err := f.fs.Stat(f.dir); err == nil {
		return nil
	}
	if err := f.fs.MkdirAll(f.dir, 0o755); err != nil {
		return err
	}
	return syncFolder(f.fs, f.fs.PathDir(f.dir))
}

func writeWhole(fs vfs.FS, dir, name, text string) error {
	tmp := fs.PathJoin(dir, name+".tmp")
	file, err := fs.Create(tmp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = file.Write([]byte(text))
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	if err := fs.Rename(tmp, fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return syncFolder(fs, dir)
}

func syncFolder(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func (f *folder) hasBegun(url string) (bool, error) {
	text, err := f.read(begunFile)
	return strings.Contains("\n"+text, "\n"+url+"\n"), err
}

func (f *folder) noteBegun(url string) error {
	begun, err := f.hasBegun(url)
	if err != nil || begun {
		return err
	}
	text, err := f.read(begunFile)
	if err != nil {
		return err
	}
	return f.write(begunFile, text+url+"\n")
}

// Alone is the Line of a node without a cluster.
type Alone struct {
	place     Place
	following func() bool
}

// NewAlone reads or makes the ID of the line in a data folder. A node that follows another one does
// not back up: the one that it follows does.
func NewAlone(fs vfs.FS, dir string, following func() bool) (*Alone, error) {
	if fs == nil {
		fs = vfs.Default
	}
	f := newFolder(fs, dir)
	line, err := f.read(lineFile)
	if line = strings.TrimSpace(line); err == nil && line == "" {
		line = newID()
		err = f.write(lineFile, line+"\n")
	}
	if err == nil && !isID(line) {
		err = errors.New("it is not 40 hex digits")
	}
	if err != nil {
		return nil, fmt.Errorf("backup: the ID of this node's backups, %s: %w", f.path(lineFile), err)
	}
	// A copy of the folder has the same line. Where it lies tells the two apart.
	host, _ := os.Hostname()
	node := sha256.Sum256([]byte(line + host + dir))
	return &Alone{
		place:     Place{Cluster: line, Line: line, Node: hex.EncodeToString(node[:20]), Archives: true, Snapshots: true, Prunes: true, Slots: "0-16383"},
		following: following,
	}, nil
}

// Place implements Line.
func (a *Alone) Place() Place {
	if a.following() {
		return Place{Follows: true}
	}
	return a.place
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
