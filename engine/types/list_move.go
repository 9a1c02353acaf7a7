package types

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine"
)

// Transfer holds the arguments of MoveMany.
type Transfer struct {
	From, To engine.Key
	PopAt    End
	PushAt   End
	N        int64 // maximum number of elements
	// OneByOne pushes the elements in the order in which they are popped. Otherwise their relative
	// order is preserved.
	OneByOne bool
}

// MoveMany pops elements from one list and pushes them onto another, or onto the same list. It
// returns them in the order that they have in the destination.
func MoveMany(t *engine.Txn, m Transfer) (moved [][]byte, err error) {
	source, err := OpenList(t, m.From)
	if err != nil {
		return nil, err
	}
	target, err := OpenList(t, m.To)
	if err != nil || !source.found {
		return nil, err
	}
	if err := chargeElements(t, &source.rec, m.N); err != nil {
		return nil, err
	}
	if m.From.DB == m.To.DB && string(m.From.Name) == string(m.To.Name) {
		return source.rotateMany(m)
	}
	if moved, err = source.take(m); err != nil {
		return nil, err
	}
	return moved, target.pushInOrder(m.PushAt, moved)
}

// take pops the elements and returns them in destination order.
func (l *List) take(m Transfer) (popped [][]byte, err error) {
	err = l.Pop(m.PopAt, m.N, func(e []byte) { popped = append(popped, bytes.Clone(e)) })
	m.toDestinationOrder(popped)
	return popped, err
}

// toDestinationOrder reorders elements from pop order to destination order.
func (m Transfer) toDestinationOrder(popped [][]byte) {
	backwards := m.PopAt == Right
	if m.OneByOne {
		backwards = m.PushAt == Left
	}
	if backwards {
		slices.Reverse(popped)
	}
}

func (l *List) pushInOrder(end End, elements [][]byte) error {
	if end == Right {
		return l.Push(Right, elements...)
	}
	reversed := slices.Clone(elements)
	slices.Reverse(reversed)
	return l.Push(Left, reversed...)
}

// rotateMany implements MoveMany within a single list. The list must not become empty in between,
// because it would lose its expiry and ID.
func (l *List) rotateMany(m Transfer) (moved [][]byte, err error) {
	if m.N < l.Len() {
		if moved, err = l.take(m); err != nil {
			return nil, err
		}
		return moved, l.pushInOrder(m.PushAt, moved)
	}
	n := l.Len()
	err = l.Each(0, n, m.PopAt == Right, func(e []byte) bool {
		moved = append(moved, bytes.Clone(e))
		return true
	})
	if err != nil {
		return nil, err
	}
	m.toDestinationOrder(moved)
	if err := l.Push(Right, moved...); err != nil {
		return nil, err
	}
	return moved, l.Pop(Left, n, func([]byte) {})
}
