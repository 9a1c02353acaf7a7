package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/cairndb/cairn/engine"
)

// The data folder is looked at folderPoll after a commit, and else after folderRest, because
// each look wakes an idle node.
const (
	folderPoll = 200 * time.Millisecond
	folderRest = time.Second
)

// folderGuard ends the process when its data folder was moved away while it runs, and another one
// has taken that place: files are opened by name, so this node would write into the other's. It
// ends at once, because an orderly stop writes, too. The log has all that was acknowledged.
type folderGuard struct {
	dir string
	// lock stays open: with any descriptor of this file that is closed, the process gives up its
	// lock. It is nil for a folder that can't be locked, which is not opened for writing.
	lock *os.File
}

// guardFolder notes which folder is the node's. It is called as soon as the store is open.
func guardFolder(dir string) folderGuard {
	lock, _ := os.Open(filepath.Join(dir, "LOCK"))
	return folderGuard{dir, lock}
}

// watch looks at the folder until the process ends.
func (g folderGuard) watch(store func() *engine.Store, log *slog.Logger) {
	for g.lock != nil {
		select {
		case <-store().NextCommit():
			time.Sleep(folderPoll)
		case <-time.After(folderRest):
		}
		mine, err := g.lock.Stat()
		there, missing := os.Stat(g.lock.Name())
		if err != nil || missing != nil || os.SameFile(mine, there) {
			continue
		}
		log.Error("another folder has taken the place of this node's data folder, so the node ends before it does harm there. Nothing is lost: start it where its folder is now", "dir", g.dir)
		os.Exit(exitFailure)
	}
}
