//go:build !linux

package diskio

import (
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var mediaErrors = []syscall.Errno{syscall.EIO, syscall.EBADMSG}

func setDirect(vfs.File, bool) bool { return false }

func mapHugePage() (page []byte, unmap func()) { return nil, nil }

func evict(vfs.File, int64, int64) {}
