package stale

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/keys"
)

func TestAffects(t *testing.T) {
	t.Parallel()
	s, meta := Set{MaxBytes: 1}, keys.AppendMeta(nil, 7, 0, []byte("k"))
	for _, step := range []struct {
		name          string
		kind          pebble.InternalKeyKind
		key, value    []byte
		first, second bool // whether the ids 1 and 2 are affected
	}{
		{"missed delta", delta.Kind, keys.AppendSub(nil, 7, 1, []byte("a")), nil, true, false},
		{"other sub-key", pebble.InternalKeyKindSet, keys.AppendSub(nil, 7, 1, []byte("b")), nil, true, false},
		{"dead id", pebble.InternalKeyKindSet, keys.AppendGarbage(nil, 7, 1), nil, false, false},
		{"other id", delta.Kind, keys.AppendSub(nil, 7, 2, []byte("a")), nil, false, true},
		{"same key", delta.Kind, keys.AppendSub(nil, 7, 2, []byte("a")), nil, false, true},
		{"beyond MaxBytes", delta.Kind, keys.AppendSub(nil, 7, 2, []byte("b")), nil, true, true},
		{"dropped slot", pebble.InternalKeyKindRangeDelete, keys.AppendSlot(nil, 7), keys.AppendSlot(nil, 8), false, false},
	} {
		err := s.Write(new(pebble.Batch), step.kind, step.key, step.value)
		if first, second := s.Affects(meta, 1), s.Affects(meta, 2); err != nil || first != step.first || second != step.second || s.Any() != (first || second) {
			t.Errorf("%s: got %v and %v, %v", step.name, first, second, err)
		}
	}
}
