//go:build amd64 || arm64

package btree

import "unsafe"

// Prefetch starts loading the given number of cache lines, at least one, beginning with the line
// that contains p. It does not wait for them.
func Prefetch[T any](p *T, lines int) { PrefetchAddress(uintptr(unsafe.Pointer(p)), lines) }

// PrefetchAddress is like Prefetch, for n lines at an address that need not be valid.
func PrefetchAddress(p uintptr, n int)
