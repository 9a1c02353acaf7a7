package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// walk goes through a folder's files in the order of their whole names, byte by byte, as S3 lists
// them. A folder sorts as its name with a slash: "a-b" comes before "a/b", though "a" sorts first.
type walk struct {
	ctx           context.Context
	root          *os.Root
	prefix, after string
	fn            func(Object) error

	leftovers time.Time // temporary files that are older are removed
	removed   int
}

// entry is a file's name in its folder, or a folder's with a slash behind it.
type entry struct {
	name string
	fs.DirEntry
}

var errUnreadable = errors.New("cannot read a directory")

// isForeign reports whether a backup never has a directory of this name. A NAS creates some that
// only its administrator can read, such as @eaDir and #recycle.
func isForeign(dir string) bool {
	return strings.Trim(dir, "abcdefghijklmnopqrstuvwxyz0123456789/") != ""
}

// folder walks over what is in dir, which is empty or ends in a slash.
func (w *walk) folder(dir string) error {
	entries, err := w.read(dir)
	if errors.Is(err, ErrDenied) {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := w.ctx.Err(); err != nil {
			return err
		}
		name := dir + e.name
		switch {
		case strings.HasPrefix(e.name, unfinished):
			w.clear(name, e)
		case e.name[0] == '.', name == "lost+found/":
			// Not ours: what file systems and desktops leave in folders.
		case e.IsDir():
			if w.maybeIn(name) {
				err = w.folder(name)
			}
			if errors.Is(err, errUnreadable) && isForeign(e.name) {
				err = nil
			}
		case e.Type().IsRegular() && strings.HasPrefix(name, w.prefix) && name > w.after:
			err = w.file(name, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *walk) read(dir string) ([]entry, error) {
	name := strings.TrimSuffix(dir, "/")
	if name == "" {
		name = "."
	}
	d, err := w.root.Open(name)
	if err != nil {
		return nil, gone(err)
	}
	defer d.Close()
	found, err := d.ReadDir(-1)
	if err != nil {
		return nil, gone(err)
	}
	entries := make([]entry, len(found))
	for i, e := range found {
		entries[i] = entry{e.Name(), e}
		if e.IsDir() {
			entries[i].name += "/"
		}
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.name, b.name) })
	return entries, nil
}

// gone is nil for the error of a file or folder that was removed during the walk.
func gone(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return explainFile(err)
}

// maybeIn reports whether names that begin with dir can be wanted.
func (w *walk) maybeIn(dir string) bool {
	if !strings.HasPrefix(dir, w.prefix) && !strings.HasPrefix(w.prefix, dir) {
		return false
	}
	return dir > w.after || strings.HasPrefix(w.after, dir)
}

func (w *walk) file(name string, e entry) error {
	info, err := e.Info()
	if err != nil {
		return gone(err)
	}
	return w.fn(Object{Name: name, Size: info.Size(), Time: info.ModTime()})
}

// clear removes what a put that crashed has left behind.
func (w *walk) clear(name string, e entry) {
	if info, err := e.Info(); err == nil && info.ModTime().Before(w.leftovers) && w.root.Remove(name) == nil {
		w.removed++
	}
}
