//go:build !linux

package load

import "os"

func enlargePipe(*os.File) {}
