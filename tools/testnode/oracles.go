package testnode

import (
	"os"
	"testing"
)

// Redis8 returns the path of Redis 8's server, which the environment variable REDIS8 names.
func Redis8(t testing.TB) string {
	t.Helper()
	return peerFromEnv(t, "REDIS8", "Redis 8's server")
}

// Valkey returns the path of Valkey's server, which the environment variable VALKEY names.
func Valkey(t testing.TB) string {
	t.Helper()
	return peerFromEnv(t, "VALKEY", "Valkey's server")
}

// RedisVL returns the path of a Python interpreter that has RedisVL, which the environment variable
// REDISVL_PYTHON names.
func RedisVL(t testing.TB) string {
	t.Helper()
	return peerFromEnv(t, "REDISVL_PYTHON", "a Python interpreter with RedisVL")
}

// PythonApps returns the path of a Python interpreter that has Celery, Django 4 or later, and RQ 2,
// which the environment variable APPS_PYTHON names.
func PythonApps(t testing.TB) string {
	t.Helper()
	return peerFromEnv(t, "APPS_PYTHON", "a Python interpreter with Celery, Django and RQ")
}

// peerFromEnv returns the program that an environment variable names. PATH is not searched, because
// these programs have the same names as others in PATH, such as the redis-server of Redis 7.0.
func peerFromEnv(t testing.TB, variable, product string) string {
	t.Helper()
	path := os.Getenv(variable)
	if path == "" {
		Missing(t, "%s is not set to the path of %s", variable, product)
	}
	return Peer(t, path)
}
