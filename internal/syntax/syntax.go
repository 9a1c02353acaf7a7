// Package syntax formats the syntax of commands, for the command reference and the client's help.
package syntax

import (
	"cmp"
	"strings"

	"github.com/cairndb/cairn/server/command/arg"
)

// Usage returns a command's syntax in the notation of the Redis documentation. name is as in the
// command table, such as "config|get".
func Usage(name string, args []arg.Doc) string {
	return strings.ToUpper(strings.ReplaceAll(name, "|", " ")) + arguments(args, " ")
}

func arguments(args []arg.Doc, between string) string {
	var out strings.Builder
	for i := range args {
		if i > 0 || between == " " {
			out.WriteString(between)
		}
		out.WriteString(argument(&args[i]))
	}
	return out.String()
}

func argument(a *arg.Doc) string {
	var s string
	switch a.Type {
	case "pure-token":
		s = cmp.Or(a.Token, `""`)
	case "oneof":
		s = arguments(a.Args, "|")
		if !a.Optional || a.Multiple || a.Token != "" {
			s = "<" + s + ">"
		}
		s = withToken(a.Token, s)
	case "block":
		s = withToken(a.Token, strings.TrimPrefix(arguments(a.Args, " "), " "))
	default:
		s = withToken(a.Token, cmp.Or(a.Display, a.Name))
	}
	if a.Multiple {
		s += " [" + repeated(a, s) + " ...]"
	}
	if a.Optional {
		s = "[" + s + "]"
	}
	return s
}

// repeated returns the syntax of further occurrences of the argument s.
func repeated(a *arg.Doc, s string) string {
	if a.Token == "" || a.MultipleToken {
		return s
	}
	return strings.TrimPrefix(s, a.Token+" ")
}

func withToken(token, s string) string {
	if token == "" {
		return s
	}
	return token + " " + s
}
