package types

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A producer that loses the reply to an XADD sends the entry again. To prevent duplicates, it
// attaches an idempotency key to each entry, and the stream retains the most recent keys:
//
//	'i'                          → seconds most producers kept added repeated clears next(16)
//	'i' producer(16)             → first(8) end(8) kept(8) latest(8)
//	'i' producer(16) number(8)   → time(8) name(16)
//	'i' producer(16) name(16)    → id(16) time(8) number(8)
//
// A producer's keys are numbered in arrival order, in [first, end). kept is the number that remain,
// and latest is the time of the newest. Producers and names may have any length, so they are stored
// as digests. A producer's digest starts with clears, the number of times that all keys were
// discarded at once. A point read may still return a sub-key that a range deletion has removed, but
// the new digest ensures that it never finds a discarded key.
//
// A stream that has never used idempotency has none of these sub-keys. Releases that do not support
// idempotency leave the sub-keys untouched.
const streamIdempotency = 'i'

// digest is the fixed-length hash of a name.
type digest [16]byte

// Lengths of the values.
const (
	producerLen       = 4 * 8
	numberLen         = 8 + 16
	idempotencyKeyLen = 16 + 8 + 8
)

// The total sub-key sizes of a producer and of an idempotency key, which are constant.
var (
	producerBytes       = keys.SubBytes(make([]byte, 1+16), make([]byte, producerLen))
	idempotencyKeyBytes = keys.SubBytes(make([]byte, 1+16+8), make([]byte, numberLen)) + keys.SubBytes(make([]byte, 1+16+16), make([]byte, idempotencyKeyLen))
)

var errIdempotency = errors.New("idempotency records do not match their totals")

// Redis's limits on the retention time of idempotency keys, and on their number per producer.
const (
	MaxIdempotencySeconds = 86400
	MaxIdempotencyKeys    = 10000
)

// maxSweep is the maximum number of expired keys that one sweep of a producer removes. Adding an
// entry sweeps the entry's producer and some other producers. An addition can therefore remove more
// keys than it adds, but its work is bounded.
const maxSweep = 16

// IdempotencyKey identifies an entry by its producer and the name that the producer gave it.
type IdempotencyKey struct{ producer, name digest }

// NewIdempotencyKey returns the key for a producer's explicitly named entry (XADD IDMP).
func NewIdempotencyKey(producer, name []byte) IdempotencyKey {
	return IdempotencyKey{digestOf(producer), digestOf(name)}
}

// ContentIdempotencyKey returns a key derived from an entry's field-value pairs, regardless of
// their order (XADD IDMPAUTO).
func ContentIdempotencyKey(producer []byte, fields [][]byte) IdempotencyKey {
	m := IdempotencyKey{producer: digestOf(producer)}
	var low, high uint64 // sums are independent of the order
	h, size, sum := sha256.New(), [8]byte{}, [sha256.Size]byte{}
	for i := 0; i+1 < len(fields); i += 2 {
		h.Reset()
		binary.BigEndian.PutUint64(size[:], uint64(len(fields[i])))
		h.Write(size[:])
		h.Write(fields[i])
		h.Write(fields[i+1])
		h.Sum(sum[:0])
		high += binary.BigEndian.Uint64(sum[:])
		low += binary.BigEndian.Uint64(sum[8:])
	}
	binary.BigEndian.PutUint64(m.name[:], high)
	binary.BigEndian.PutUint64(m.name[8:], low)
	return m
}

// Bytes returns the serialized form of the key, from which its names cannot be recovered.
func (k IdempotencyKey) Bytes() []byte { return slices.Concat(k.producer[:], k.name[:]) }

// ParseIdempotencyKey is the inverse of IdempotencyKey.Bytes.
func ParseIdempotencyKey(p []byte) (k IdempotencyKey, ok bool) {
	if len(p) != len(k.producer)+len(k.name) {
		return k, false
	}
	return IdempotencyKey{digest(p), digest(p[len(k.producer):])}, true
}

func digestOf(name []byte) digest {
	sum := sha256.Sum256(name)
	return digest(sum[:16])
}

// IdempotencyTable holds the idempotency keys that a stream retains. Its changes are saved with the
// stream, except that an assignment to a field needs IdempotencyTable.Save.
type IdempotencyTable struct {
	Seconds, Most   uint64 // retention time, and maximum number of keys per producer
	Producers, Kept uint64 // numbers of producers and keys currently retained
	Added, Repeated uint64 // total entries submitted with a new key, and with a retained one

	s      *Stream
	clears uint64
	next   digest // next producer to check for expired keys
	size   int    // length of the stored record
}

// OpenIdempotency returns the idempotency table of the stream, which must exist. used is false if
// the stream has never had one.
func (s *Stream) OpenIdempotency() (m *IdempotencyTable, used bool, err error) {
	if s.dirtyIdempotency != nil {
		return s.dirtyIdempotency, true, nil
	}
	p := s.txn.Packing()
	defaults := engine.DefaultPacking()
	m = &IdempotencyTable{
		Seconds: uint64(cmp.Or(p.StreamMarkSeconds, defaults.StreamMarkSeconds)),
		Most:    uint64(cmp.Or(p.StreamMarks, defaults.StreamMarks)),
		s:       s, size: absent,
	}
	value, used, err := s.get([]byte{streamIdempotency})
	if !used || err != nil {
		return m, false, err
	}
	return m, true, m.decode(value)
}

func (m *IdempotencyTable) numbers() [7]*uint64 {
	return [...]*uint64{&m.Seconds, &m.Most, &m.Producers, &m.Kept, &m.Added, &m.Repeated, &m.clears}
}

func (m *IdempotencyTable) decode(value []byte) error {
	m.size = len(value)
	r := fieldReader{b: value}
	for _, n := range m.numbers() {
		*n = r.uint()
	}
	if r.bad || len(r.b) != len(m.next) {
		return errStream
	}
	m.next = digest(r.b)
	return nil
}

func (m *IdempotencyTable) markDirty() {
	m.s.dirtyIdempotency = m
	m.s.markDirty()
}

// CountRepeat counts an entry that was submitted with a retained key.
func (m *IdempotencyTable) CountRepeat() {
	m.Repeated++
	m.markDirty()
}

// Save saves the table and its stream.
func (m *IdempotencyTable) Save() error {
	m.markDirty()
	return m.s.Save()
}

// write writes the table's record.
func (m *IdempotencyTable) write() error {
	var buf [96]byte
	value := buf[:0]
	for _, n := range m.numbers() {
		value = binary.AppendUvarint(value, *n)
	}
	value = append(value, m.next[:]...)
	err := m.s.put([]byte{streamIdempotency}, value, m.size)
	m.size = len(value)
	return err
}

// Find returns the ID of the entry that was added with key, if the key is still retained at now, in
// Unix milliseconds.
func (m *IdempotencyTable) Find(key IdempotencyKey, now int64) (id StreamID, ok bool, err error) {
	if m.Kept == 0 {
		return id, false, nil
	}
	value, ok, err := m.s.get(append(m.producerKey(key.producer), key.name[:]...))
	if !ok || err != nil {
		return id, false, err
	}
	if len(value) != idempotencyKeyLen {
		return id, false, errStream
	}
	id, _ = keyID(value[:16])
	return id, !m.expired(binary.BigEndian.Uint64(value[16:]), now), nil
}

// IdempotencyRecord is a retained key, with its entry and the time of its addition in Unix
// milliseconds.
type IdempotencyRecord struct {
	Key IdempotencyKey
	ID  StreamID
	At  int64
}

// Each calls fn for the keys that are still retained at now, until it returns false. The keys of a
// producer are in arrival order, so passing them to Add recreates the table.
func (m *IdempotencyTable) Each(now int64, fn func(IdempotencyRecord) bool) error {
	if m.Kept == 0 {
		return nil
	}
	type numbered struct {
		IdempotencyRecord
		number uint64
	}
	var records []numbered // of one producer
	more, corrupt := true, false
	flush := func() {
		slices.SortFunc(records, func(a, b numbered) int { return cmp.Compare(a.number, b.number) })
		for i := 0; i < len(records) && more; i++ {
			more = fn(records[i].IdempotencyRecord)
		}
		records = records[:0]
	}
	r := engine.SubRange{From: []byte{streamIdempotency, 0}, To: []byte{streamIdempotency + 1}}
	err := m.s.walk(r, false, func(sub, value []byte) bool {
		key, isKey := ParseIdempotencyKey(sub[1:])
		switch {
		case len(sub) == 1+len(key.producer):
			flush()
		case !isKey:
		case len(value) != idempotencyKeyLen:
			corrupt = true
		case !m.expired(binary.BigEndian.Uint64(value[16:]), now):
			binary.BigEndian.PutUint32(key.producer[:], 0) // clears belongs to this table
			id, _ := keyID(value[:16])
			record := IdempotencyRecord{key, id, int64(binary.BigEndian.Uint64(value[16:]))}
			records = append(records, numbered{record, binary.BigEndian.Uint64(value[24:])})
		}
		return more && !corrupt
	})
	if corrupt {
		return errStream
	}
	if err == nil {
		flush()
	}
	return err
}

// expired reports whether a key that was added at time at has expired by now.
func (m *IdempotencyTable) expired(at uint64, now int64) bool {
	return int64(at)+int64(m.Seconds)*1000 <= now
}

// producerKey returns a producer's sub-key, which is also the prefix of the sub-keys of its
// idempotency keys.
func (m *IdempotencyTable) producerKey(of digest) []byte {
	binary.BigEndian.PutUint32(of[:], uint32(m.clears))
	return append(append(make([]byte, 0, 1+16+16), streamIdempotency), of[:]...)
}

// producer is the record of a producer. stored is false for a new one.
type producer struct {
	key                      []byte
	first, end, kept, latest uint64
	stored                   bool
}

func (p *producer) numbers() [4]*uint64 { return [...]*uint64{&p.first, &p.end, &p.kept, &p.latest} }

func decodeProducer(key, value []byte) (p producer, err error) {
	if len(key) != 1+16 || len(value) != producerLen {
		return p, errStream
	}
	p = producer{key: key, stored: true}
	for i, n := range p.numbers() {
		*n = binary.BigEndian.Uint64(value[8*i:])
	}
	if p.kept == 0 || p.kept > p.end-p.first {
		return p, errStream
	}
	return p, nil
}

func (p *producer) number(n uint64) []byte { return binary.BigEndian.AppendUint64(p.key[:17:17], n) }
func (p *producer) name(of digest) []byte  { return append(p.key[:17:17], of[:]...) }

// Add records the key of an entry that was added at time at, in Unix milliseconds.
func (m *IdempotencyTable) Add(key IdempotencyKey, id StreamID, at int64) error {
	m.markDirty()
	p := producer{key: m.producerKey(key.producer)}
	value, ok, err := m.s.get(p.key)
	if ok && err == nil {
		p, err = decodeProducer(p.key, value)
	}
	if err != nil {
		return err
	}
	if err := m.removeExpiredKey(&p, key.name); err != nil {
		return err
	}
	time := binary.BigEndian.AppendUint64(nil, uint64(at))
	if err := m.s.put(p.number(p.end), append(time[:8:8], key.name[:]...), absent); err != nil {
		return err
	}
	kept := binary.BigEndian.AppendUint64(append(id.appendKey(nil), time...), p.end)
	if err := m.s.put(p.name(key.name), kept, absent); err != nil {
		return err
	}
	p.end, p.latest = p.end+1, max(p.latest, uint64(at))
	p.kept++
	m.Kept++
	m.Added++
	if err := m.sweep(&p, at); err != nil {
		return err
	}
	// Check two producers per addition. With only one, the checks that find nothing to remove would
	// let expired producers accumulate.
	for range 2 {
		if err := m.sweepNextProducer(p.key, at); err != nil {
			return err
		}
	}
	return nil
}

// removeExpiredKey removes an expired key with the same name, if there is one.
func (m *IdempotencyTable) removeExpiredKey(p *producer, name digest) error {
	value, ok, err := m.s.get(p.name(name))
	if !ok || err != nil {
		return err
	}
	if len(value) != idempotencyKeyLen {
		return errStream
	}
	return m.removeKey(p, binary.BigEndian.Uint64(value[24:]), name)
}

func (m *IdempotencyTable) removeKey(p *producer, number uint64, name digest) error {
	p.kept--
	m.Kept--
	if err := m.s.drop(p.number(number), numberLen); err != nil {
		return err
	}
	return m.s.drop(p.name(name), idempotencyKeyLen)
}

// sweep removes a producer's oldest keys while they are expired or exceed the limit, then writes or
// deletes the producer's record.
func (m *IdempotencyTable) sweep(p *producer, now int64) error {
	for n := 0; n < maxSweep && p.kept > 0; n++ {
		value, ok, err := m.s.get(p.number(p.first))
		if err != nil {
			return err
		}
		if ok {
			if len(value) != numberLen {
				return errStream
			}
			if p.kept <= m.Most && !m.expired(binary.BigEndian.Uint64(value), now) {
				break
			}
			if err := m.removeKey(p, p.first, digest(value[8:])); err != nil {
				return err
			}
		}
		p.first++
	}
	old := absent
	if p.stored {
		old = producerLen
	} else {
		m.Producers++
	}
	if p.kept == 0 {
		m.Producers--
		return m.s.drop(p.key, old)
	}
	value := make([]byte, 0, producerLen)
	for _, n := range p.numbers() {
		value = binary.BigEndian.AppendUint64(value, *n)
	}
	return m.s.put(p.key, value, old)
}

// sweepNextProducer checks the next producer in turn, so that inactive producers are eventually
// removed.
func (m *IdempotencyTable) sweepNextProducer(except []byte, now int64) error {
	if m.Producers < 2 {
		return nil
	}
	var p producer
	var bad error
	r := engine.SubRange{From: append([]byte{streamIdempotency}, m.next[:]...), To: []byte{streamIdempotency + 1}}
	err := m.s.walk(r, false, func(sub, value []byte) bool {
		p, bad = decodeProducer(bytes.Clone(sub), value)
		return false
	})
	if err = cmp.Or(err, bad); err != nil {
		return err
	}
	if !p.stored { // past the last producer
		m.next = digest{}
		return nil
	}
	m.next = digest(p.key[1:])
	if !bytes.Equal(p.key, except) && m.expired(p.latest, now) {
		before := p.kept
		if err := m.sweep(&p, now); err != nil || 0 < p.kept && p.kept < before {
			return err // continue with this producer next time, until it has no keys
		}
	}
	for i := len(m.next) - 1; i >= 0; i-- {
		if m.next[i]++; m.next[i] != 0 {
			break
		}
	}
	return nil
}

// SetLimits sets the retention time and the maximum number of keys per producer. If either changes,
// all keys are discarded.
func (m *IdempotencyTable) SetLimits(seconds, limit uint64) error {
	m.markDirty()
	if seconds == m.Seconds && limit == m.Most {
		return nil
	}
	m.Seconds, m.Most = seconds, limit
	if m.Kept == 0 {
		return nil
	}
	m.s.rec.Bytes -= m.Producers*producerBytes + m.Kept*idempotencyKeyBytes
	m.Producers, m.Kept, m.next = 0, 0, digest{}
	m.clears++
	r := engine.SubRange{From: []byte{streamIdempotency, 0}, To: []byte{streamIdempotency + 1}}
	return m.s.txn.DeleteSubRange(m.s.key.Slot, m.s.rec.ID, r)
}

// idempotencyVerifier checks a stream's idempotency records against their totals.
type idempotencyVerifier struct {
	IdempotencyTable
	producers, kept, names uint64
	left                   uint64 // sub-keys still expected for the current producer
}

func (v *idempotencyVerifier) sub(sub, value []byte) error {
	switch len(sub) {
	case 1:
		return v.decode(value)
	case 1 + 16:
		if v.left > 0 {
			return errIdempotency
		}
		p, err := decodeProducer(sub, value)
		v.producers++
		v.left = 2 * p.kept
		return err
	case 1 + 16 + 8:
		v.kept++
	case 1 + 16 + 16:
		v.names++
	default:
		return errIdempotency
	}
	if v.left == 0 {
		return errIdempotency
	}
	v.left--
	return nil
}

func (v *idempotencyVerifier) end() error {
	if v.left > 0 || v.producers != v.Producers || v.kept != v.Kept || v.names != v.Kept {
		return errIdempotency
	}
	return nil
}
