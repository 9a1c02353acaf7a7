package admin

import (
	"fmt"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
)

// rollbackReport describes the writes that a node has discarded because its primary lacked them.
type rollbackReport struct {
	Address    string `json:"address"`
	Count      int64  `json:"count"`
	Discarded  int64  `json:"discarded_keys"`
	Saved      int64  `json:"saved_keys"`
	Deleted    int64  `json:"deleted_keys"`
	StoreWide  int64  `json:"store_wide_changes"`
	Incomplete bool   `json:"incomplete"` // more keys may have been discarded
	Dir        string `json:"directory"`
	LastFile   string `json:"last_file,omitempty"`
	Command    string `json:"load_command,omitempty"`
}

// checkRollbacks lists the rollbacks. They are not warnings, because a past loss must not block the
// commands that wait for a healthy cluster.
func (a *assessment) checkRollbacks() {
	for _, n := range sortedByAddress(a.answers) {
		if n.Err != nil || n.number("rollbacks") <= 0 {
			continue
		}
		r := rollbackReport{
			Address: n.Addr, Count: n.number("rollbacks"),
			Discarded: n.number("rollback_discarded_keys"), Saved: n.number("rollback_saved_keys"), Deleted: n.number("rollback_deleted_keys"),
			StoreWide: n.number("rollback_store_wide_changes"), Incomplete: n.number("rollback_incomplete") > 0,
			Dir: n.fields["rollback_dir"], LastFile: n.fields["rollback_last_file"],
		}
		if r.LastFile != "" {
			target := a.SeenBy
			if a.Standalone && len(a.Shards) > 0 { // a standalone replica does not redirect
				target = a.Shards[0].Primary.Address
			}
			r.Command = fmt.Sprintf("cairn load %s --addr %s", shell.Quote(r.LastFile), target)
		}
		a.Rollbacks = append(a.Rollbacks, r)
	}
}

func (r *Report) rollbackLines() (lines []string) {
	for _, n := range r.Rollbacks {
		count := human.Count(n.Discarded, "key", "keys")
		if n.Incomplete {
			count = "at least " + count
		}
		lines = append(lines, fmt.Sprintf("%s: %s discarded writes to %s, and saved %s in %s",
			n.Address, human.Count(n.Count, "rollback", "rollbacks"), count, human.Count(n.Saved, "key", "keys"), n.Dir))
		if n.Deleted > 0 {
			lines = append(lines, "  The writes include "+human.Count(n.Deleted, "deletion", "deletions")+"; see the .deleted.resp files.")
		}
		if n.StoreWide > 0 {
			lines = append(lines, "  Store-wide changes were discarded and not saved; see the .json files.")
		}
		if n.Command != "" {
			lines = append(lines, "  To restore the last saved keys, except those that have changed since, run on that host:", "  "+n.Command)
		}
	}
	return lines
}
