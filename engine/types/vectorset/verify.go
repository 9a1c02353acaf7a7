package vectorset

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/cairndb/cairn/engine"
)

func verify(rec engine.Record) (engine.Verifier, error) {
	m, err := decodeMeta(rec)
	if err != nil {
		return nil, err
	}
	return &verifier{meta: m, elements: int64(rec.Count), seed: maphash.MakeSeed()}, nil
}

// verifier checks the sub-keys by subtracting them from the totals in the meta record.
type verifier struct {
	meta
	elements int64
	seed     maphash.Seed
	names    uint64 // the sum of the hashes of the elements' names, minus those of the sampling keys

	links    uint64 // the sum of link over the references to owners, minus that over the entries
	cursor   []byte // nil until it is found
	hasRoot  bool
	node     node // the current node; its count excludes the entries seen so far
	nextPage int
}

func (v *verifier) Sub(sub, stored []byte) error {
	switch {
	case len(sub) == 0:
	case sub[0] == elementPrefix:
		e, err := v.decodeElement(stored)
		if err != nil || !v.wellFormed(e) {
			return fmt.Errorf("vector set has the malformed element %.64q", sub[1:])
		}
		if len(e.Attributes) > 0 {
			v.Attributes--
		}
		v.elements--
		v.names += maphash.Bytes(v.seed, sub[1:])
		return nil
	case len(sub) >= samplePathLen && bytes.Equal(sub, sampleKey(sub[samplePathLen:])):
		return v.sampled(sub[samplePathLen:], stored)
	case len(sub) == 1 && sub[0] == cursorPrefix && v.building:
		v.cursor = append([]byte{}, stored...)
		return nil
	case len(sub) == nodeKeyLen && sub[0] == nodePrefix:
		return v.startNode(idAt(sub[1:]), stored)
	case sub[0] == nodePrefix:
		return v.page(sub, stored)
	case len(sub) == 1 && sub[0] == matrixPrefix && v.storesMatrix && len(stored) == v.matrixLen():
		v.storesMatrix = false
		return nil
	}
	return fmt.Errorf("vector set has the unexpected sub-key %.64q", sub)
}

func (v *verifier) End() error {
	switch {
	case v.elements != 0 || v.Attributes != 0:
		return fmt.Errorf("vector set's meta record is off by %d elements and %d attributes", v.elements, int64(v.Attributes))
	case v.names != 0:
		return errors.New("vector set's sampling keys do not match its elements")
	case v.storesMatrix:
		return errors.New("vector set has no projection matrix")
	case v.links != 0 || v.root != 0 && !v.hasRoot || v.building && v.cursor == nil:
		return errors.New("vector set's index does not match its elements")
	}
	return v.endNode()
}

// link returns a hash that represents the membership of an entry in a node.
func (v *verifier) link(level int, owner uint64, name []byte) uint64 {
	return maphash.Bytes(v.seed, append(append(encodeID(owner), byte(level)), name...))
}

// sampled checks a sampling key, whose value names a leaf if the index covers the element.
func (v *verifier) sampled(name, stored []byte) error {
	v.names -= maphash.Bytes(v.seed, name)
	covered := v.root != 0 && (!v.building || bytes.Compare(name, v.cursor) < 0)
	if leaf, err := decodeID(stored); covered && err == nil {
		v.links += v.link(0, leaf, name)
	} else if covered || len(stored) > 0 {
		return fmt.Errorf("vector set's index has no valid leaf for %.64q", name)
	}
	return nil
}

func (v *verifier) startNode(id uint64, stored []byte) (err error) {
	if err := v.endNode(); err != nil {
		return err
	}
	v.node, err = v.decodeNode(id, stored)
	v.nextPage = 0
	n := &v.node
	if err != nil || id == 0 || id > v.lastNode || (n.parent == 0) != (id == v.root) || n.count == 0 && (n.parent != 0 || n.level > 0) {
		return fmt.Errorf("vector set's index has the malformed node %d", id)
	}
	if n.parent == 0 {
		v.hasRoot = true
	} else {
		v.links += v.link(n.level+1, n.parent, encodeID(id))
	}
	return nil
}

func (v *verifier) page(sub, stored []byte) error {
	p, err := v.decodePage(stored)
	if err != nil || !bytes.Equal(sub, pageKey(v.node.id, v.nextPage)) {
		return fmt.Errorf("vector set's index has the malformed page %x", sub[1:])
	}
	v.nextPage++
	v.node.count -= p.n
	for i := range p.n {
		v.links -= v.link(v.node.level, v.node.id, p.name(i))
	}
	return nil
}

func (v *verifier) endNode() error {
	if v.node.count != 0 || v.node.pages != v.nextPage {
		return fmt.Errorf("vector set's index has a node, %d, that does not match its pages", v.node.id)
	}
	return nil
}
