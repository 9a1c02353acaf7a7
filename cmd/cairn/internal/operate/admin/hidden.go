package admin

import (
	"errors"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// A node keeps the keys in databases beyond its configured number, but omits them from INFO
// keyspace. It then looks empty, although it rejects CLUSTER REPLICATE and CLUSTER RESET, and a
// full sync would erase those keys. Only the size of its data reveals them.

// ErrHiddenKeys describes a node for which HasOnlyHiddenKeys is true.
var ErrHiddenKeys = errors.New("it has keys in databases beyond its cluster-databases or databases: " +
	"restart it with a higher value to access them, or with an empty data directory")

// ContentsCommand returns the command whose reply HasOnlyHiddenKeys examines.
func ContentsCommand() []string { return []string{"INFO", "keyspace", "engine", "search", "cluster"} }

// HasOnlyHiddenKeys reports whether a node has keys, but none that clients can access.
func HasOnlyHiddenKeys(info string) bool {
	fields := wire.Fields(info)
	if strings.Contains(info, ":keys=") || Number(fields["cluster_slot_migration_slots_to_drop"]) > 0 {
		return false
	}
	return Number(fields["maxdisk_used"]) > max(0, Number(fields["search_disk_bytes"]))
}
