package main

import (
	"os/exec"
	"strconv"
)

// mountScript mounts a sparse image of $1 bytes at $0. With discard, deleted files free the host's
// disk. Direct I/O, where it is supported, keeps the host from caching the image. The image is
// unlinked, so that the kernel frees it and its loop device with the mount.
const mountScript = `set -e
mkdir "$0"
truncate -s "$1" "$0.img"
mkfs.ext4 -q -m 0 "$0.img"
mount -o loop,discard "$0.img" "$0"
losetup --direct-io=on "$(findmnt -no SOURCE "$0")" || true
rm "$0.img"`

// mountVolume creates dir as a file system of the given size. A tmpfs, as in tools/torture, would
// count against the node's memory limit.
func mountVolume(dir string, bytes int64) (unmount func() error, err error) {
	unmount = func() error { return runCommand(exec.Command("umount", "--lazy", dir)) }
	if err := runCommand(exec.Command("sh", "-c", mountScript, dir, strconv.FormatInt(bytes, 10))); err != nil {
		_ = unmount() // a signal may have ended the script after the mount
		return nil, err
	}
	return unmount, nil
}
