package ann

import (
	"cmp"
	"slices"
	"sort"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/vector"
)

// Memory collects the vectors of a memory segment. One goroutine may add vectors while others take
// and search snapshots.
type Memory struct {
	quantizer *vector.Quantizer // made by the first Add, so that an idle index stays small
	origins   *Origins
	frameOf   map[*origin]int

	mu      sync.Mutex
	current snapshot // only Add changes it
}

// snapshot is the first n records of a Memory. Later records are written to memory that the
// snapshot does not read.
type snapshot struct {
	config      Config
	frameList   []frame // Snapshot copies it, because Add updates the statistics
	pages       [][]byte
	pageRecords int
	n           int
}

// NewMemory returns an empty Memory.
func NewMemory(c Config) *Memory {
	const pageBytes = 16 << 10
	return &Memory{current: snapshot{config: c, frameList: []frame{{}}, pageRecords: max(1, pageBytes/c.recordSize())}}
}

// ShareOrigins makes m continue with the origins of the field's previous memory segment, to which
// nothing may be added afterwards. It must be called before Add.
func (m *Memory) ShareOrigins(o *Origins) { m.origins = o }

// Add adds a vector of a document, which may have several. Document numbers must not decrease. Add
// ignores a vector that has the wrong dimension or is not finite, since it has no distance.
func (m *Memory) Add(doc uint32, v []float32) {
	s := m.current
	if len(v) != s.config.Dim || !vector.Finite(v) {
		return
	}
	if m.quantizer == nil {
		m.quantizer, m.frameOf = vector.NewQuantizer(s.config.Dim, s.config.Seed), map[*origin]int{}
		m.origins = cmp.Or(m.origins, new(Origins))
	}
	if s.n == len(s.pages)*s.pageRecords {
		s.pages = append(s.pages, make([]byte, s.pageRecords*s.config.recordSize()))
	}
	r := s.record(s.n)
	_, sketch := m.quantizer.AppendSketchedCopy(appendRecordHeader(r[:0], doc, uint32(s.n)), s.config.Metric, v)
	o := m.origins.choose(s.config, v, &sketch)
	// Origins come and go, so a segment may use more of them than exist at one time.
	if o != nil && m.frameOf[o] == 0 && len(s.frameList) <= 2*s.config.maxOrigins() {
		m.frameOf[o], s.frameList = len(s.frameList), append(s.frameList, frame{origin: o.vector})
	}
	if i := m.frameOf[o]; i > 0 {
		m.quantizer.AppendDifference(r[:recordHeader], s.config.Metric, v, o.vector)
		r.setFrame(i)
	}
	s.n++
	m.mu.Lock()
	defer m.mu.Unlock()
	s.frameList[r.frame()].count(r.copy())
	m.current = s
}

// Snapshot returns the vectors added so far, in constant time.
func (m *Memory) Snapshot() Source {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.current
	s.frameList = slices.Clone(s.frameList)
	return &s
}

// Bytes returns the memory that the vectors take.
func (m *Memory) Bytes() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := &m.current
	return len(s.pages)*s.pageRecords*s.config.recordSize() + (len(s.frameList)-1)*4*s.config.Dim
}

func (s *snapshot) Len() int { return s.n }

func (s *snapshot) frames() []frame { return s.frameList }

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
