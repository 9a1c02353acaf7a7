//go:build !linux

package tuning

import "github.com/cairndb/cairn/engine"

// PreferHugePages does nothing: other operating systems choose the page size themselves.
func PreferHugePages() {}

// StartPrefaulter does nothing without huge pages.
func StartPrefaulter(func() *engine.Store) (done func()) { return func() {} }
