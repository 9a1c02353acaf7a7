package segment

import (
	"hash/maphash"
	"strings"
	"unsafe"
)

// memoryTerm is a term with its postings. Most terms are short and rare, so their data starts out
// in the same allocation.
type memoryTerm struct {
	termPostings
	text           string
	shortText      [24]byte
	firstPostings  [2]memoryPosting
	firstPositions [4]uint32
}

type termPostings struct {
	postings  []memoryPosting
	positions []uint32
	maxFreq   uint32
}

type memoryPosting struct {
	doc uint32
	end uint32 // of the document's positions
}

// termOverhead is the approximate size of a memoryTerm with the references to it.
const termOverhead = int(unsafe.Sizeof(memoryTerm{})) + 64

// newMemoryTerm copies text, which may be part of a large document.
func newMemoryTerm(text string) *memoryTerm {
	t := &memoryTerm{}
	t.postings, t.positions = t.firstPostings[:0], t.firstPositions[:0]
	if len(text) <= len(t.shortText) {
		t.text = unsafe.String(&t.shortText[0], copy(t.shortText[:], text))
	} else {
		t.text = strings.Clone(text)
	}
	return t
}

// add appends a posting, and returns the growth in bytes.
func (t *termPostings) add(doc uint32, positions []uint32) (grown int) {
	t.maxFreq = max(t.maxFreq, uint32(len(positions)), 1)
	if len(positions) == 1 && len(t.positions) < cap(t.positions) { // avoids a call of memmove
		t.positions = append(t.positions, positions[0])
	} else {
		grown = push(&t.positions, 4, positions...)
	}
	before := cap(t.postings)
	t.postings = append(t.postings, memoryPosting{doc, uint32(len(t.positions))})
	return grown + 8*(cap(t.postings)-before)
}

func (t *termPostings) positionsAt(i int) []uint32 {
	start, end := uint32(0), t.postings[i].end
	if i > 0 {
		start = t.postings[i-1].end
	}
	return t.positions[start:end:end]
}

// termTable is a hash table with linear probing. Indexing is dominated by the cache misses of term
// lookups. Unlike a map, this table lets the misses for one document's terms overlap; see prefetch.
type termTable struct {
	slots []termSlot // a power of two, at most half full
	count int
	// touched keeps the compiler from removing the loads of prefetch.
	touched uint32
}

type termSlot struct {
	hash uint64
	term *memoryTerm
}

var termSeed = maphash.MakeSeed()

func hashTerm(text string) uint64 { return maphash.String(termSeed, text) }

// prefetch loads the terms with these hashes into the processor's cache. The loads are independent
// of each other, so the processor runs many at once.
func (t *termTable) prefetch(hashes []uint64) {
	if len(t.slots) == 0 {
		return
	}
	mask, sum := uint64(len(t.slots)-1), uint32(0)
	for _, hash := range hashes {
		sum += uint32(t.slots[hash&mask].hash)
	}
	for _, hash := range hashes {
		if term := t.slots[hash&mask].term; term != nil {
			sum += term.maxFreq + uint32(term.shortText[0])
		}
	}
	t.touched = sum
}

// find returns a term, or nil if it is absent.
func (t *termTable) find(hash uint64, text string) *memoryTerm {
	if len(t.slots) == 0 {
		return nil
	}
	for i := hash; ; i++ {
		if s := t.slots[i&uint64(len(t.slots)-1)]; s.term == nil || s.hash == hash && s.term.text == text {
			return s.term
		}
	}
}

// insert adds a term that is absent.
func (t *termTable) insert(hash uint64, term *memoryTerm) {
	if t.count++; 2*t.count > len(t.slots) {
		old := t.slots
		t.slots = make([]termSlot, max(8, 2*len(old)))
		for _, s := range old {
			if s.term != nil {
				t.put(s)
			}
		}
	}
	t.put(termSlot{hash, term})
}

func (t *termTable) put(s termSlot) {
	mask := uint64(len(t.slots) - 1)
	i := s.hash & mask
	for t.slots[i].term != nil {
		i = (i + 1) & mask
	}
	t.slots[i] = s
}
