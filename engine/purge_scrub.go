package engine

import (
	"bytes"

	"github.com/cairndb/cairn/engine/keys"
)

// Scrubber removes the remains of deleted data from the live value at k, whose record is r. It must
// not change the value's content. To limit how long the slot is locked, it may return a position;
// it is then called again in a new transaction. from is nil at first, and next is nil at the end.
type Scrubber func(t *Txn, k Key, r Record, from []byte) (next []byte, err error)

// keysPerScrubScan is the number of keys that a purge examines between two pauses. They take about
// half a millisecond.
const keysPerScrubScan = 256

// scrub applies Options.Scrubber to every key.
func (p *purge) scrub() error {
	s := p.s
	if s.o.Scrubber == nil {
		return nil
	}
	e, pace := s.newExpirer(), p.newPacer()
	e.purging = true
	for db := range len(s.dbs.Load().Dirty) {
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			var found []Key
			var err error
			cursor, err = s.ScanFiltered(nil, uint8(db), cursor, keysPerScrubScan, -1, ScanFilter{TypesOnly: true}, func(name []byte, r Record) {
				if s.o.Scrubber(r, !p.reclaim.KeepLinks) != nil {
					found = append(found, Key{Slot: keys.Slot(name), DB: uint8(db), Name: bytes.Clone(name)})
				}
			})
			if err == nil {
				err = pace()
			}
			for i := 0; i < len(found) && err == nil; i++ {
				err = p.scrubKey(e, found[i], pace)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// scrubKey scrubs one value. It writes only when the expirer e may, so it respects write pauses.
func (p *purge) scrubKey(e *expirer, k Key, pace func() error) error {
	var from []byte
	step := func() (ran bool, err error) {
		if ok, err := p.s.TryAdmitDelete(); !ok || err != nil {
			return false, err
		}
		t := e.t
		t.Lock([]uint16{k.Slot}, true)
		defer t.Discard()
		delegated := p.s.expiries.delegated.Load()
		stopped := e.stopped(t.Now()) && (!delegated || p.s.expiries.paused.Load() > t.Now())
		if p.s.slots[k.Slot].importing != nil || stopped || p.reclaim.delays(k.Slot) {
			return false, nil
		}
		r, found, err := t.Get(k)
		if err != nil {
			return false, err
		}
		var scrubber Scrubber
		if found {
			scrubber = p.s.o.Scrubber(r, !p.reclaim.KeepLinks && !delegated)
		}
		if scrubber == nil { // the key has changed since the scan, or only has a link that is kept
			from = nil
			return true, nil
		}
		if from, err = scrubber(t, k, r, from); err != nil {
			return false, err
		}
		return true, t.Commit()
	}
	for {
		if err := p.await("a write pause, a load or a slot migration to end", step); err != nil {
			return err
		}
		if err := pace(); err != nil || from == nil {
			return err
		}
	}
}
