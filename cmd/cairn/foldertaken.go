package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/cairndb/cairn/engine"
)

// The data folder is looked at folderPoll after a commit, and else after folderRest: a node without
// commits makes hardly a file, and each look wakes it.
const (
	folderPoll = 200 * time.Millisecond
	folderRest = time.Second
)

// guardFolder ends the process when its data folder was moved away while it runs, and another one
// has taken that place: files are opened by name, so this node would write into the other's. It
// ends at once, because an orderly stop writes, too. The log has all that was acknowledged.
func guardFolder(dir string, store func() *engine.Store, log *slog.Logger) {
	name := filepath.Join(dir, "LOCK")
	// It stays open: with any descriptor of this file that is closed, the process gives up its lock.
	lock, err := os.Open(name)
	if err != nil {
		return // a folder that does not let itself be locked is not opened for writing
	}
	go func() {
		for {
			select {
			case <-store().NextCommit():
				time.Sleep(folderPoll)
			case <-time.After(folderRest):
			}
			mine, err := lock.Stat()
			there, missing := os.Stat(name)
			if err != nil || missing != nil || os.SameFile(mine, there) {
				continue
			}
			log.Error("another folder has taken the place of this node's data folder, so the node ends before it does harm there. Nothing is lost: start it where its folder is now", "dir", dir)
			os.Exit(exitFailure)
		}
	}()
}
