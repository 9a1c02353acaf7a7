package testnode

import (
	"path/filepath"
	"testing"
)

// ProxyOptions describes "cairn proxy". args holds its seeds and flags.
func ProxyOptions(binary, dir string, args ...string) Options {
	return Options{Command: []string{binary, "proxy"}, Dir: dir, Args: args, proxy: true}
}

// StartProxy starts "cairn proxy" for the seed's cluster, and kills it when the test ends.
func StartProxy(t testing.TB, seed *Node, flags ...string) *Node {
	t.Helper()
	return Start(t, ProxyOptions(Binary(t), filepath.Join(t.TempDir(), "proxy"), append([]string{seed.Addr()}, flags...)...))
}
