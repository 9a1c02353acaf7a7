package command

import (
	"bytes"
	"fmt"

	"github.com/cairndb/cairn/server/config"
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

// secretValue reports whether the value of a directive may hold a password or a username. An
// unknown directive may be a misspelled requirepass, and a URL can include credentials.
func secretValue(directive, value []byte) bool {
	name, err := config.Canonical(string(directive))
	return err != nil || config.Secret(name) || name == "masteruser" || bytes.ContainsAny(value, "@?")
}

// secretArg reports whether args[i] holds a password, a ticket or a username.
func secretArg(cmd *Command, args [][]byte, i int) bool {
	switch cmd.Name {
	case "auth":
		return i > 0
	case "hello":
		return i >= 3 && (EqualFold(args[i-1], "auth") || i >= 4 && EqualFold(args[i-2], "auth"))
	case "acl|setuser", "acl|getuser", "acl|deluser", "acl|dryrun", "cairn.acl|setuser", "cairn.acl|deluser", "cairn.acl|share":
		return i >= 2
	case "cairn.proxy|attach":
		return i == 3
	case "client|kill":
		return i >= 3 && EqualFold(args[i-1], "user")
	case "config|set", "config|persist":
		return i >= 3 && (i%2 == 1 && secretValue(args[i-1], args[i]) || config.Secret(string(args[i-1])))
	case "migrate":
		return i >= 7 && (EqualFold(args[i-1], "auth") || EqualFold(args[i-1], "auth2") || EqualFold(args[i-2], "auth2"))
	}
	return false
}
