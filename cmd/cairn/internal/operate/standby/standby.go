// Package standby keeps one cluster a copy of another, and moves the active role between the two.
// docs/internals/standby.md describes the protocol.
//
// The tools keep no state. Each cluster's Raft group holds its role (record.go), and each shard of
// the standby holds the position of the copy (progress.go). Run copies in the direction that the
// roles give; Switchover, Promote and Rejoin change the roles.
package standby

import "github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"

// Options are common to the commands that change roles.
type Options struct {
	Losses *loss.Policy
	// Approve is called with the plan before anything is changed. If it returns false, the command
	// ends with its error, which may be nil.
	Approve func(plan string) (bool, error)
	Logf    func(format string, args ...any)
}
