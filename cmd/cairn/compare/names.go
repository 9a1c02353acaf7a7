package compare

import (
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// A comparison uses the names of the source. Those of the target are translated in its requests and
// in its replies.

// key returns the name that a key has on a side.
func (o *Options) key(side int, name string) string {
	if side == src {
		return name
	}
	return o.Scope.Key(name)
}

// storedCommand returns a probe's command with another name for its key.
func storedCommand(key string, args command) command {
	at := 1
	if slices.Contains([]string{"MEMORY", "XINFO", "JSON.DEBUG"}, args[0]) { // after a subcommand
		at = 2
	}
	args = slices.Clone(args) // both sides may share it
	args[at] = key
	return args
}

// translateLinks gives the other series in the target's reply to TS.INFO their source's names.
func translateLinks(scope *remote.Scope, info wire.Value) {
	translate := func(v *wire.Value) {
		if name, inside := scope.Name(v.Text); inside {
			v.Text = name
		} else if scope.Key(v.Text) != v.Text || scope.Selects(v.Text) {
			v.Text += " (not renamed)"
		}
	}
	for i := 1; i < len(info.Elems); i += 2 {
		if info.Elems[i-1].Text == "sourceKey" && !info.Elems[i].Null {
			translate(&info.Elems[i])
		}
	}
	for _, rule := range info.Field("rules").Elems {
		if len(rule.Elems) > 0 {
			translate(&rule.Elems[0])
		}
	}
}
