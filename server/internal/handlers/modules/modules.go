// Package modules describes the modules of Redis 8 whose commands Cairn has built in. Clients check
// MODULE LIST, HELLO or INFO for them before they send those commands.
package modules

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/resp"
)

// Module is a built-in equivalent of a Redis module.
type Module struct {
	Name string
	// Version is major × 10000 + minor × 100 + patch. Clients compare it to select features.
	Version int
	// Options holds the module's options, as INFO reports them.
	Options string

	families []string // its commands' names, up to the dot if they have one
}

const redis82 = 80200

// All lists the built-in modules. It must not be modified.
var All = []Module{
	{"ReJSON", redis82, "handle-io-errors", []string{"json"}},
	{"bf", redis82, "handle-io-errors", []string{"bf", "cf", "cms", "tdigest", "topk"}},
	{"search", redis82, "handle-io-errors", []string{"ft"}},
	{"timeseries", redis82, "handle-io-errors", []string{"ts"}},
	{"vectorset", 1, "handle-io-errors", strings.Fields("vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim")},
}

// VersionIn returns the module's version on a node that reports the given Redis version. Since
// Redis 8, all modules except vectorset have the version of the server.
func (m Module) VersionIn(redis config.Version) int {
	if redis < config.Redis8 || m.Version != redis82 {
		return m.Version
	}
	major, minor, patch := redis.Parts()
	return major*10000 + min(minor, 99)*100 + min(patch, 99)
}

// Provides reports whether the named module has a command, whose name is in lower case.
func Provides(module, command string) bool {
	family, _, _ := strings.Cut(command, ".")
	return slices.ContainsFunc(All, func(m Module) bool {
		return m.Name == module && slices.Contains(m.families, family)
	})
}

// WriteList writes the reply of MODULE LIST, which is also a field of HELLO. The paths are empty,
// because no library is loaded.
func WriteList(w *resp.Writer, redis config.Version) {
	w.Array(len(All))
	for _, m := range All {
		w.Map(4)
		w.BulkString("name")
		w.BulkString(m.Name)
		w.BulkString("ver")
		w.Int(int64(m.VersionIn(redis)))
		w.BulkString("path")
		w.BulkString("")
		w.BulkString("args")
		w.Array(0)
	}
}
