package draw

import (
	"encoding/binary"
	"math/rand/v2"
)

// Meter accounts for memory.
type Meter interface{ Charge(bytes int) error }

// Deck collects names, and returns them in random order.
type Deck struct {
	Meter Meter
	Rand  *rand.Rand
	// Err is the error from Meter after which Add has discarded names.
	Err error

	chunks [][]byte // each name follows its length, a uvarint
	cards  []card
}

// card is the position of a name in Deck.chunks.
type card struct{ chunk, offset uint32 }

// Chunks double in size up to maxChunk. They are never copied, so that a large deck needs no more
// memory than it is charged for.
const (
	minChunk = 256
	maxChunk = 64 << 10
	// cardBytes allows for the spare capacity of Deck.cards.
	cardBytes = 16
)

// Add adds a copy of name, or sets Err and returns false.
func (d *Deck) Add(name []byte) bool {
	size := binary.MaxVarintLen32 + len(name)
	if d.Err == nil {
		d.Err = d.Meter.Charge(size + cardBytes)
	}
	if d.Err != nil {
		return false
	}
	last := len(d.chunks) - 1
	if last < 0 || size > cap(d.chunks[last])-len(d.chunks[last]) {
		last++
		capacity := min(minChunk<<min(last, 16), maxChunk)
		if size > maxChunk/16 { // a shared chunk could remain half empty
			capacity = 0
		}
		d.chunks = append(d.chunks, make([]byte, 0, max(capacity, size)))
	}
	chunk := d.chunks[last]
	d.cards = append(d.cards, card{uint32(last), uint32(len(chunk))})
	d.chunks[last] = append(binary.AppendUvarint(chunk, uint64(len(name))), name...)
	return true
}

func (d *Deck) name(c card) []byte {
	b := d.chunks[c.chunk][c.offset:]
	size, n := binary.Uvarint(b)
	return b[n:][:size:size]
}

func (d *Deck) random() []byte { return d.name(d.cards[d.Rand.IntN(len(d.cards))]) }

// Deal calls emit for each name in random order, until emit returns false.
func (d *Deck) Deal(emit func(name []byte) bool) {
	d.Rand.Shuffle(len(d.cards), func(i, j int) { d.cards[i], d.cards[j] = d.cards[j], d.cards[i] })
	for _, c := range d.cards {
		if !emit(d.name(c)) {
			return
		}
	}
}
