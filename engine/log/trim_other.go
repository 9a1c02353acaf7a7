//go:build !unix

package log

import (
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble's vfs reserves no space on these systems.

func truncate(vfs.File, int64) error { return nil }

func allocatedBytes(fs.FileInfo) int64 { return 0 }
