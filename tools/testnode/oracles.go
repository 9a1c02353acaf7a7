package testnode

import (
	"os"
	"testing"
)

// Redis8 returns the path of Redis 8's server, which the environment variable REDIS8 names.
func Redis8(t testing.TB) string {
	t.Helper()
	return peerFromEnv(t, "REDIS8", "Redis 8")
}

// Valkey returns the path of Valkey's server, which the environment variable VALKEY names.
func Valkey(t testing.TB) string {
	t.Helper()
	return peerFromEnv(t, "VALKEY", "Valkey")
}

// peerFromEnv exists because these servers install a redis-server too, so they cannot share PATH
// with Redis 7.0.
func peerFromEnv(t testing.TB, variable, product string) string {
	t.Helper()
	path := os.Getenv(variable)
	if path == "" {
		Missing(t, "%s is not set to the path of %s's server", variable, product)
	}
	return Peer(t, path)
}
