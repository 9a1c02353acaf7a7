package config

import (
	"slices"
	"strings"
)

// perNode lists the directives that identify a node or its resources on a machine, in addition to
// those that start with cluster-announce-.
var perNode = []string{
	"port", "tls-port", "cluster-port", "bind", "bind-source-addr", "unixsocket", "metrics-address", "pprof-address",
	"dir", "pidfile", "logfile", "audit-file", "aclfile", "cluster-config-file", "daemonize", "supervised",
	"cluster-enabled", "replicaof", "replica-announce-ip", "replica-announce-port", "availability-zone", "cluster-host-label",
	"requirepass-file", "masterauth-file", "cluster-bus-secret-file",
}

var secrets = []string{"requirepass", "masterauth", "tls-key-file-pass", "tls-client-key-file-pass", "cluster-bus-secret"}

// Canonical returns the main name of a directive that is given by any of its names, in any case.
// The error for an unknown name suggests a similar one.
func Canonical(name string) (string, error) {
	if d := find(name); d != nil {
		return d.Name, nil
	}
	return "", unknown(strings.ToLower(name))
}

// PerNode reports whether each node needs its own value of a directive, such as port or dir.
func PerNode(name string) bool {
	d := find(name)
	return d != nil && (slices.Contains(perNode, d.Name) || strings.HasPrefix(d.Name, "cluster-announce-"))
}

// Secret reports whether the value of a directive is a password.
func Secret(name string) bool {
	d := find(name)
	return d != nil && slices.Contains(secrets, d.Name)
}

// Public reports whether a log may show text as the value of a directive. Free text is never
// public, because it can contain credentials, and neither is an invalid number or word.
func Public(name, text string) bool {
	d := find(name)
	if d == nil || d.Kind == String || Secret(name) {
		return false
	}
	if d.Kind == List {
		return !strings.ContainsAny(text, "@?/") // as in a URL
	}
	_, err := d.parse([]string{text}, value{})
	return err == nil
}
