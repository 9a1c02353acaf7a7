//go:build !linux

package main

import "github.com/cairndb/cairn/engine"

// preferHugePages does nothing: other systems decide by themselves.
func preferHugePages() {}

// keepHeapAhead has nothing to do without huge pages.
func keepHeapAhead(func() *engine.Store) (done func()) { return func() {} }
