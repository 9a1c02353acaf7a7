// Package datadir inspects a data directory as a whole, and detects that it has been replaced.
package datadir

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/config"
)

// ownNames match the entries that Cairn creates in a data directory. The store validates them
// itself.
var ownNames = []string{"CAIRN*", "LOCK", "LOG-REPAIRED*", "REPLICA-OF*", "REPLICATED", "RESETTING*", "SETTLED", "UNLOGGED", "ballast", "disk-probe", "epochs", "log", "purge.json*", "scrub.json*", "store"}

// harmless matches files that operators and the system may keep in a data directory, even before
// the node's first start.
var harmless = []string{".*", "lost+found", "*.conf", "*.conf.*", "*.log*", "*.pid", "*.sock", "*.acl", "*.pem", "*.crt", "*.key", "core", "core.*"}

// redisData matches Redis's append-only and RDB files, in the order in which Redis prefers them.
var redisData = []string{"appendonlydir", "appendonly.aof", "*.aof", "dump.rdb", "*.rdb"}

// Inspect rejects a data directory that holds an incomplete restore, and a new one that contains
// Redis's data or unrelated files. Beside a store, Redis's files cause only a warning.
func Inspect(fs vfs.FS, conf *config.Config, log *slog.Logger) error {
	dir := conf.Dir()
	if err := backup.CheckRestored(fs, dir); err != nil {
		return err
	}
	names, err := fs.List(dir)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	slices.Sort(names)
	var unread, unrelated []string
	known := false
	for _, name := range names {
		known = known || name == "CAIRN"
		switch {
		case matches(redisData, name):
			unread = append(unread, name)
		case !matches(ownNames, name) && !matches(harmless, name) && !configured(conf, filepath.Join(dir, name)):
			unrelated = append(unrelated, name)
		}
	}
	if !known && len(unread) > 0 {
		load := shell.Command([]string{"cairn", "load", "--dir", "NEW-DIRECTORY", filepath.Join(dir, mostCurrent(unread))})
		return fmt.Errorf("data directory %s holds Redis's data (%s), which a node does not read: convert it with `%s`, and start the node with that directory",
			dir, firstFew(unread), load)
	}
	if !known && len(unrelated) > 0 {
		return fmt.Errorf("data directory %s contains unrelated files (%s): choose an empty or new directory with --dir", dir, firstFew(unrelated))
	}
	if len(unread) > 0 {
		log.Warn("Redis's files in the data directory are not loaded; see docs/guides/migration.md to import them",
			"dir", dir, "files", firstFew(unread))
	}
	return nil
}

// mostCurrent returns the file that Redis would load: it prefers an append-only file to a snapshot.
func mostCurrent(names []string) string {
	for _, pattern := range redisData {
		if i := slices.IndexFunc(names, func(name string) bool { return matches([]string{pattern}, name) }); i >= 0 {
			return names[i]
		}
	}
	return ""
}

// IsFresh reports whether dir contains no store yet.
func IsFresh(fs vfs.FS, dir string) bool {
	_, err := fs.Stat(fs.PathJoin(dir, "CAIRN"))
	return errors.Is(err, os.ErrNotExist)
}

func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		ok, _ := filepath.Match(p, name) // the patterns are well-formed
		return ok
	})
}

// configured reports whether the configuration refers to path.
func configured(conf *config.Config, path string) bool {
	return slices.ContainsFunc([]string{conf.File(), conf.LogFile(), conf.PidFile(), conf.UnixSocket()}, func(named string) bool {
		abs, err := filepath.Abs(named)
		return named != "" && err == nil && abs == path
	})
}

// firstFew formats the first few names as a list.
func firstFew(names []string) string {
	const few = 3
	if len(names) > few {
		names = append(slices.Clone(names[:few]), "…")
	}
	return strings.Join(names, ", ")
}

// OpenError returns a one-line explanation of why a data directory cannot be opened.
func OpenError(dir string, err error) error {
	if errors.Is(err, engine.ErrLocked) {
		return fmt.Errorf("data directory %s is in use by another process", dir)
	}
	return errors.New(strings.TrimPrefix(err.Error(), "engine: "))
}
