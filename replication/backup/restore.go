package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"reflect"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// RestoringFile stands in a data folder from the first byte of a restore to the last, so that no
// server takes a half one for a whole. It has a line that tells how to go on, and a line for
// Restoring.
const RestoringFile = "RESTORING"

// Restoring is a restore into a folder: what was asked for, the moment that was found for it, and
// how far it has come. The same request again goes on where it was cut.
type Restoring struct {
	URL string `json:"url"`
	// Want are the request's words, so that "an hour ago" stays what it was at first.
	Want   []string  `json:"want"`
	Moment time.Time `json:"moment"`
	Cut    string    `json:"cut,omitempty"`
	// Main is the line whose files become the folder's store. Fetched: they are there, and only
	// have to be installed, or are. Taken are the lines whose slots were copied into it since.
	Main    string   `json:"main,omitempty"`
	Fetched bool     `json:"fetched,omitempty"`
	Taken   []string `json:"taken,omitempty"`
	Step    string   `json:"step,omitempty"` // see stepTTL

	fs      vfs.FS
	dir     string
	command string
	// Resumed: an earlier run has begun this restore.
	Resumed bool `json:"-"`
}

var (
	// ErrRestoring: the folder holds half a restore.
	ErrRestoring = errors.New("half a restore")
	// ErrNotEmpty: a restore makes a new data folder.
	ErrNotEmpty = errors.New("the folder is not empty: a restore needs a new one")
)

// CheckRestored reports with ErrRestoring that a data folder holds half a restore, and how to go
// on.
func CheckRestored(fs vfs.FS, dir string) error {
	command, _, err := readRestoring(fs, dir)
	switch {
	case errors.Is(err, iofs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("%s holds %w, and %s can't be read: %w", dir, ErrRestoring, RestoringFile, err)
	}
	return fmt.Errorf("%s holds %w. To finish it: %s", dir, ErrRestoring, command)
}

func readRestoring(fs vfs.FS, dir string) (command string, r *Restoring, err error) {
	file, err := fs.Open(fs.PathJoin(dir, RestoringFile))
	if err != nil {
		return "", nil, err
	}
	text, err := io.ReadAll(io.LimitReader(file, 1<<20))
	if err = errors.Join(err, file.Close()); err != nil {
		return "", nil, err
	}
	command, rest, _ := cutLine(string(text))
	r = &Restoring{}
	return command, r, json.Unmarshal([]byte(rest), r)
}

// BeginRestore takes a folder that is empty or has the same restore in it. command is what the
// operator has typed.
func BeginRestore(fs vfs.FS, dir, command string, want Restoring) (*Restoring, error) {
	r := &want
	_, old, err := readRestoring(fs, dir)
	switch {
	case errors.Is(err, iofs.ErrNotExist):
		if names, err := fs.List(dir); err == nil && slices.ContainsFunc(names, func(n string) bool { return n != "lost+found" && n != restoringLock }) {
			return nil, fmt.Errorf("%s: %w", dir, ErrNotEmpty)
		}
	case err == nil && old.URL == want.URL && reflect.DeepEqual(old.Want, want.Want):
		r, r.Resumed = old, true
		r.Resumed = true
	case old != nil && old.Fetched:
		return nil, fmt.Errorf("%s holds another restore that is nearly done: finish it, or remove the folder", dir)
	}
	r.fs, r.dir, r.command = fs, dir, command
	return r, nil
}

// restoringLock keeps two restores out of one folder.
const restoringLock = RestoringFile + ".lock"

// lock takes the folder for this process, and makes it if it is not there.
func (r *Restoring) lock() (unlock func() error, err error) {
	if _, err := r.fs.Stat(r.dir); err != nil {
		if err := r.fs.MkdirAll(r.dir, 0o755); err != nil {
			return nil, err
		}
		if err := syncFolder(r.fs, r.fs.PathDir(r.dir)); err != nil {
			return nil, err
		}
	}
	name := r.fs.PathJoin(r.dir, restoringLock)
	lock, err := r.fs.Lock(name)
	if err != nil {
		return nil, fmt.Errorf("another restore works in %s: %w", r.dir, err)
	}
	return func() error { return errors.Join(r.fs.Remove(name), lock.Close()) }, nil
}

// Note writes down how far the restore is.
func (r *Restoring) Note() error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := r.fs.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	return writeWhole(r.fs, r.dir, RestoringFile, r.command+"\n"+string(text)+"\n")
}

// Finish makes the folder a node's.
func (r *Restoring) Finish() error {
	f := newFolder(r.fs, r.dir)
	if err := f.write(restoredFile, restoredMark); err != nil {
		return err
	}
	if err := r.fs.Remove(r.fs.PathJoin(r.dir, RestoringFile)); err != nil {
		return err
	}
	return syncFolder(r.fs, r.dir)
}

func cutLine(text string) (line, rest string, found bool) {
	for i := range len(text) {
		if text[i] == '\n' {
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}
