package rdb

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine/types"
)

// Streams are encoded as kind 15 (since Redis 5), 19 (7.0), 21 (7.2), 26 (8.6) or 27 (8.8). Unless
// noted otherwise, an ID is encoded as two lengths: ms and seq.
//
//	count, [ID(16, big endian) as a string, a listpack of entries]
//	length, last ID
//	first ID, largest deleted ID, entries ever added                      since 19
//	groups: count, [name, last delivered ID, entries read (since 19; all bits set: unknown),
//	    pending: count, [ID(16), delivery time(8, Unix ms, little endian), delivery count],
//	    consumers: count, [name, seen time(8), active time(8; since 21; all bits set: never),
//	        pending: count, [ID(16)]],
//	    pending entries that belong to no consumer: count, [ID(16)]       since 27]
//	idempotency records (types.IdempotencyTable): seconds, maximum size,  since 26
//	    producers: count, [name, keys: count, [name, ms, seq]],
//	    total entries added with a key, and total duplicates; both ignored
//
// The listpack that holds the entries starting at an ID is:
//
//	count, deleted, n, n fields, 0, then for each entry:
//	flags, ms and seq relative to the ID, n, n × [field, value], the entry's element count so far
//
// If an entry has flagSameFields, its fields are those at the start of the listpack, and n and the
// field names are omitted.
//
// Unless the stream has idempotency state (see idempotency.go), Dump writes kind 19, which Redis 7.0
// can read but which has no active times. If any active time differs from the consumer's seen time,
// a trailer follows the value. Redis and Valkey ignore it:
//
//	active time(8) for each consumer of each group, their count(8), activeTrailer
const (
	flagDeleted    = 1
	flagSameFields = 2

	streamIDLen = 16

	activeTrailer = "CAIRNACT"
)

// streamID is the ID of an entry.
type streamID struct{ ms, seq uint64 }

func (a streamID) less(b streamID) bool { return a.ms < b.ms || a.ms == b.ms && a.seq < b.seq }

func (a streamID) compare(b streamID) int {
	switch {
	case a.less(b):
		return -1
	case a == b:
		return 0
	}
	return 1
}

func (a streamID) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, a.ms), a.seq)
}

func readStreamID(p []byte) streamID {
	return streamID{binary.BigEndian.Uint64(p), binary.BigEndian.Uint64(p[8:])}
}

// streamState is a stream's metadata, excluding entries and groups.
type streamState struct {
	length                  uint64
	last, first, maxDeleted streamID
	added                   uint64
}

// unknownRead means that the number of entries that a group has read is unknown.
const unknownRead = -1

// delivery is a pending entry: one that was delivered but not acknowledged.
type delivery struct {
	id    streamID
	at    int64 // Unix milliseconds
	count uint64

	assigned bool // assigned to a consumer
}

// streamVisitor receives the parts of a stream, in the order of its fields. Slices are valid only
// during the call.
type streamVisitor struct {
	entry    func(id streamID, fields [][]byte) error // alternating fields and values
	state    func(s streamState) error
	group    func(name []byte, last streamID, read int64) error
	consumer func(name []byte, seen, active int64) error // belongs to the last group; Unix ms
	pending  func(d delivery) error                      // belongs to the last consumer

	// The idempotency state is skipped if idempotency is nil. Redis's kinds have keys with names,
	// and no totals. Cairn's has records.
	idempotency       func(m Idempotency) error
	idempotencyKey    func(producer, name []byte, id streamID) error
	idempotencyRecord func(r types.IdempotencyRecord) error
}

// streamReader decodes a stream.
type streamReader struct {
	reader
	kind  byte
	visit *streamVisitor

	entries     uint64 // number of live entries
	first, last streamID
	shared      [][]byte // field names at the start of the listpack
	fields      [][]byte // alternating fields and values of the current entry
	digits      digits
	active      []byte // remaining times in the trailer
}

// activeTimes returns the times in the trailer of a stream, or nil if it has none.
func activeTimes(body []byte) []byte {
	rest, found := bytes.CutSuffix(body, []byte(activeTrailer))
	if !found || len(rest) < 8 {
		return nil
	}
	end := len(rest) - 8
	n := binary.LittleEndian.Uint64(rest[end:])
	if n > uint64(end/8) {
		return nil
	}
	return rest[end-8*int(n) : end]
}

// eachOfStream passes the parts of a stream to visit. It is as strict as Redis with
// sanitize-dump-payload, and also requires the entries to be in order.
func (v *Value) eachOfStream(visit *streamVisitor) error {
	r := streamReader{reader: v.reader(), kind: v.kind, visit: visit, active: activeTimes(v.body)}
	if err := r.times(r.node); err != nil {
		return err
	}
	return r.tail()
}

// tail reads everything that follows the entries.
func (r *streamReader) tail() error {
	state, err := r.state()
	if err != nil {
		return err
	}
	if err := r.visit.state(state); err != nil {
		return err
	}
	if err := r.groups(&state); err != nil || r.visit.idempotency == nil {
		return err
	}
	switch r.kind {
	case kindStream4, kindStream5:
		return r.idempotency()
	case kindStreamCairn:
		return r.ownIdempotency()
	}
	return nil
}

func (r *streamReader) idempotency() error {
	limits, err := r.streamIDFromLengths()
	if err == nil {
		err = r.visit.idempotency(Idempotency{Seconds: limits.ms, Most: limits.seq})
	}
	if err != nil {
		return err
	}
	return r.times(func() error {
		producer, err := r.string()
		if err != nil {
			return err
		}
		return r.times(func() error {
			name, err := r.string()
			if err != nil {
				return err
			}
			id, err := r.streamIDFromLengths()
			if err != nil {
				return err
			}
			return r.visit.idempotencyKey(producer, name, id)
		})
	})
}

func (r *streamReader) groups(state *streamState) error {
	names := make(map[string]bool)
	return r.times(func() error { return r.group(state, names) })
}

// times reads a count and calls fn that many times.
func (r *reader) times(fn func() error) error {
	n, err := r.count()
	for ; n > 0 && err == nil; n-- {
		err = fn()
	}
	return err
}

// node reads a listpack of entries.
func (r *streamReader) node() error {
	key, err := r.string()
	if err != nil || len(key) != streamIDLen {
		return ErrFormat
	}
	p, err := r.string()
	if err != nil {
		return err
	}
	it, err := openListpack(p)
	if err != nil {
		return err
	}
	var head [3]int64 // live entries, deleted entries, fields
	if err := ints(it, head[:]); err != nil {
		return err
	}
	if r.shared, err = r.texts(it, head[2], r.shared[:0]); err != nil {
		return err
	}
	if end, err := mustInt(it); err != nil || end != 0 {
		return ErrFormat
	}
	var seen [2]int64
	base := readStreamID(key)
	for len(it.rest) > 0 {
		deleted, err := r.entry(it, base)
		if err != nil {
			return err
		}
		if deleted {
			seen[1]++
		} else {
			seen[0]++
		}
	}
	if _, _, err := it.next(); err != nil { // also validates the listpack's element count
		return err
	}
	return checkFormat(seen[0] == head[0] && seen[1] == head[1] && seen[0]+seen[1] > 0)
}

// ints reads len(dst) integers.
func ints(it elements, dst []int64) (err error) {
	for i := range dst {
		if dst[i], err = mustInt(it); err != nil {
			return err
		}
	}
	return nil
}

// texts appends the next n elements to dst as strings.
func (r *streamReader) texts(it elements, n int64, dst [][]byte) ([][]byte, error) {
	if n < 0 {
		return nil, ErrFormat
	}
	for ; n > 0; n-- {
		e, err := must(it)
		if err != nil {
			return nil, err
		}
		dst = append(dst, r.digits.text(&e))
	}
	return dst, nil
}

func (r *streamReader) entry(it *listpack, base streamID) (deleted bool, err error) {
	var head [3]int64 // flags, ms, seq
	if err := ints(it, head[:]); err != nil {
		return false, err
	}
	elements := len(head)
	r.fields = r.fields[:0]
	if head[0]&flagSameFields != 0 {
		for _, name := range r.shared {
			value, err := must(it)
			if err != nil {
				return false, err
			}
			r.fields = append(r.fields, name, r.digits.text(&value))
		}
		elements += len(r.shared)
	} else {
		n, err := mustInt(it)
		if err != nil || n < 0 || n > int64(len(it.rest)) {
			return false, ErrFormat
		}
		if r.fields, err = r.texts(it, 2*n, r.fields); err != nil {
			return false, err
		}
		elements += 1 + len(r.fields)
	}
	if n, err := mustInt(it); err != nil || n != int64(elements) {
		return false, ErrFormat
	}
	if head[0]&flagDeleted != 0 {
		return true, nil
	}
	id := streamID{base.ms + uint64(head[1]), base.seq + uint64(head[2])}
	if len(r.fields) == 0 || r.entries > 0 && id.compare(r.last) <= 0 {
		return false, ErrFormat
	}
	if r.entries == 0 {
		r.first = id
	}
	r.last = id
	r.entries++
	return false, r.visit.entry(id, r.fields)
}

func (r *reader) streamIDFromLengths() (id streamID, err error) {
	if id.ms, err = r.number(); err == nil {
		id.seq, err = r.number()
	}
	return id, err
}

func (r *streamReader) state() (s streamState, err error) {
	if s.length, err = r.number(); err != nil {
		return s, err
	}
	if s.last, err = r.streamIDFromLengths(); err != nil {
		return s, err
	}
	if r.entries > 0 && s.last.compare(r.last) < 0 {
		return s, ErrFormat
	}
	s.length = r.entries // Redis 5 to 7.0 can store a wrong length, and load such files
	if r.kind == kindStream {
		s.first, s.added = r.first, s.length
		return s, nil
	}
	if s.first, err = r.streamIDFromLengths(); err != nil {
		return s, err
	}
	if s.maxDeleted, err = r.streamIDFromLengths(); err != nil {
		return s, err
	}
	s.first = r.first // derived from the entries, not the stored value
	s.added, err = r.number()
	s.added = max(s.added, s.length)
	return s, err
}

// read estimates how many of the entries ever added have been read by a group whose last delivered
// ID is last (streamEstimateDistanceFromFirstEverEntry in Redis).
func (s *streamState) read(last streamID) int64 {
	switch c := last.compare(s.last); {
	case s.added == 0:
		return 0
	case s.length == 0 && c < 1, c == 0:
		return int64(s.added)
	case c > 0:
		return unknownRead
	}
	switch c := last.compare(s.first); {
	case s.maxDeleted != streamID{} && s.maxDeleted.compare(s.first) >= 0, c > 0:
		return unknownRead
	case c < 0:
		return int64(s.added - s.length)
	}
	return int64(s.added-s.length) + 1
}

func (r *streamReader) group(s *streamState, names map[string]bool) error {
	name, err := r.string()
	if err != nil || names[string(name)] {
		return ErrFormat
	}
	names[string(name)] = true
	last, err := r.streamIDFromLengths()
	if err != nil {
		return err
	}
	read := s.read(last)
	if r.kind != kindStream {
		n, err := r.number()
		if err != nil {
			return err
		}
		// Older versions of Redis let a group read more than was added; its lag would be negative.
		read = max(min(int64(n), int64(s.added)), unknownRead)
	}
	if err := r.visit.group(name, last, read); err != nil {
		return err
	}
	var pending deliveries
	if err := r.times(func() error { return r.delivery(&pending) }); err != nil {
		return err
	}
	if !pending.sort() {
		return ErrFormat
	}
	consumers := make(map[string]bool)
	if err := r.times(func() error { return r.consumer(pending, consumers) }); err != nil {
		return err
	}
	if r.kind == kindStream5 {
		if err := r.released(pending, consumers); err != nil {
			return err
		}
	}
	return checkFormat(!slices.ContainsFunc(pending, func(d delivery) bool { return !d.assigned }))
}

// The engine stores the entries that XNACK has released under a consumer with an empty name, and
// with delivery times before 1970 that ascend in the order of release (see types.Group.Release).
const (
	firstReleased = -1 << 50
	// releasedTo is the consumer that gets the released entries if a real consumer has the empty
	// name.
	releasedTo = "(released)"
)

func (r *streamReader) released(of deliveries, consumers map[string]bool) error {
	n, err := r.count()
	if err != nil || n == 0 {
		return err
	}
	name := ""
	if consumers[name] {
		name = releasedTo
	}
	for consumers[name] {
		name += "'"
	}
	if err := r.visit.consumer([]byte(name), 0, -1); err != nil {
		return err
	}
	for at := int64(firstReleased); n > 0; n, at = n-1, at+1 {
		d, err := r.owned(of)
		if err != nil {
			return err
		}
		if name == "" {
			d.at = at
		}
		if err := r.visit.pending(d); err != nil {
			return err
		}
	}
	return nil
}

// deliveries holds the pending entries of a group.
type deliveries []delivery

// sort sorts by ID and reports whether the IDs are unique.
func (d deliveries) sort() bool {
	byID := func(a, b delivery) int { return a.id.compare(b.id) }
	if !slices.IsSortedFunc(d, byID) {
		slices.SortFunc(d, byID)
	}
	for i := range d[min(len(d), 1):] {
		if d[i].id == d[i+1].id {
			return false
		}
	}
	return true
}

func (r *reader) rawID() (streamID, error) {
	p, err := r.take(streamIDLen)
	if err != nil {
		return streamID{}, err
	}
	return readStreamID(p), nil
}

// millis reads a time in Unix milliseconds.
func (r *reader) millis() (int64, error) {
	p, err := r.take(8)
	if err != nil {
		return 0, err
	}
	return int64(binary.LittleEndian.Uint64(p)), nil
}

func (r *streamReader) delivery(to *deliveries) (err error) {
	var d delivery
	if d.id, err = r.rawID(); err != nil {
		return err
	}
	if d.at, err = r.millis(); err != nil {
		return err
	}
	if d.count, err = r.number(); err != nil {
		return err
	}
	*to = append(*to, d)
	return nil
}

func (r *streamReader) consumer(of deliveries, names map[string]bool) error {
	name, err := r.string()
	if err != nil || names[string(name)] {
		return ErrFormat
	}
	names[string(name)] = true
	seen, err := r.millis()
	if err != nil {
		return err
	}
	active := seen
	if r.kind >= kindStream3 {
		if active, err = r.millis(); err != nil {
			return err
		}
	} else if len(r.active) > 0 {
		active, r.active = int64(binary.LittleEndian.Uint64(r.active)), r.active[8:]
	}
	if err := r.visit.consumer(name, seen, active); err != nil {
		return err
	}
	return r.times(func() error {
		d, err := r.owned(of)
		if err != nil {
			return err
		}
		return r.visit.pending(d)
	})
}

// owned reads the ID of a consumer's pending entry. Each entry must belong to exactly one consumer.
func (r *streamReader) owned(of deliveries) (delivery, error) {
	id, err := r.rawID()
	if err != nil {
		return delivery{}, err
	}
	i, found := slices.BinarySearchFunc(of, id, func(d delivery, id streamID) int { return d.id.compare(id) })
	if !found || of[i].assigned {
		return delivery{}, ErrFormat
	}
	of[i].assigned = true
	return of[i], nil
}
