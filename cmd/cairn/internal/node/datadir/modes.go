package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/server/config"
)

const (
	otherAccess fs.FileMode = 0o007
	otherSearch fs.FileMode = 0o001 // reaches an entry by its name, but cannot list the directory
)

// sensitive matches the entries besides ownNames that may hold data or secrets.
var sensitive = []string{"*.rdb", "*.conf", "*.conf.*", "*.acl", "*.log*"}

// Create creates the data directory if it does not exist.
func Create(conf *config.Config) error {
	dir := conf.Dir()
	_, missing := os.Stat(dir)
	if err := os.MkdirAll(dir, 0o750); err != nil || missing == nil || !holdsPublicFile(conf, dir) {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	return os.Chmod(dir, info.Mode()|otherSearch)
}

// Restrict removes the access of users outside the owner and group from the data directory, and
// from the node's files in it. The files are thus protected even if the directory's mode cannot be
// changed, as on a volume that root owns. Unrelated files keep their modes.
func Restrict(conf *config.Config, log *slog.Logger) {
	dir := conf.Dir()
	r := restriction{conf: conf}
	// A sticky directory, such as /tmp, is meant to be shared.
	if info, err := os.Stat(dir); err == nil && info.Mode()&fs.ModeSticky == 0 {
		if err := r.apply(dir, info); err != nil {
			notice.Log(log, "cannot change the mode of the data directory; restricting only its files", "err", err)
		}
	}
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		name, path := entry.Name(), filepath.Join(dir, entry.Name())
		if matches(ownNames, name) {
			if target, err := filepath.EvalSymlinks(path); err == nil { // it may be on another disk
				path = target
			}
		} else if !matches(sensitive, name) && !configured(conf, path) {
			continue
		}
		err = cmp.Or(err, r.applyToTree(path))
	}
	if r.changed > 0 {
		notice.Log(log, "removed other users' access to the data directory", "dir", dir, "entries", r.changed)
	}
	if err != nil {
		log.Warn("failed to remove other users' access to a file in the data directory", "err", err)
	}
}

type restriction struct {
	conf    *config.Config
	changed int
}

// applyToTree continues after an error, and returns the first. It follows no symbolic links.
func (r *restriction) applyToTree(root string) (first error) {
	_ = filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err == nil && (info.IsDir() || info.Mode().IsRegular()) {
			err = r.apply(path, info)
		}
		if !errors.Is(err, fs.ErrNotExist) { // the running store deletes files
			first = cmp.Or(first, err)
		}
		return nil
	})
	return first
}

func (r *restriction) apply(path string, info fs.FileInfo) error {
	remove := otherAccess
	if info.Mode()&remove != 0 && holdsPublicFile(r.conf, path) {
		if !info.IsDir() {
			return nil
		}
		remove &^= otherSearch
	}
	if info.Mode()&remove == 0 {
		return nil
	}
	err := os.Chmod(path, info.Mode()&^remove)
	if err == nil {
		r.changed++
	}
	return err
}

// holdsPublicFile reports whether path is or contains the pidfile or the Unix socket, which other
// users must be able to reach.
func holdsPublicFile(conf *config.Config, path string) bool {
	path, _ = filepath.Abs(path)
	return slices.ContainsFunc([]string{conf.PidFile(), conf.UnixSocket()}, func(public string) bool {
		abs, _ := filepath.Abs(public)
		rel, err := filepath.Rel(path, abs)
		return public != "" && err == nil && filepath.IsLocal(rel)
	})
}
