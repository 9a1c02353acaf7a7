package engine

// Names of the first release that make no difference any more.

// PutWalked is PutSub.
//
// Deprecated: use PutSub.
func (t *Txn) PutWalked(slot uint16, id uint64, sub, value []byte) error {
	return t.PutSub(slot, id, sub, value)
}

// DeleteWalked is DeleteSub.
//
// Deprecated: use DeleteSub.
func (t *Txn) DeleteWalked(slot uint16, id uint64, sub []byte) error {
	return t.DeleteSub(slot, id, sub)
}

// WalkedVerifier is a Verifier that knows which sub-keys are written by PutWalked.
//
// Deprecated: Walked is not called. Implement Verifier.
type WalkedVerifier interface {
	Verifier
	Walked(sub []byte) bool
}

// PrefetchSub does nothing.
//
// Deprecated: use ExpectSubs.
func (t *Txn) PrefetchSub(slot uint16, id uint64, soon, later []byte) {}
