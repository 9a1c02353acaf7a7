// Package keycmd implements the commands that apply to keys of any type, such as DEL, EXPIRE, SCAN,
// SORT, DUMP and MIGRATE, and those that apply to entire databases.
package keycmd

import (
	"slices"

	"github.com/cairndb/cairn/server/command"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command {
	return slices.Concat(genericCommands, dumpCommands, replaceCommands, changedCommands, transferCommands, sortCommands, surveyCommands)
}
