package policy

// Storage is the health of a node's disk and files. Its values are sent on the wire and must not
// change.
type Storage uint8

const (
	// StorageOK means that no fault is known.
	StorageOK Storage = iota
	// StorageDegraded means that some files are corrupt, but all keys are intact.
	StorageDegraded
	// StorageCorrupt means that some keys may be unreadable.
	StorageCorrupt
	// StorageUnwritable means that the disk is full, failing or hung.
	StorageUnwritable
)

// Known maps the values of later releases to StorageCorrupt, so that nothing relies on such a node.
func (s Storage) Known() Storage {
	if s > StorageUnwritable {
		return StorageCorrupt
	}
	return s
}

func (s Storage) String() string {
	return [...]string{"ok", "degraded", "corrupt", "unwritable"}[s.Known()]
}

// Usable reports whether a node can read all its keys and accept writes.
func (s Storage) Usable() bool { return s <= StorageDegraded }

// Healthier reports whether a replica in state s should take over from its primary. The relation
// is a strict order, so a role never moves back and forth.
func (s Storage) Healthier(primary Storage) bool {
	return s == StorageOK && primary != StorageOK || s == StorageDegraded && primary == StorageCorrupt
}
