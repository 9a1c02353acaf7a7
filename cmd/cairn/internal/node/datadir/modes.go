package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/server/config"
)

const (
	otherAccess fs.FileMode = 0o007
	otherSearch fs.FileMode = 0o001 // reaches an entry by its name, but cannot list the directory
)

var (
	// movable matches the entries that may be symbolic links to another disk.
	movable = slices.Concat(ownNames, []string{"checkpoints", "log-damaged-*", "names", "rollback", "search", "spill"})
	// sensitive matches the other entries that are known to hold data or secrets.
	sensitive = []string{"*.rdb", "*.conf", "*.conf.*", "*.acl", "*.log*"}
	// shareable matches operators' files that other users may need, and that Cairn does not write.
	shareable = []string{"*.crt", "*.pem", "*.pid"}
)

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
// from the node's files in it. If other users can still enter the directory, as on a volume that
// root owns, every entry with the store's owner counts as the node's, so that the protection does
// not depend on a list of names. Otherwise unrelated files keep their modes.
func Restrict(conf *config.Config, log *slog.Logger) {
	dir := conf.Dir()
	r := restriction{conf: conf}
	if info, err := os.Stat(dir); err == nil {
		if err := r.apply(dir, info); err != nil {
			notice.Log(log, "cannot change the mode of the data directory; restricting only its files", "err", err)
		}
	}
	info, err := os.Stat(dir)
	open := err != nil || info.Mode()&otherSearch != 0
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		name, path := entry.Name(), filepath.Join(dir, entry.Name())
		switch {
		case matches(movable, name):
			if target, err := filepath.EvalSymlinks(path); err == nil {
				path = target
			}
		case matches(sensitive, name), configured(conf, path), open && mayBeOwn(dir, entry):
		default:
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

// mayBeOwn reports whether the node may have created an entry. It creates no hidden directories.
func mayBeOwn(dir string, entry fs.DirEntry) bool {
	if matches(shareable, entry.Name()) || entry.IsDir() && strings.HasPrefix(entry.Name(), ".") {
		return false
	}
	return ownerOf(filepath.Join(dir, entry.Name())) == ownerOf(filepath.Join(dir, "CAIRN"))
}

// ownerOf returns the ID of the user who owns path, or of this process if that is unknown.
func ownerOf(path string) int {
	var st syscall.Stat_t
	if syscall.Lstat(path, &st) != nil {
		return os.Geteuid()
	}
	return int(st.Uid)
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
	if info.IsDir() && info.Mode()&fs.ModeSticky != 0 { // meant to be shared, like /tmp
		return nil
	}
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
