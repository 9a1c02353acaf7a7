//go:build !linux

package storefs

// shrinkUnshared does nothing, because only Linux can detect that no reader has the file open.
func shrinkUnshared(uintptr, int64) {}
