package series

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// The number of integer fields that precede the data in each kind of serialized chunk.
const (
	compressedFields   = 10
	uncompressedFields = 3
)

// loader reads a serialized series; see rdbVersion for its form.
type loader struct {
	types.RDBReader
	options Options
	labels  [][]byte
	links   Links
	states  []ruleState // of links.Rules
	newest  int64
	// integers and text are fields that readState has read ahead.
	integers []uint64
	text     []byte
}

func (l *loader) integer() uint64 {
	if len(l.integers) == 0 {
		return l.Uint()
	}
	n := l.integers[0]
	l.integers = l.integers[1:]
	return n
}

// str returns a copy of the next string, which is never nil.
func (l *loader) str() (p []byte) {
	if p, l.text = l.text, nil; p == nil {
		p = append([]byte{}, l.Bytes()...)
	}
	return p
}

// readHeader reads everything before the samples.
func (l *loader) readHeader() error {
	v, o := l.Version(), &l.options
	if v > rdbMaxVersion {
		return types.ErrRDBFormat
	}
	l.Bytes() // the name of the key
	o.Retention, o.ChunkSize, o.Uncompressed = l.Int(), l.Int(), true
	if v > 0 {
		o.Uncompressed = l.Uint()&rdbUncompressed != 0
	}
	if v < rdbChunks { // the size is a number of samples
		o.ChunkSize *= rdbSampleBytes
	} else { // the last sample and the count follow from the chunks
		l.Int()
		l.Float64()
		l.Int()
	}
	o.ChunkSize = min(max(o.ChunkSize/8*8, rdbMinChunk), maxChunkSize)
	if v >= rdbPolicy {
		o.Policy = Policy(min(l.Uint(), math.MaxUint8))
	}
	o.Policy = cmp.Or(o.Policy, Block)
	if v >= rdbChunks && l.Uint() != 0 {
		l.links.Source = l.str()
	}
	if v >= rdbIgnore {
		o.IgnoreTime, o.IgnoreValue = l.Int(), l.Float64()
	}
	size := 0
	for n := l.Uint(); n > 0 && l.Err() == nil; n-- {
		name, value := l.str(), l.str()
		l.labels = append(l.labels, name, value)
		if size += len(name) + len(value) + 2; size > MaxLabelBytes {
			return types.ErrRDBFormat
		}
	}
	if !o.valid() {
		return types.ErrRDBFormat
	}
	return l.readRules()
}

func (l *loader) readRules() error {
	size := 0
	for n := l.Uint(); n > 0 && l.Err() == nil; n-- {
		r := Rule{Dest: l.str(), Duration: l.Int()}
		if l.Version() >= rdbAlign {
			r.Align = l.Int()
		}
		r.Aggregator = chunk.Aggregator(min(l.Uint(), math.MaxUint8))
		state := ruleState{start: -1}
		if l.Version() >= rdbChunks {
			if state.start = l.Int(); state.start == -1 {
				r.since = math.MaxInt64 // no sample has arrived since the rule was created
			}
		}
		if size += len(r.Dest) + 1; size > maxLinkBytes || !l.readState(&state, n == 1) {
			return types.ErrRDBFormat
		}
		state.integers = state.integers[:max(len(state.integers)-len(l.integers), 0)]
		l.links.Rules, l.states = append(l.links.Rules, r), append(l.states, state)
	}
	return l.Err()
}

// readState reads the state of an aggregator. Its fields vary with the aggregator and the version,
// so readState detects the end by the fields that follow: the destination and duration of another
// rule, or the count, header and data of the chunks.
func (l *loader) readState(state *ruleState, last bool) bool {
	const maxFields = 32
	follow := 1 + compressedFields
	if l.options.Uncompressed {
		follow = 1 + uncompressedFields
	}
	var integers []uint64
	for range maxFields {
		switch l.Peek() {
		case types.RDBInteger:
			integers = append(integers, l.Uint())
			state.addInteger(integers[len(integers)-1])
		case types.RDBFloat64:
			if last && l.Version() < rdbChunks && len(integers) >= 2 { // the first sample's value
				l.integers = integers[len(integers)-2:]
				return true
			}
			state.floats, integers = append(state.floats, l.Float64()), nil
		case types.RDBString:
			text := l.str()
			if !last && l.Peek() == types.RDBInteger {
				l.text = text
				return true
			}
			if last && len(integers) >= follow {
				l.integers, l.text = integers[len(integers)-follow:], text
				return true
			}
			integers = nil
		default: // there are no samples
			l.integers = []uint64{0}
			return last && len(integers) > 0 && integers[len(integers)-1] == 0
		}
	}
	return false
}

// readSamples passes the samples to fn in ascending order, and returns the encoded links.
func (l *loader) readSamples(fn func(Sample) error) (links []byte, err error) {
	l.newest = -1
	add := func(x Sample) bool {
		if x.Time <= l.newest {
			err = types.ErrRDBFormat
		} else {
			l.newest, err = x.Time, fn(x)
		}
		for i := range l.states {
			l.states[i].addSample(x)
		}
		return err == nil
	}
	for n := l.integer(); n > 0 && err == nil && l.Err() == nil; n-- {
		switch {
		case l.Version() < rdbChunks:
			add(Sample{Time: int64(l.integer()), Value: l.Float64()})
		case !l.readChunk(add):
			return nil, types.ErrRDBFormat
		}
	}
	for i := range l.links.Rules {
		r := &l.links.Rules[i]
		r.since, r.carry = min(r.since, chunk.Later(l.newest, 1)), l.states[i].carryFor(r, l.newest)
	}
	links = l.links.encode()
	if _, ok := decodeLinks(links); !ok || len(links) > maxLinkBytes {
		return nil, types.ErrRDBFormat
	}
	return links, cmp.Or(l.Err(), err)
}

// readChunk passes the samples of a chunk to add, and reports whether the chunk is valid.
func (l *loader) readChunk(add func(Sample) bool) bool {
	var h [compressedFields]uint64
	if l.options.Uncompressed {
		for i := range uncompressedFields {
			h[i] = l.integer()
		}
		count, data := h[1], l.str()
		if count > uint64(len(data)/rdbSampleBytes) {
			return false
		}
		for ; count > 0; count, data = count-1, data[rdbSampleBytes:] {
			if !add(sampleOf(binary.LittleEndian.Uint64(data), binary.LittleEndian.Uint64(data[8:]))) {
				break
			}
		}
		return true
	}
	for i := range h {
		h[i] = l.integer()
	}
	r := chunk.Run{Count: h[1], Bits: h[2], First: sampleOf(h[4], h[3]), Last: sampleOf(h[5], h[7]), Data: l.str()}
	return r.Each(add) == nil
}

func sampleOf(at, bits uint64) Sample {
	return Sample{Time: int64(at), Value: math.Float64frombits(bits)}
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	l := loader{RDBReader: r}
	if err := l.readHeader(); err != nil {
		return err
	}
	s := New(t, k, l.options, nil)
	// Each sample is written only when the next one arrives, because the last sample belongs in the
	// tail.
	b, held := builder{s: s}, chunk.None
	links, err := l.readSamples(func(x Sample) error {
		if held.Exists() {
			b.add(held)
		}
		held = x
		return b.err
	})
	if err != nil {
		return err
	}
	if s.chunks == 0 && len(b.open.Data) < tailBytes {
		s.tail = b.open.Run
	} else if err := b.flush(); err != nil {
		return err
	}
	if held.Exists() {
		s.tail.Append(held)
	}
	if err := s.SetLabels(l.labels); errors.Is(err, ErrLabelsTooLarge) {
		return types.ErrRDBFormat
	} else if err != nil {
		return err
	}
	s.links = links
	return s.Save()
}

// commands emits the commands that recreate a serialized series. It sets the duplicate policy and
// the links last, so that no sample is dropped by IGNORE or aggregated a second time. The
// retention follows the links, because open buckets may need expired samples.
func commands(r types.RDBReader, key string, emit func(args ...string) error) error {
	const batchArgs = 3000
	l := loader{RDBReader: r}
	if err := l.readHeader(); err != nil {
		return err
	}
	o := &l.options
	integer := func(n int64) string { return strconv.FormatInt(n, 10) }
	float := func(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }
	args := []string{
		"TS.CREATE", key, "RETENTION", "0", "CHUNK_SIZE", integer(o.ChunkSize), "ENCODING", o.Encoding(),
		"DUPLICATE_POLICY", Block.String(), "IGNORE", integer(o.IgnoreTime), float(o.IgnoreValue), "LABELS",
	}
	for _, p := range l.labels {
		args = append(args, string(p))
	}
	flush := func() error {
		full := args
		if args = []string{"TS.MADD"}; len(full) == 1 {
			return nil
		}
		return emit(full...)
	}
	if err := flush(); err != nil {
		return err
	}
	links, err := l.readSamples(func(x Sample) error {
		if args = append(args, key, integer(x.Time), float(x.Value)); len(args) > batchArgs {
			return flush()
		}
		return nil
	})
	if err == nil {
		err = flush()
	}
	if err == nil && len(links) > 0 {
		err = emit("CAIRN.TSLINK", key, string(links))
	}
	if err != nil {
		return err
	}
	return emit("TS.ALTER", key, "DUPLICATE_POLICY", o.Policy.String(), "RETENTION", integer(o.Retention))
}
