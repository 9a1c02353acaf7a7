package topology

// Storage is the health of a node's disk and files. Its values are sent on the wire and must not
// change.
type Storage uint8

const (
	// StorageOK is also assumed for a release that does not report its health.
	StorageOK Storage = iota
	// StorageDegraded means that some files are corrupt, but all keys are intact.
	StorageDegraded
	// StorageCorrupt means that some keys may be unreadable.
	StorageCorrupt
	// StorageUnwritable means that the disk is full, failing or hung.
	StorageUnwritable
)

// known maps the values of later releases to StorageCorrupt, so that nothing relies on such a node.
func (s Storage) known() Storage {
	if s > StorageUnwritable {
		return StorageCorrupt
	}
	return s
}

func (s Storage) String() string {
	return [...]string{"ok", "degraded", "corrupt", "unwritable"}[s.known()]
}

// Usable reports whether a node can read all its keys and accept writes.
func (s Storage) Usable() bool { return s <= StorageDegraded }

// Healthier reports whether a replica in state s should take over from its primary. The relation
// is a strict order, so a role never moves back and forth.
func (s Storage) Healthier(primary Storage) bool {
	return s == StorageOK && primary != StorageOK || s == StorageDegraded && primary == StorageCorrupt
}

// CheckImport returns a Rejection unless a node in this state may start to import slots.
func (s Storage) CheckImport() error {
	if s == StorageOK {
		return nil
	}
	return Reject("The target node cannot import slots while its storage is %s; see CAIRN.SCRUB STATUS on that node", s)
}

// SetStorage records the health of this node's storage, and reports whether it has changed.
func (t *Table) SetStorage(s Storage) bool {
	me := t.me()
	if me.Storage == s {
		return false
	}
	me.Storage = s
	me.StorageChanges++
	t.touch()
	return true
}

// mergeStorage adopts the health in another record of the same process if it is more recent, and
// reports whether it was.
func (r *Record) mergeStorage(other *Record) bool {
	if r.Nonce != other.Nonce || r.StorageChanges >= other.StorageChanges {
		return false
	}
	r.Storage, r.StorageChanges = other.Storage, other.StorageChanges
	return true
}
