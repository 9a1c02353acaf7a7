//go:build !linux

package main

import "errors"

func deviceReads(string) (int64, error) { return 0, errors.ErrUnsupported }
