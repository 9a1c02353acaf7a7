package config

import (
	"strconv"
	"syscall"
)

const (
	// spareFiles is the number of descriptors that the default of store-open-files leaves for the
	// log, the cluster bus, backups, and the second store of a full sync.
	spareFiles = 1024
	// maxDefaultStoreFiles applies where the limit is practically infinite, as in some containers.
	maxDefaultStoreFiles = 1 << 20
)

// OpenFileLimit returns the process's open file limit. The Go runtime has already raised it to the
// hard limit.
func OpenFileLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 1024
	}
	return int(min(limit.Cur, 1<<30))
}

// deriveStoreOpenFiles raises the default of store-open-files to a quarter of the open file limit,
// but never at the expense of maxclients.
func (l *loader) deriveStoreOpenFiles(limit int) {
	c, d := l.c, find("store-open-files")
	n := min(limit/4, limit-spareFiles-c.MaxClients(), maxDefaultStoreFiles)
	if !l.seen[d.Name] && n > c.StoreOpenFiles() {
		c.values[index[d]].Store(&value{text: strconv.Itoa(n), num: int64(n), automatic: true})
	}
}
