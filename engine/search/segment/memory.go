package segment

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/search/ann"
	"github.com/cairndb/cairn/engine/search/schema"
)

// Memory is a segment that grows. One goroutine at a time may call Add; the other methods are safe
// for concurrent use.
//
// All slices are append-only, and are in order of document number. A snapshot is therefore only a
// count of documents: it copies a slice's header under the lock, ignores the later documents, and
// reads the elements without the lock.
type Memory struct {
	fields []memoryField
	bytes  atomic.Int64

	mu          sync.RWMutex      // guards the following, and the maps and slice headers of fields
	newest      map[string]uint32 // by key name
	docs        []memoryDoc
	columns     []memoryColumn
	totalLength uint64
	stats       Stats
}

type memoryDoc struct {
	meta     Meta
	previous uint32 // the former version of the same key, or Dropped
}

// memoryColumn has no entries for the documents after its last value.
type memoryColumn struct {
	ends []uint32
	data []byte
}

type memoryField struct {
	byText     termTable
	terms      []*memoryTerm // in order of creation
	values     []valueEntry
	present    []uint32
	vectors    *ann.Memory
	hasVectors bool
	// sorted holds a prefix of terms in order of text. Readers replace it, and never modify it.
	sorted atomic.Pointer[[]*memoryTerm]
}

// keyOverhead is the approximate size of an entry of Memory.newest.
const keyOverhead = 48

// NewMemory returns an empty segment.
func NewMemory(s *schema.Schema) *Memory {
	m := &Memory{
		fields:  make([]memoryField, len(s.Fields)),
		newest:  map[string]uint32{},
		columns: make([]memoryColumn, sortColumn(len(s.Fields))),
	}
	for i := range s.Fields {
		if f := &s.Fields[i]; f.Type == schema.Vector {
			m.fields[i].vectors = ann.NewMemory(f.ANN())
		}
	}
	return m
}

// Origins holds the ann.Origins of an index's vector fields. Its zero value is ready for use.
type Origins []ann.Origins

// ShareOrigins makes m continue with the origins of the index's previous memory segment, to which
// nothing may be added afterwards. It must be called before Add.
func (m *Memory) ShareOrigins(o *Origins) {
	for i := range m.fields {
		if vectors := m.fields[i].vectors; vectors != nil {
			if *o == nil {
				*o = make(Origins, len(m.fields))
			}
			vectors.ShareOrigins(&(*o)[i])
		}
	}
}

// Bytes returns the approximate size of the segment in memory.
func (m *Memory) Bytes() int { return int(m.bytes.Load()) }

// push appends values of the given size to *s, and returns by how many bytes its capacity grew.
func push[T any](s *[]T, size int, values ...T) int {
	before := cap(*s)
	*s = append(*s, values...)
	return (cap(*s) - before) * size
}

// Add appends a document of the segment's schema, and returns its number. It does not retain d.
func (m *Memory) Add(d *schema.Document, slot uint16) (doc uint32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	doc = uint32(len(m.docs))
	previous, ok := m.newest[string(d.Key)]
	if !ok {
		previous = Dropped
	}
	m.newest[string(d.Key)] = doc
	meta := Meta{Slot: slot, Fingerprint: d.Fingerprint, Length: d.Length, MaxFreq: d.MaxFreq, Score: d.Score}
	grown := keyOverhead + len(d.Key) + push(&m.docs, 40, memoryDoc{meta, previous})
	m.totalLength += uint64(d.Length)
	names := &m.columns[nameColumn]
	grown += names.set(doc, append(binary.LittleEndian.AppendUint64(names.data, d.Fingerprint), d.Key...))
	for i := range min(len(d.Fields), len(m.fields)) {
		v, sorts, values := &d.Fields[i], &m.columns[sortColumn(i)], &m.columns[valueColumn(i)]
		grown += sorts.set(doc, appendSortValue(sorts.data, v.Sort))
		grown += values.set(doc, appendValues(values.data, v))
		grown += m.fields[i].add(doc, v, &m.stats)
	}
	m.bytes.Add(int64(grown))
	return doc
}

// set replaces the column's data with data, which must be the old data followed by the entry of
// doc. It returns the growth in bytes.
func (c *memoryColumn) set(doc uint32, data []byte) (grown int) {
	if len(data) == len(c.data) {
		return 0
	}
	for uint32(len(c.ends)) < doc {
		grown += push(&c.ends, 4, uint32(len(c.data)))
	}
	grown += cap(data) - cap(c.data) + push(&c.ends, 4, uint32(len(data)))
	c.data = data
	return grown
}

// add indexes the values of a document, and returns the growth in bytes.
func (f *memoryField) add(doc uint32, v *schema.Values, stats *Stats) (grown int) {
	if v.Present {
		grown += push(&f.present, 4, doc)
	}
	grown += f.addTerms(doc, v.Terms, stats)
	for _, n := range v.Numbers {
		grown += push(&f.values, 16, valueEntry{orderedNumber(n), doc})
	}
	for _, p := range v.Points {
		grown += push(&f.values, 16, valueEntry{orderedPoint(p.Lon, p.Lat), doc})
	}
	stats.Records += uint64(len(v.Terms) + len(v.Numbers) + len(v.Points))
	if f.vectors != nil && len(v.Vectors) > 0 {
		before := f.vectors.Bytes()
		for _, vector := range v.Vectors {
			f.vectors.Add(doc, vector)
		}
		grown += f.vectors.Bytes() - before
		f.hasVectors = true
	}
	return grown
}

func (f *memoryField) addTerms(doc uint32, terms []schema.Term, stats *Stats) (grown int) {
	var hashes [64]uint64
	for batch := range slices.Chunk(terms, len(hashes)) {
		for i := range batch {
			hashes[i] = hashTerm(batch[i].Text)
		}
		f.byText.prefetch(hashes[:len(batch)])
		for i := range batch {
			t := f.byText.find(hashes[i], batch[i].Text)
			if t == nil {
				t = newMemoryTerm(batch[i].Text)
				f.byText.insert(hashes[i], t)
				f.terms = append(f.terms, t)
				grown += termOverhead + len(t.text)
				stats.Terms++
			}
			grown += t.add(doc, batch[i].Positions)
		}
	}
	return grown
}

// Snapshot returns a Reader of the documents that have been added so far. Its cost does not depend
// on their number.
func (m *Memory) Snapshot() Reader {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := &snapshot{m: m, docs: m.docs, totalLength: m.totalLength, stats: m.stats}
	for i := range m.fields {
		if f := &m.fields[i]; f.hasVectors {
			if s.vectors == nil {
				s.vectors = make([]ann.Source, len(m.fields))
			}
			s.vectors[i] = f.vectors.Snapshot()
		}
	}
	return s
}
