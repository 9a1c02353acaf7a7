package daemon

import (
	"cmp"

	"github.com/cairndb/cairn/server/config"
)

// By default, clients get 1/clientShare of the node's memory. If filters and indexes exceed
// 1/freeIndexShare of the memory, the excess is deducted from the clients' share, down to a minimum
// of 1/minClientShare.
const (
	clientShare    = 4
	freeIndexShare = 8
	minClientShare = 16
)

// clientMemory returns the memory budget for requests and replies, given the size of the filters
// and indexes.
func clientMemory(conf *config.Config, m machine, indexBytes int64) int64 {
	total, _ := nodeMemory(conf, m)
	base := budgetBase(total)
	share := base/clientShare - max(indexBytes-base/freeIndexShare, 0)
	return cmp.Or(conf.MaxMemoryClients(total), max(share, base/minClientShare))
}
