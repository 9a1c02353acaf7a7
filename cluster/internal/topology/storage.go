package topology

import "github.com/cairndb/cairn/cluster/internal/policy"

// Storage is a policy.Storage as a node announces it.
type Storage policy.Storage

// The values of Storage.
const (
	StorageOK         = Storage(policy.StorageOK)
	StorageDegraded   = Storage(policy.StorageDegraded)
	StorageCorrupt    = Storage(policy.StorageCorrupt)
	StorageUnwritable = Storage(policy.StorageUnwritable)
)

func (s Storage) known() Storage { return Storage(policy.Storage(s).Known()) }

func (s Storage) String() string { return policy.Storage(s).String() }

// Usable reports whether a node can read all its keys and accept writes.
func (s Storage) Usable() bool { return policy.Storage(s).Usable() }

// Healthier reports whether a replica in state s should take over from its primary.
func (s Storage) Healthier(primary Storage) bool {
	return policy.Storage(s).Healthier(policy.Storage(primary))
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
	t.touch()
	return true
}
