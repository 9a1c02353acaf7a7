package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/resp"
)

// The operating system's per-process limits are divided up at startup, so that clients cannot
// exhaust resources that the store needs.

const (
	// otherFiles is the number of file descriptors reserved for everything except clients and the
	// store's tables: the log, listeners, the cluster bus, replication and MIGRATE.
	otherFiles = 128
	// otherFiles covers reservedLoops event loops. Each further one adds loopFiles: for epoll, for
	// wakeups, and for the disk reads of the loop and of a worker.
	reservedLoops, loopFiles = 8, 4
	// minStoreFiles is the minimum number of file descriptors available to the store.
	minStoreFiles = 64
	// threadShare limits threads: 1/threadShare of them may wait for the disk, and the same number
	// may wait for slow readers. Half as many may be needed by jobs that get their locks at once.
	threadShare = 4
)

// StoreFiles returns how many files the store may keep open: store-open-files, capped at a quarter
// of the process's limit.
func StoreFiles(conf *config.Config) int {
	return storeFiles(conf.StoreOpenFiles(), config.OpenFileLimit())
}

func storeFiles(wanted, limit int) int { return min(wanted, max(limit/4, minStoreFiles)) }

// clientLimit returns how many clients a process with the given open file limit can serve.
func clientLimit(storeOpenFiles, loops, limit int) int {
	reserved := otherFiles + loopFiles*max(loops-reservedLoops, 0)
	return max(limit-reserved-storeFiles(storeOpenFiles, limit), 1)
}

// limitClients lowers maxclients to fit the open file limit, and prevents CONFIG SET from raising
// it further.
func (s *Server) limitClients() error {
	limit := config.OpenFileLimit()
	allowed := clientLimit(s.conf.StoreOpenFiles(), s.conf.ColdIOThreads(), limit)
	if wanted := s.conf.MaxClients(); wanted > allowed {
		s.log.Warn("maxclients lowered to fit the open file limit (ulimit -n)", "maxclients", allowed, "wanted", wanted,
			"open_files", limit, "kept_for_store", limit-allowed)
		if err := s.conf.Set([][2]string{{"maxclients", strconv.Itoa(allowed)}}); err != nil {
			return err
		}
	}
	s.conf.OnChange([]string{"maxclients"}, func() error {
		if s.conf.MaxClients() > allowed {
			return tooManyClients(allowed)
		}
		return nil
	})
	return nil
}

// tooManyClients is Redis's error for setting maxclients above the given limit.
type tooManyClients int

func (allowed tooManyClients) Error() string { return fmt.Sprintf(resp.TooManyClients, int(allowed)) }

// waitingThreads caps the configured number of threads that may block at once, because Go aborts
// the process if it cannot create a thread.
func waitingThreads(wanted, limit int) int { return min(wanted, max(limit/threadShare, 2)) }

// threadLimit returns the thread limit imposed by the process's cgroup and its ancestors.
func threadLimit() int {
	const unlimited = 1 << 30
	groups, _ := os.ReadFile("/proc/self/cgroup")
	allowed := unlimited
	for line := range strings.Lines(string(groups)) {
		// Lines are "0::/path" in cgroup v2 and "7:pids:/path" in v1. In a container, the path may
		// be the host's view, in which case the container's own cgroup is the root.
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || fields[1] != "" && fields[1] != "pids" {
			continue
		}
		root := filepath.Join("/sys/fs/cgroup", fields[1])
		for path := filepath.Join(root, fields[2]); strings.HasPrefix(path, root); path = filepath.Dir(path) {
			text, err := os.ReadFile(filepath.Join(path, "pids.max"))
			if n, notNumber := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && notNumber == nil {
				allowed = min(allowed, n)
			}
		}
	}
	return allowed
}
