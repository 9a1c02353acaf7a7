// Package acl has the users of a server: their passwords, and which commands, keys and channels
// each may use. It knows no commands: a Table tells their names.
//
// A User stays the same for as long as it exists, so a connection keeps a pointer to its user. What
// the user may do is an immutable Rights that is swapped as a whole: a request looks at one of
// them, and for a user that may do everything that costs one load.
package acl

// Default is the name of the user that a connection has which has named no other.
const Default = "default"

// Table tells which commands there are.
type Table interface {
	// Find returns a command by its name in lower case, "container|name" for a subcommand.
	Find(name string) (Command, bool)
	// Category returns the numbers of a category's commands.
	Category(name string) ([]int, bool)
	// Count is greater than every number.
	Count() int
}

// Command is a command as rules see it.
type Command struct {
	// Number is the command's own, or negative for one that exists in Redis only: rules may name
	// it.
	Number int
	// Subcommands are the numbers of a container's subcommands.
	Subcommands []int
	// Container reports whether the command has subcommands, IsSub whether it is one.
	Container, IsSub bool
}
