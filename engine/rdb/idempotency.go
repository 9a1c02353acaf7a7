package rdb

import (
	"cmp"

	"github.com/cairndb/cairn/engine/types"
)

// Redis serializes the names of producers and idempotency IDs, of which Cairn stores only digests. A
// stream that retains such IDs therefore has a kind of its own. Other servers reject it, instead of
// accepting a stream that would no longer detect repeated entries. kindStreamCairn is kind 21
// followed by:
//
//	seconds, maximum size, total entries added with an ID, total duplicates
//	count, [types.IdempotencyKey as a string, entry ID, time of the addition(8, Unix ms)]

// Redis's defaults for the retention of idempotency records, in seconds and records per producer.
const defaultIdempotencySeconds, defaultIdempotencyKeys = 100, 100

// Idempotency is the idempotency state of a stream, apart from its records.
type Idempotency struct {
	Seconds, Most   uint64 // as in types.IdempotencyTable
	Added, Repeated uint64
}

// CairnOnly reports whether a payload is that of a stream with idempotency IDs, which only Cairn
// can restore.
func CairnOnly(payload []byte) bool { return len(payload) > 0 && payload[0] == kindStreamCairn }

// storedIdempotency is the idempotency state of a stored stream at one time.
type storedIdempotency struct {
	Idempotency
	table    *types.IdempotencyTable
	now      int64
	retained uint64 // the records that have not expired
}

func openIdempotency(s *types.Stream, now int64) (m storedIdempotency, err error) {
	table, used, err := s.OpenIdempotency()
	if !used || err != nil {
		return m, err
	}
	m = storedIdempotency{Idempotency: Idempotency{table.Seconds, table.Most, table.Added, table.Repeated}, table: table, now: now}
	err = table.Each(now, func(types.IdempotencyRecord) bool {
		m.retained++
		return true
	})
	return m, err
}

// HasLimits reports whether the stream has limits that a new one would lack.
func (m Idempotency) HasLimits() bool {
	return m.Seconds > 0 && m.Most > 0 && (m.Seconds != defaultIdempotencySeconds || m.Most != defaultIdempotencyKeys)
}

// visit passes the state to a visitor, unless a stream without it would behave the same.
func (m *storedIdempotency) visit(to StreamVisitor) error {
	if m.retained == 0 && !m.HasLimits() {
		return nil
	}
	failed := to.Idempotency(m.Idempotency)
	if failed != nil {
		return failed
	}
	err := m.table.Each(m.now, func(r types.IdempotencyRecord) bool {
		failed = to.IdempotencyRecord(r)
		return failed == nil
	})
	return cmp.Or(failed, err)
}

// streamKind returns the oldest kind that holds a stream, as far as the file's format permits.
func (w *writer) streamKind(m *storedIdempotency) byte {
	switch {
	case m.retained > 0 && !w.foreign:
		w.version = max(w.version, redisVersion)
		return kindStreamCairn
	case m.HasLimits() && !w.valkey:
		w.version = max(w.version, idempotencyVersion)
		return kindStream4
	case w.file != nil && w.version >= sharedVersion:
		return kindStream3
	}
	return kindStream2
}

// idempotency writes the part of a stream that follows its groups.
func (w *writer) idempotency(kind byte, m *storedIdempotency) error {
	switch kind {
	case kindStream4:
		w.lengths(m.Seconds, m.Most, 0, m.Added, m.Repeated)
	case kindStreamCairn:
		w.lengths(m.Seconds, m.Most, m.Added, m.Repeated, m.retained)
		return m.table.Each(m.now, func(r types.IdempotencyRecord) bool {
			w.idempotencyRecord(r)
			return w.fits(0)
		})
	}
	return nil
}

func (w *writer) lengths(all ...uint64) {
	for _, n := range all {
		w.length(n)
	}
}

func (w *writer) idempotencyRecord(r types.IdempotencyRecord) {
	w.string(r.Key.Bytes())
	w.streamID(r.ID)
	w.littleEndian(uint64(r.At))
}

// ownIdempotency reads the end of a kindStreamCairn.
func (r *streamReader) ownIdempotency() (err error) {
	var m Idempotency
	for _, n := range []*uint64{&m.Seconds, &m.Most, &m.Added, &m.Repeated} {
		if *n, err = r.number(); err != nil {
			return err
		}
	}
	if !m.valid() {
		return ErrFormat
	}
	if err := r.visit.idempotency(m); err != nil {
		return err
	}
	return r.times(func() error {
		text, err := r.string()
		key, ok := types.ParseIdempotencyKey(text)
		if err != nil || !ok {
			return ErrFormat
		}
		id, err := r.streamIDFromLengths()
		if err != nil {
			return err
		}
		at, err := r.millis()
		if err != nil || at < 0 {
			return ErrFormat
		}
		return r.visit.idempotencyRecord(types.IdempotencyRecord{Key: key, ID: id.public(), At: at})
	})
}

func (m Idempotency) valid() bool {
	return 0 < m.Seconds && m.Seconds <= types.MaxIdempotencySeconds && 0 < m.Most && m.Most <= types.MaxIdempotencyKeys
}
