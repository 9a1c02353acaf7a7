package compare

import (
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// A comparison uses the names of the source. The prefix of the target's namespace is added to the
// requests, and removed from the replies.

func (o *Options) namespace(side int) remote.Namespace {
	if side == src {
		return ""
	}
	return remote.Namespace(o.Namespace)
}

// storedCommand returns a probe's command with the name that its key has in a namespace.
func storedCommand(n remote.Namespace, args command) command {
	if n == "" {
		return args
	}
	at := 1
	if slices.Contains([]string{"MEMORY", "XINFO", "JSON.DEBUG"}, args[0]) { // after a subcommand
		at = 2
	}
	args = slices.Clone(args) // both sides may share it
	args[at] = n.Key(args[at])
	return args
}

// stripLinks removes the prefix from the names of other series in a reply to TS.INFO.
func stripLinks(n remote.Namespace, info wire.Value) {
	strip := func(v *wire.Value) {
		var inside bool
		if v.Text, inside = n.Name(v.Text); !inside {
			v.Text += " (outside the namespace)"
		}
	}
	for i := 1; i < len(info.Elems); i += 2 {
		if info.Elems[i-1].Text == "sourceKey" && !info.Elems[i].Null {
			strip(&info.Elems[i])
		}
	}
	for _, rule := range info.Field("rules").Elems {
		if len(rule.Elems) > 0 {
			strip(&rule.Elems[0])
		}
	}
}
