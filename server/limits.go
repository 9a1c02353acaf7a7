package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/resp"
)

// What the operating system lets the process have is divided before anything is served, so that
// clients never take what the store needs.

const (
	// otherFiles is for what is neither a client nor a table of the store: the log, listeners, the
	// cluster's bus, replication, MIGRATE.
	otherFiles = 128
	// leastStoreFiles is what the store keeps open at least.
	leastStoreFiles = 64
	// threadShare is how much of the threads may wait for the disk, and as much for slow readers:
	// one part in so many.
	threadShare = 4
)

// StoreFiles is how many files the store may keep open: store-open-files, but no more than a
// quarter of those that the process may have.
func StoreFiles(conf *config.Config) int { return storeFiles(conf.StoreOpenFiles(), openFiles()) }

func storeFiles(wanted, limit int) int { return min(wanted, max(limit/4, leastStoreFiles)) }

// mostClients is how many clients a process with so many files can serve.
func mostClients(storeOpenFiles, limit int) int {
	return max(limit-otherFiles-storeFiles(storeOpenFiles, limit), 1)
}

// openFiles is how many files the process may have open. Go has raised the limit to the greatest
// that is allowed.
func openFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 1024
	}
	return int(min(uint64(limit.Cur), 1<<30))
}

// limitClients lowers maxclients to what is possible, and keeps CONFIG SET from raising it beyond.
func (s *Server) limitClients() error {
	limit := openFiles()
	most := mostClients(s.conf.StoreOpenFiles(), limit)
	if wanted := s.conf.MaxClients(); wanted > most {
		s.log.Warn("maxclients is lowered, because the process may open too few files (ulimit -n)", "maxclients", most, "wanted", wanted,
			"open_files", limit, "kept_for_store", limit-most)
		if err := s.conf.Set([][2]string{{"maxclients", strconv.Itoa(most)}}); err != nil {
			return err
		}
	}
	s.conf.OnChange([]string{"maxclients"}, func() error {
		if s.conf.MaxClients() > most {
			return tooManyClients(most)
		}
		return nil
	})
	return nil
}

// tooManyClients is why maxclients can't be raised beyond so many, in Redis's words.
type tooManyClients int

func (most tooManyClients) Error() string { return fmt.Sprintf(resp.TooManyClients, int(most)) }

// waitingThreads bounds how many threads may wait at once where wanted are configured: Go ends a
// process that gets no further one.
func waitingThreads(wanted, limit int) int { return min(wanted, max(limit/threadShare, 2)) }

// mostThreads is how many threads the process's control group, and those above it, allow.
func mostThreads() int {
	const unlimited = 1 << 30
	groups, _ := os.ReadFile("/proc/self/cgroup")
	most := unlimited
	for line := range strings.Lines(string(groups)) {
		// "0::/path" of version 2, "7:pids:/path" of version 1. In a container the path may be seen
		// from outside: then its own group is the root.
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || fields[1] != "" && fields[1] != "pids" {
			continue
		}
		root := filepath.Join("/sys/fs/cgroup", fields[1])
		for path := filepath.Join(root, fields[2]); strings.HasPrefix(path, root); path = filepath.Dir(path) {
			text, err := os.ReadFile(filepath.Join(path, "pids.max"))
			if n, notNumber := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && notNumber == nil {
				most = min(most, n)
			}
		}
	}
	return most
}
