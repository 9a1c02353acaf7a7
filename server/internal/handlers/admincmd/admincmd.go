// Package admincmd implements the commands that administer one node, such as CONFIG, SAVE,
// SHUTDOWN, MONITOR and DEBUG.
package admincmd

import (
	"slices"

	"github.com/cairndb/cairn/server/command"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command {
	return slices.Concat(adminCommands, configCommands, debugCommands, scrubCommands, purgeCommands)
}
