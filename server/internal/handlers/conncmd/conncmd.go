// Package conncmd implements the commands that authenticate, configure and inspect connections,
// such as HELLO, SELECT and CLIENT.
package conncmd

import (
	"slices"

	"github.com/cairndb/cairn/server/command"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command {
	return slices.Concat(auditCommands, clientCommands, connectionCommands, identifyCommands, proxyCommands, replayCommands)
}
