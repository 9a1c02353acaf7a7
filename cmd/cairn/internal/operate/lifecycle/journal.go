package lifecycle

import (
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A cluster keeps no record of the addresses that it has forgotten, so a node that an earlier run
// has removed looks like a mistyped address. The journal distinguishes them. It has a file for each
// removed address, which names the members of the cluster at that time.

// journalRetention is the age at which an entry is deleted.
const journalRetention = 30 * 24 * time.Hour

func (o *Operator) journalPath(addr string) string {
	return filepath.Join(o.JournalDir, "node-"+url.PathEscape(addr))
}

// recordRemoval adds an entry for each address. If that fails, the only consequence is that a later
// run reports the addresses as unknown.
func (o *Operator) recordRemoval(addrs, members []string) {
	if o.JournalDir == "" {
		return
	}
	entries, _ := os.ReadDir(o.JournalDir) // the directory may not exist yet
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > journalRetention {
			_ = os.Remove(filepath.Join(o.JournalDir, e.Name())) // the next removal tries again
		}
	}
	err := os.MkdirAll(o.JournalDir, 0o700)
	for _, addr := range addrs {
		if err == nil {
			err = os.WriteFile(o.journalPath(addr), []byte(strings.Join(members, "\n")), 0o600)
		}
	}
	if err != nil && !o.IgnoreMissing {
		o.Logf("Warning: failed to record the removal, so a further run may need --ignore-missing: %v", err)
	}
}

// wasRemoved reports whether an earlier run has removed addr from a cluster with one of members.
func (o *Operator) wasRemoved(addr string, members []string) bool {
	if o.JournalDir == "" {
		return false
	}
	entry, _ := os.ReadFile(o.journalPath(addr)) // an unreadable entry proves nothing
	return slices.ContainsFunc(strings.Fields(string(entry)), func(id string) bool { return slices.Contains(members, id) })
}
