package command

import (
	"fmt"
	"slices"
)

// redactedArg replaces an argument that a log must not contain.
const redactedArg = "(redacted)"

// slowlogArgs returns truncated copies of the arguments, with secrets redacted.
func slowlogArgs(cmd *Command, args [][]byte, maxArgs, maxBytes int) []string {
	n := min(len(args), maxArgs)
	redacted := make([]string, n)
	for i := range redacted {
		switch {
		case i == maxArgs-1 && len(args) > maxArgs:
			redacted[i] = fmt.Sprintf("... (%d more arguments)", len(args)-maxArgs+1)
		case secretArg(cmd, args, i):
			redacted[i] = redactedArg
		case len(args[i]) > maxBytes:
			redacted[i] = fmt.Sprintf("%s... (%d more bytes)", args[i][:maxBytes], len(args[i])-maxBytes)
		default:
			redacted[i] = string(args[i])
		}
	}
	return redacted
}

// secretDirectives are the directives whose values are passwords or usernames.
var secretDirectives = []string{"requirepass", "masterauth", "primaryauth", "masteruser", "primaryuser",
	"tls-key-file-pass", "tls-client-key-file-pass", "cluster-bus-secret"}

// secretArg reports whether args[i] holds a password, a ticket or a username.
func secretArg(cmd *Command, args [][]byte, i int) bool {
	switch cmd.Name {
	case "auth":
		return i > 0
	case "hello":
		return i >= 3 && (EqualFold(args[i-1], "auth") || i >= 4 && EqualFold(args[i-2], "auth"))
	case "acl|setuser", "acl|getuser", "acl|deluser", "cairn.acl|setuser", "cairn.acl|deluser", "cairn.acl|share":
		return i >= 2
	case "cairn.proxy|attach":
		return i == 3
	case "acl|dryrun":
		return i == 2
	case "client|kill":
		return i >= 3 && EqualFold(args[i-1], "user")
	case "config|set", "config|persist":
		return i >= 3 && slices.ContainsFunc(secretDirectives, func(name string) bool { return EqualFold(args[i-1], name) })
	case "migrate":
		return i >= 7 && (EqualFold(args[i-1], "auth") || EqualFold(args[i-1], "auth2") || EqualFold(args[i-2], "auth2"))
	}
	return false
}
