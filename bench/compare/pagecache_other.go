//go:build !linux

package main

// evictPageCache does nothing on systems without memory cgroups.
func evictPageCache(string) error { return nil }
