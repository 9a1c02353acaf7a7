package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
)

// DiskUsage splits the disk space of one or more nodes. The parts add up to engine_disk_used.
type DiskUsage struct {
	Data     int64 `json:"data_bytes"`     // the store's files and the search indexes
	Log      int64 `json:"log_bytes"`      // log records, including writes that are not yet in Data
	Reserved int64 `json:"reserved_bytes"` // preallocated for the log, and still empty
}

// Disk returns the node's disk usage, or nil if it reports none.
func (answer *NodeState) Disk() *DiskUsage {
	data, segments := answer.number("store_bytes"), answer.number("log_disk_bytes")
	start, end := answer.number("log_start_offset"), answer.number("log_end_offset")
	if min(data, segments, start, end) < 0 {
		return nil
	}
	data = max(data, answer.number("engine_disk_used")-segments) // adds the search indexes
	log := min(max(end-start, 0), segments)
	return &DiskUsage{Data: data, Log: log, Reserved: segments - log}
}

// String lists the three parts.
func (d *DiskUsage) String() string {
	return fmt.Sprintf("%s data, %s log, %s reserved", human.Bytes(d.Data), human.Bytes(d.Log), human.Bytes(d.Reserved))
}

// Version is a release and the addresses of the nodes that run it.
type Version struct {
	Version string   `json:"version"`
	Nodes   []string `json:"nodes"`
}

// checkNodes adds up the disk usage, groups the nodes by version, and notes pending restarts.
func (a *assessment) checkNodes() {
	versions, pending := map[string][]string{}, map[string][]string{}
	for _, n := range sortedByAddress(a.answers) {
		if n.Err != nil {
			continue
		}
		if v := n.fields["cairn_version"]; v != "" {
			versions[v] = append(versions[v], n.Addr)
		}
		if names := strings.Join(n.pendingRestart(), ", "); names != "" {
			pending[names] = append(pending[names], n.Addr)
		}
		if d := n.Disk(); d != nil {
			if a.Disk == nil {
				a.Disk = new(DiskUsage)
			}
			a.Disk.Data, a.Disk.Log, a.Disk.Reserved = a.Disk.Data+d.Data, a.Disk.Log+d.Log, a.Disk.Reserved+d.Reserved
		}
	}
	for _, v := range slices.Sorted(maps.Keys(versions)) {
		a.Versions = append(a.Versions, Version{v, versions[v]})
	}
	for _, names := range slices.Sorted(maps.Keys(pending)) {
		a.Notes = append(a.Notes, fmt.Sprintf("a restart is needed to apply %s on %s", names, strings.Join(pending[names], " ")))
	}
}
