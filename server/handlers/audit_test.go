package handlers

import (
	"slices"
	"testing"

	"github.com/cairndb/cairn/server/command"
)

// unauditedCommands lists the commands that Redis flags as dangerous but that the audit log omits:
// those that monitoring tools and clients send constantly, and single-key writes.
var unauditedCommands = []string{"info", "role", "cairn.purge|backups", "cairn.purge|help", "cairn.purge|status", "cairn.scrub|help", "cairn.scrub|status", "lastsave", "keys", "sort", "sort_ro", "ft.tagvals", "memory|bigkeys", "restore", "restore-asking", "cairn.load", "cairn.transfer", "cairn.proxy|ticket",
	"cairn.standby|catalog", "cairn.standby|progress", "cairn.standby|record", "cairn.standby|save", "cairn.standby|users"}

// TestDangerousCommandsAreAudited checks that every command that Redis flags as dangerous is either
// audited or listed in routine.
func TestDangerousCommandsAreAudited(t *testing.T) {
	t.Parallel()
	left := slices.Clone(unauditedCommands)
	commands.EachRow(func(c *command.Command) {
		if c.Run == nil || !slices.Contains(c.Categories, "dangerous") {
			return
		}
		i := slices.Index(left, c.Name)
		if audited := c.Flags&(command.Admin|command.Audited) != 0; audited == (i >= 0) {
			t.Errorf("%s: audited %v, routine %v", c.Name, audited, i >= 0)
		}
		if i >= 0 {
			left = slices.Delete(left, i, i+1)
		}
	})
	if len(left) > 0 {
		t.Errorf("%q are listed in routine but are not dangerous commands", left)
	}
}
