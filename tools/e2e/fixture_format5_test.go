package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
)

// This file defines the fixture of data format 5, which TestFixturesOfReleases checks.

var format5Path = filepath.Join("testdata", "releases", "format5.zip")

// format5Writes creates a field above 1 MiB in round 0. Later rounds are logged as deltas of it.
func format5Writes(round int) []string {
	if round == 0 {
		return []string{"HSET report state done text " + strings.Repeat("a-large-field,", 80_000)}
	}
	return []string{
		"HPERSIST report FIELDS 1 text",
		fmt.Sprintf("HPEXPIREAT report 410244480000%d FIELDS 1 text", round),
	}
}

var format5Reads = []string{"HGET report text", "HGET report state", "HPEXPIRETIME report FIELDS 2 state text"}
