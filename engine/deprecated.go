package engine

// This file keeps names from earlier releases working.

// PutWalked is equivalent to PutSub.
//
// Deprecated: use PutSub.
func (t *Txn) PutWalked(slot uint16, id uint64, sub, value []byte) error {
	return t.PutSub(slot, id, sub, value)
}

// DeleteWalked is equivalent to DeleteSub.
//
// Deprecated: use DeleteSub.
func (t *Txn) DeleteWalked(slot uint16, id uint64, sub []byte) error {
	return t.DeleteSub(slot, id, sub)
}

// WalkedVerifier is a Verifier that identifies the sub-keys written by PutWalked.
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

// ErrFolder is the former name of ErrDataDir.
//
// Deprecated: use ErrDataDir.
var ErrFolder = ErrDataDir

// ErrNotWhole is the former name of ErrIncomplete.
//
// Deprecated: use ErrIncomplete.
var ErrNotWhole = ErrIncomplete

// EventsOfCopies is the former name of InvalidationEvents.
//
// Deprecated: use InvalidationEvents.
const EventsOfCopies = InvalidationEvents

// Tell is the former name of Notify.
//
// Deprecated: use Notify.
func (t *Txn) Tell(class EventClass, name string, db int, key []byte) {
	t.Notify(class, name, db, key)
}

// TellOf is the former name of NotifyKey.
//
// Deprecated: use NotifyKey.
func (t *Txn) TellOf(class EventClass, name string, k Key) { t.NotifyKey(class, name, k) }

// TellMissed is the former name of NotifyMisses.
//
// Deprecated: use NotifyMisses.
func (t *Txn) TellMissed(on bool) { t.NotifyMisses(on) }

// Hears is the former name of WantsEvents.
//
// Deprecated: use WantsEvents.
func (t *Txn) Hears(classes EventClass) bool { return t.WantsEvents(classes) }

// Told is the former name of EventCount.
//
// Deprecated: use EventCount.
func (t *Txn) Told() int { return t.EventCount() }

// Untell is the former name of TruncateEvents.
//
// Deprecated: use TruncateEvents.
func (t *Txn) Untell(n int) { t.TruncateEvents(n) }

// By is the former name of SetOrigin.
//
// Deprecated: use SetOrigin.
func (t *Txn) By(name string) { t.SetOrigin(name) }

// Passed is the former name of IterSteps.
//
// Deprecated: use IterSteps.
func (t *Txn) Passed() int { return t.IterSteps() }

// Between is the former name of OnStep.
//
// Deprecated: use OnStep.
func (t *Txn) Between(fn func()) { t.OnStep(fn) }

// Listen is the former name of SetEventClasses.
//
// Deprecated: use SetEventClasses.
func (s *Store) Listen(classes EventClass) { s.SetEventClasses(classes) }

// OnCopied is the former name of SetTrackingFilter.
//
// Deprecated: use SetTrackingFilter.
func (s *Store) OnCopied(fn func(name []byte) bool) { s.SetTrackingFilter(fn) }

// ArrivedKeys is the former name of ImportedKeys.
//
// Deprecated: use ImportedKeys.
func (s *Store) ArrivedKeys(slot uint16) (n uint64) { return s.ImportedKeys(slot) }

// ReadsWait is the former name of DiskBound.
//
// Deprecated: use DiskBound.
func (s *Store) ReadsWait() bool { return s.DiskBound() }

// ReadsWaited is the former name of DiskWaits.
//
// Deprecated: use DiskWaits.
func (s *Store) ReadsWaited() <-chan struct{} { return s.DiskWaits() }

// LetLogGo is the former name of ReleaseLog.
//
// Deprecated: use ReleaseLog.
func (c *Checkpoint) LetLogGo() { c.ReleaseLog() }

// LogFillsDisk reports whether a hold at from keeps segments on a disk that is about to reject
// writes.
//
// Deprecated: use HoldLog, whose holds the store revokes.
func (s *Store) LogFillsDisk(from Offset) bool {
	needed := s.dropper.needed()
	held := needed - min(from, needed)
	free, reserve := s.DiskSpace()
	return held >= uint64(s.o.LogSegmentBytes) && nearlyFull(free, reserve, held)
}
