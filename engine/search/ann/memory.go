package ann

import (
	"sort"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/vector"
)

// Memory collects the vectors of a memory segment. One goroutine may add vectors while others take
// and search snapshots.
type Memory struct {
	quantizer *vector.Quantizer // made by the first Add, so that an idle index stays small

	mu      sync.Mutex
	current snapshot // only Add changes it
}

// snapshot is the first n records of a Memory. Later records are written to memory that the
// snapshot does not read.
type snapshot struct {
	config      Config
	pages       [][]byte
	pageRecords int
	n           int
}

// NewMemory returns an empty Memory.
func NewMemory(c Config) *Memory {
	const pageBytes = 16 << 10
	return &Memory{current: snapshot{config: c, pageRecords: max(1, pageBytes/c.recordSize())}}
}

// Add adds a vector of a document, which may have several. Document numbers must not decrease. Add
// ignores a vector that has the wrong dimension or is not finite, since it has no distance.
func (m *Memory) Add(doc uint32, v []float32) {
	s := m.current
	if len(v) != s.config.Dim || !vector.Finite(v) {
		return
	}
	if m.quantizer == nil {
		m.quantizer = vector.NewQuantizer(s.config.Dim, s.config.Seed)
	}
	if s.n == len(s.pages)*s.pageRecords {
		s.pages = append(s.pages, make([]byte, s.pageRecords*s.config.recordSize()))
	}
	m.quantizer.AppendCopy(appendRecordHeader(s.record(s.n)[:0], doc, uint32(s.n)), v)
	s.n++
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current = s
}

// Snapshot returns the vectors added so far, in constant time.
func (m *Memory) Snapshot() Source {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.current
	return &s
}

// Bytes returns the memory that the vectors take.
func (m *Memory) Bytes() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.current.pages) * m.current.pageRecords * m.current.config.recordSize()
}

func (s *snapshot) Len() int { return s.n }

func (s *snapshot) record(i int) record {
	size := s.config.recordSize()
	return s.pages[i/s.pageRecords][i%s.pageRecords*size:][:size]
}

// seek returns the first record from i on whose document is at least doc.
func (s *snapshot) seek(i int, doc uint32) int {
	span := 1
	for ; i+span <= s.n && s.record(i+span-1).doc() < doc; span *= 2 {
		i += span
	}
	return i + sort.Search(min(span-1, s.n-i), func(j int) bool { return s.record(i+j).doc() >= doc })
}

func (s *snapshot) visit(docs *roaring.Bitmap, step func() error, fn func(record)) error {
	wanted, stepRecords, visited := docs.Iterator(), s.config.stepRecords(), 0
	for i := 0; i < s.n; {
		r := s.record(i)
		if wanted.AdvanceIfNeeded(r.doc()); !wanted.HasNext() {
			break
		}
		if doc := wanted.PeekNext(); doc > r.doc() {
			i = s.seek(i+1, doc)
			continue
		}
		fn(r)
		i++
		if visited++; visited%stepRecords == 0 {
			if err := step(); err != nil {
				return err
			}
		}
	}
	return step()
}
