package command

import "github.com/cairndb/cairn/engine"

// NeedsExistence implements Command.Need for a command that tests whether keys exist.
func NeedsExistence([][]byte) engine.Need { return engine.NeedExistence }

// NeedsSize implements Command.Need for a command that reads the type or the size of a key.
func NeedsSize([][]byte) engine.Need { return engine.NeedSize }

// NeedsExpiry implements Command.Need for a command that reads the expiry times of keys, or that
// replaces or deletes them.
func NeedsExpiry([][]byte) engine.Need { return engine.NeedExpiry }
