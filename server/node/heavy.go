package node

import "slices"

// heavy finds the heaviest of any number of keys in the memory of a few (Misra and Gries). What the
// commands of a key cost is its weight, and its credit. When there are twice as many keys as most,
// the credit that half of them do not exceed is taken from each, and a key with none left is
// dropped. So a key stays that has more than one part in most of the whole weight, however late it
// becomes hot.
type heavy struct {
	most int
	keys map[string]*heavyKey
}

type heavyKey struct{ weight, credit uint64 }

const (
	heavyFactor = 10      // how many more keys are kept than are named
	heavyName   = 4 << 10 // longer names are left out, which bounds the memory
)

func (h *heavy) add(name []byte, weight uint64) {
	if k := h.keys[string(name)]; k != nil {
		k.weight += weight
		k.credit += weight
		return
	}
	if len(name) > heavyName {
		return
	}
	if h.keys == nil {
		h.keys = make(map[string]*heavyKey, 2*h.most)
	}
	if len(h.keys) >= 2*h.most {
		h.shrink()
	}
	h.keys[string(name)] = &heavyKey{weight, weight}
}

func (h *heavy) shrink() {
	credits := make([]uint64, 0, len(h.keys))
	for _, k := range h.keys {
		credits = append(credits, k.credit)
	}
	slices.Sort(credits)
	price := credits[len(credits)-h.most-1]
	for name, k := range h.keys {
		if k.credit <= price {
			delete(h.keys, name)
		} else {
			k.credit -= price
		}
	}
}
