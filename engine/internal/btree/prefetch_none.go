//go:build !amd64 && !arm64

package btree

// Prefetch is a no-op on architectures for which it is not implemented.
func Prefetch[T any](*T, int) {}

// PrefetchAddress is a no-op too.
func PrefetchAddress(uintptr, int) {}
