package tuning

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// memoryHigh returns the lowest memory.high of the process's cgroup (v2) and its ancestors, or 0 if
// there is none. Above it, the kernel throttles the process. root is the root directory.
func memoryHigh(root fs.FS) (least uint64) {
	const mount = "sys/fs/cgroup"
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		group, v2 := strings.CutPrefix(strings.TrimSpace(line), "0::")
		if !v2 {
			continue
		}
		// In a container, the path may be the host's view. Its own cgroup is then the mount point.
		for dir := path.Join(mount, path.Join("/", group)); strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
			text, _ := fs.ReadFile(root, path.Join(dir, "memory.high"))
			if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && (least == 0 || n < least) {
				least = n
			}
		}
	}
	return least
}
