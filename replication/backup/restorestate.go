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

	"github.com/cairndb/cairn/engine/fsutil"
)

// RestoringFile exists in a data directory for the entire duration of a restore, so that no server
// starts on an incomplete one. Its first line is the command that resumes the restore, and its
// second line is the RestoreState.
const RestoringFile = "RESTORING"

// RestoreState is the persistent state of a restore into a directory: the request, the point in
// time that it resolved to, and the progress. Repeating the same request resumes an interrupted
// restore.
type RestoreState struct {
	URL string `json:"url"`
	// Want holds the request as typed, so that a relative time such as "an hour ago" keeps its
	// original meaning.
	Want   []string  `json:"want"`
	Moment time.Time `json:"moment"`
	Cut    string    `json:"cut,omitempty"`
	// Main is the line whose files become the directory's store. Fetched indicates that those files
	// are downloaded, and possibly installed. Imported lists the lines whose slots have since been
	// copied into the store.
	Main     string   `json:"main,omitempty"`
	Fetched  bool     `json:"fetched,omitempty"`
	Imported []string `json:"taken,omitempty"`
	Step     string   `json:"step,omitempty"` // see stepTTL

	fs      vfs.FS
	dir     string
	command string
	// Resumed indicates that an earlier run started this restore.
	Resumed bool `json:"-"`
}

var (
	// ErrRestoring indicates that a directory holds an incomplete restore.
	ErrRestoring = errors.New("an incomplete restore")
	// ErrNotEmpty indicates that the target directory of a restore is not empty.
	ErrNotEmpty = errors.New("the directory is not empty; a restore needs a new one")
)

// CheckRestored returns ErrRestoring, with instructions for resuming, if a data directory holds an
// incomplete restore.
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

func readRestoring(fs vfs.FS, dir string) (command string, r *RestoreState, err error) {
	file, err := fs.Open(fs.PathJoin(dir, RestoringFile))
	if err != nil {
		return "", nil, err
	}
	text, err := io.ReadAll(io.LimitReader(file, 1<<20))
	if err = errors.Join(err, file.Close()); err != nil {
		return "", nil, err
	}
	command, rest, _ := cutLine(string(text))
	r = &RestoreState{}
	return command, r, json.Unmarshal([]byte(rest), r)
}

// BeginRestore starts a restore into an empty directory, or resumes the same restore. command is
// the command line that the operator typed.
func BeginRestore(fs vfs.FS, dir, command string, want RestoreState) (*RestoreState, error) {
	r := &want
	_, old, err := readRestoring(fs, dir)
	switch {
	case errors.Is(err, iofs.ErrNotExist):
		if names, err := fs.List(dir); err == nil && slices.ContainsFunc(names, isContent) {
			return nil, fmt.Errorf("%s: %w", dir, ErrNotEmpty)
		}
	case err == nil && old.URL == want.URL && reflect.DeepEqual(old.Want, want.Want):
		r, r.Resumed = old, true
		r.Resumed = true
	case old != nil && old.Fetched:
		return nil, fmt.Errorf("%s holds another restore that is nearly done: finish it, or remove the directory", dir)
	}
	r.fs, r.dir, r.command = fs, dir, command
	return r, nil
}

// isContent reports whether an entry makes a directory unsuitable for a new restore. A restore that
// crashes before its first Save leaves no such entry.
func isContent(name string) bool {
	return name != "lost+found" && name != restoringLock && name != RestoringFile+fsutil.TempSuffix
}

// restoringLock prevents concurrent restores into one directory.
const restoringLock = RestoringFile + ".lock"

// lock locks the directory for this process, creating it if necessary.
func (r *RestoreState) lock() (unlock func() error, err error) {
	if _, err := r.fs.Stat(r.dir); err != nil {
		if err := r.fs.MkdirAll(r.dir, 0o755); err != nil {
			return nil, err
		}
		if err := fsutil.SyncDir(r.fs, r.fs.PathDir(r.dir)); err != nil {
			return nil, err
		}
	}
	name := r.fs.PathJoin(r.dir, restoringLock)
	lock, err := r.fs.Lock(name)
	if err != nil {
		return nil, fmt.Errorf("another restore is running in %s: %w", r.dir, err)
	}
	return func() error { return errors.Join(r.fs.Remove(name), lock.Close()) }, nil
}

// checkUnused returns ErrNotEmpty if the directory has a store that is not part of a restore. A node
// or another restore may have created it since BeginRestore, which does not hold the lock.
func (r *RestoreState) checkUnused() error {
	names, err := r.fs.List(r.dir)
	if err == nil && slices.Contains(names, "store") && !slices.Contains(names, RestoringFile) {
		return fmt.Errorf("%s: %w", r.dir, ErrNotEmpty)
	}
	return err
}

// Save persists the restore's progress.
func (r *RestoreState) Save() error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := r.fs.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	return fsutil.ReplaceFile(r.fs, r.fs.PathJoin(r.dir, RestoringFile), []byte(r.command+"\n"+string(text)+"\n"))
}

// Finish marks the restore as complete, so that a node can start on the directory.
func (r *RestoreState) Finish() error {
	f := newStateDir(r.fs, r.dir)
	if err := f.write(restoredFile, restoredMark); err != nil {
		return err
	}
	if err := r.fs.Remove(r.fs.PathJoin(r.dir, RestoringFile)); err != nil {
		return err
	}
	return fsutil.SyncDir(r.fs, r.dir)
}

func cutLine(text string) (line, rest string, found bool) {
	for i := range len(text) {
		if text[i] == '\n' {
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}
