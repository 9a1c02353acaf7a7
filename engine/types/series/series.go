// Package series implements time series: samples in order of time, with retention, labels and
// compaction rules. The package is not a stable API.
//
// The newest samples, the tail, are in the meta record, so that an append writes nothing else. A
// full tail is added to the last chunk. The tail is empty only if the series is. In the layout
// below, n is a uvarint, and s is a string prefixed with its length as a uvarint:
//
//	meta             flags(n) retention(n) chunk size(n) [ignored time(n) ignored value(8)]
//	                 [fingerprint of the labels(8)] chunks(n) links(s) tail
//	flags            bits 0-2: duplicate policy; 8: uncompressed; 16: has IGNORE; 32: has labels
//	links            empty, or source(s) {destination(s) aggregator(n) duration(n) align(n)
//	                 since(n)}; source is empty, or a zero byte and the name; see also carry
//	c first time(8)  a chunk
//	l                {name(s) value(s)}
//
// Package chunk describes the tail and the chunks. A series without chunks and labels is inline.
// Header.Count includes the samples that have expired but are still stored.
package series

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// Code is the type code of a time series.
const Code keys.Type = 8

const (
	// MaxLabelBytes limits the total size of the labels of a series.
	MaxLabelBytes = 1 << 20
	// tailBytes is the encoded size at which the tail is full.
	tailBytes    = 256
	maxChunkSize = 1 << 20

	policyMask       = 7
	flagUncompressed = 8
	flagIgnores      = 16
	flagLabels       = 32
)

// Errors of the operations. The series is unchanged after each of them.
var (
	ErrTooOld         = errors.New("series: the time is older than the retention")
	ErrDuplicate      = errors.New("series: the duplicate policy rejects the sample")
	ErrLabelsTooLarge = errors.New("series: the labels are too large")
	ErrLinksTooLarge  = errors.New("series: the rules are too large")
	ErrExpiredBucket  = errors.New("series: an affected bucket has expired samples")
	ErrTooManyEmpty   = errors.New("series: too many empty buckets")
)

var errCorrupt = fmt.Errorf("%w: malformed time series", engine.ErrCorrupt)

var labelsKey = []byte{'l'}

// Sample is a timestamp and a value.
type Sample = chunk.Sample

// Policy is a duplicate policy. It determines the value to keep when a sample has the same time as
// an existing one. The numeric values are persisted, and match Redis's.
type Policy uint8

// The duplicate policies.
const (
	Block Policy = iota + 1
	KeepLast
	KeepFirst
	KeepMin
	KeepMax
	KeepSum
	// overwrite is like KeepLast, but also lets NaN replace a number. It is never stored.
	overwrite
)

var policyNames = strings.Fields("none block last first min max sum")

// ParsePolicy returns the policy with the given name, ignoring case.
func ParsePolicy(name string) (Policy, bool) {
	for p := Block; p <= KeepSum; p++ {
		if strings.EqualFold(name, policyNames[p]) {
			return p, true
		}
	}
	return 0, false
}

// String returns the name in lower case.
func (p Policy) String() string { return policyNames[p] }

// Options are the settings of a series. Times are in milliseconds.
type Options struct {
	// Retention is the maximum age of a sample relative to the newest, or 0 for unlimited.
	Retention int64
	// ChunkSize and Uncompressed do not affect storage. They are only reported and exported.
	ChunkSize    int64
	Uncompressed bool
	Policy       Policy
	// Under KeepLast, a sample within both IgnoreTime and IgnoreValue of the newest is dropped.
	IgnoreTime  int64
	IgnoreValue float64
}

// ValidChunkSize reports whether Redis accepts n as a chunk size.
func ValidChunkSize(n int64) bool { return n >= 48 && n <= maxChunkSize && n%8 == 0 }

// Encoding returns the name of the chunk encoding that the series reports.
func (o *Options) Encoding() string {
	if o.Uncompressed {
		return "uncompressed"
	}
	return "compressed"
}

func (o *Options) valid() bool {
	return o.Retention >= 0 && o.ChunkSize > 0 && o.Policy >= Block && o.Policy <= KeepSum && o.IgnoreTime >= 0 && o.IgnoreValue >= 0
}

// state is the content of the meta record.
type state struct {
	options     Options
	labeled     bool
	fingerprint uint64
	chunks      int64
	links       []byte
	tail        chunk.Run
}

// decode decodes a meta record. s.links and s.tail alias value.
func (s *state) decode(value []byte) error {
	f := chunk.Fields{Rest: value}
	if !s.decodeHead(&f) || s.tail.Decode(&f) != nil || s.chunks > 0 && s.tail.Count == 0 {
		return errCorrupt
	}
	return nil
}

// decodeHead decodes the fields that precede the tail, and reports whether they are valid.
func (s *state) decodeHead(f *chunk.Fields) bool {
	flags := f.Int()
	s.options = Options{Retention: f.Int(), ChunkSize: f.Int(), Uncompressed: flags&flagUncompressed != 0, Policy: Policy(flags & policyMask)}
	if flags&flagIgnores != 0 {
		s.options.IgnoreTime, s.options.IgnoreValue = f.Int(), f.Float()
	}
	if s.labeled = flags&flagLabels != 0; s.labeled {
		s.fingerprint = f.Fixed()
	}
	s.chunks, s.links = f.Int(), f.Bytes()
	return f.Err == nil && flags < 2*flagLabels && s.options.valid()
}

func (s *state) encode(dst []byte) []byte {
	o := &s.options
	flags, ignores := int64(o.Policy), o.IgnoreTime != 0 || o.IgnoreValue != 0
	if o.Uncompressed {
		flags |= flagUncompressed
	}
	if ignores {
		flags |= flagIgnores
	}
	if s.labeled {
		flags |= flagLabels
	}
	dst = chunk.AppendInt(chunk.AppendInt(chunk.AppendInt(dst, flags), o.Retention), o.ChunkSize)
	if ignores {
		dst = chunk.AppendFloat(chunk.AppendInt(dst, o.IgnoreTime), o.IgnoreValue)
	}
	if s.labeled {
		dst = binary.BigEndian.AppendUint64(dst, s.fingerprint)
	}
	return s.tail.Encode(chunk.AppendBytes(chunk.AppendInt(dst, s.chunks), s.links))
}

// cutoff returns the earliest time that has not expired.
func (s *state) cutoff() int64 {
	if s.options.Retention == 0 {
		return 0
	}
	return max(s.tail.Last.Time-s.options.Retention, 0)
}

// Series is a handle for the value at one key. It is valid until its transaction ends. The
// transaction saves its changes.
type Series struct {
	state
	txn     *engine.Txn
	key     engine.Key
	resolve types.Resolver
	header  keys.Header // Count excludes the tail
	// buf holds the tail's encoded samples. They are copied here because they are modified in
	// place, and a streamed reply uses them after the slot is unlocked. The extra space is for the
	// sample that fills the tail, which may take 19 bytes.
	buf [tailBytes + 24]byte
}

// New returns an empty series for k, which must not exist. resolve may be nil if the series is not
// going to follow links.
func New(t *engine.Txn, k engine.Key, o Options, resolve types.Resolver) *Series {
	s := &Series{txn: t, key: k, resolve: resolve, header: keys.Header{Type: Code}}
	s.options = o
	s.resetTail()
	s.markDirty()
	return s
}

// Open returns the series at k. It returns types.ErrNoKey if k does not exist.
func Open(t *engine.Txn, k engine.Key, resolve types.Resolver) (*Series, error) {
	rec, found, err := types.ReadRecord(t, k, Code)
	if !found || err != nil {
		return nil, cmp.Or(err, types.ErrNoKey)
	}
	s := &Series{txn: t, key: k, resolve: resolve, header: rec.Header}
	if err := s.decode(rec.Value); err != nil {
		return nil, err
	}
	s.tail.Data = append(s.buf[:0], s.tail.Data...)
	s.links = append([]byte(nil), s.links...)
	if rec.ID != 0 {
		s.header.Count -= s.tail.Count
	}
	return s, nil
}

// markDirty makes the transaction save the series. An operation that opens other series calls it
// last, because opening a key may save the dirty handles.
func (s *Series) markDirty() { s.txn.MarkDirty(s.key, s) }

// Save implements engine.Handle.
func (s *Series) Save() error {
	s.txn.MarkClean(s.key)
	h := keys.Header{Type: Code, Encoding: keys.EncodingInline, ExpireAt: s.header.ExpireAt}
	if s.header.Bytes > 0 {
		h.Encoding, h.ID, h.Count, h.Bytes = keys.EncodingSpread, s.header.ID, s.header.Count+s.tail.Count, s.header.Bytes
	}
	s.header.ID = h.ID // Put reclaims an ID that the record no longer has
	var buf [2 * tailBytes]byte
	return s.txn.Put(s.key, h, s.encode(buf[:0]))
}

// Options returns the settings.
func (s *Series) Options() Options { return s.options }

// SetOptions changes the settings. Changing the retention deletes the expired samples, so that a
// longer retention does not make them visible again.
func (s *Series) SetOptions(o Options) error {
	defer s.markDirty()
	if o.Retention == s.options.Retention {
		s.options = o
		return nil
	}
	if err := s.purge(); err != nil {
		return err
	}
	s.options = o
	return s.purge()
}

// Last returns the newest sample, or chunk.None.
func (s *Series) Last() Sample {
	if s.tail.Count == 0 {
		return chunk.None
	}
	return s.tail.Last
}

// Info describes the unexpired samples of a series, and its storage.
type Info struct {
	Samples, FirstTime, LastTime int64
	// Chunks includes the tail.
	Chunks, Bytes int64
}

// Info returns the description of the series. It reads the expired chunks and the oldest chunk that
// has unexpired samples.
func (s *Series) Info() (Info, error) {
	info := Info{LastTime: s.tail.Last.Time, Chunks: s.chunks + 1, Bytes: int64(s.header.Bytes) + int64(len(s.encode(nil)))}
	expired, err := s.summarize(0, s.cutoff()-1)
	if err != nil {
		return info, err
	}
	info.Samples = int64(s.header.Count+s.tail.Count) - expired.Values - expired.NaNs
	err = s.samples(s.cutoff(), math.MaxInt64, false, func(x Sample) bool {
		info.FirstTime = x.Time
		return false
	})
	return info, err
}

// Labels returns the names and values of the labels, alternately.
func (s *Series) Labels() ([][]byte, error) {
	if !s.labeled {
		return nil, nil
	}
	stored, found, err := s.txn.GetSub(s.key.Slot, s.header.ID, labelsKey)
	if !found {
		return nil, cmp.Or(err, errCorrupt)
	}
	return decodeLabels(stored)
}

func decodeLabels(stored []byte) (labels [][]byte, err error) {
	f := chunk.Fields{Rest: stored}
	for len(f.Rest) > 0 {
		labels = append(labels, f.Bytes(), f.Bytes())
	}
	if f.Err != nil || len(labels) == 0 {
		return nil, errCorrupt
	}
	return labels, nil
}

func fingerprintOf(stored []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(stored) // never fails
	return h.Sum64()
}

// SetLabels replaces the labels with alternating names and values.
func (s *Series) SetLabels(labels [][]byte) error {
	var stored []byte
	for _, p := range labels {
		if len(stored)+len(p) > MaxLabelBytes {
			return ErrLabelsTooLarge
		}
		stored = chunk.AppendBytes(stored, p)
	}
	s.markDirty()
	if s.labeled {
		old, _, err := s.txn.GetSub(s.key.Slot, s.header.ID, labelsKey)
		if err != nil {
			return err
		}
		s.header.Bytes -= keys.SubBytes(labelsKey, old)
		if len(stored) == 0 {
			s.labeled = false
			return s.txn.DeleteSub(s.key.Slot, s.header.ID, labelsKey)
		}
	}
	if len(stored) == 0 {
		return nil
	}
	s.labeled, s.fingerprint = true, fingerprintOf(stored)
	return s.putSub(labelsKey, stored)
}

// putSub writes a sub-key. The caller has subtracted the size of any old value.
func (s *Series) putSub(sub, value []byte) (err error) {
	if s.header.ID == 0 {
		if s.header.ID, err = s.txn.NewID(s.key.Slot); err != nil {
			return err
		}
	}
	s.header.Bytes += keys.SubBytes(sub, value)
	return s.txn.PutSub(s.key.Slot, s.header.ID, sub, value)
}

// HasRetention reports whether rec belongs to a series with a retention period.
func HasRetention(rec engine.Record) bool {
	var s state
	return rec.Type == Code && s.decode(rec.Value) == nil && s.options.Retention > 0
}
