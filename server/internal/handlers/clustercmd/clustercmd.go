// Package clustercmd implements CLUSTER, CLUSTERSCAN and CAIRN.STANDBY.
package clustercmd

import (
	"slices"

	"github.com/cairndb/cairn/server/command"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command {
	return slices.Concat(clusterCommands, clusterScanCommands, busCommands, standbyCommands)
}
