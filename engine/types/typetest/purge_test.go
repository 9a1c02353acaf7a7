package typetest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/document"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/suggest"
	"github.com/cairndb/cairn/engine/types/vectorset"
)

// purgeCase writes elements to a value, and removes those whose index satisfies gone.
type purgeCase struct {
	name   string
	write  func(t *engine.Txn, k engine.Key, all [][]byte) error
	remove func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error
}

func selected(all [][]byte, selects func(int) bool) (list [][]byte) {
	for i, e := range all {
		if selects(i) {
			list = append(list, e)
		}
	}
	return list
}

func addMembers(t *engine.Txn, k engine.Key, all [][]byte, first int) error {
	z, err := types.OpenZSet(t, k)
	for i := 0; i < len(all) && err == nil; i++ {
		_, err = z.Add(all[i], float64(first+i), 0)
	}
	return errors.Join(err, z.Save())
}

// removeMembers removes one member at a time, so that the set is not rewritten.
func removeMembers(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
	z, err := types.OpenZSet(t, k)
	for _, member := range selected(all, gone) {
		err = errors.Join(err, errorOf(z.Remove(member)))
	}
	return errors.Join(err, z.Save())
}

// purgeCases omits arrays, whose RDB kind the floats of this package use; see array.TestPurge.
var purgeCases = []purgeCase{{
	"string",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		return types.SetString(t, k, bytes.Join(all, nil), 0)
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		for i, e := range all {
			if !gone(i) {
				continue
			}
			s, err := types.OpenString(t, k)
			if err := errors.Join(err, s.WriteAt(int64(i*len(e)), make([]byte, len(e)))); err != nil {
				return err
			}
		}
		return nil
	},
}, {
	"list",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		l, err := types.OpenList(t, k)
		return errors.Join(err, l.Push(types.Right, all...))
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		l, err := types.OpenList(t, k)
		for _, e := range selected(all, gone) {
			err = errors.Join(err, errorOf(l.Remove(1, e)))
		}
		return err
	},
}, {
	"set",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		s, err := types.OpenSet(t, k)
		return errors.Join(err, errorOf(s.Add(all)), s.Save())
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		s, err := types.OpenSet(t, k)
		return errors.Join(err, errorOf(s.Remove(selected(all, gone))), s.Save())
	},
}, {
	"zset",
	func(t *engine.Txn, k engine.Key, all [][]byte) error { return addMembers(t, k, all, 0) },
	removeMembers,
}, {
	"hash",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		h, err := types.OpenHash(t, k)
		for _, e := range all {
			err = errors.Join(err, errorOf(h.Set(e, e, false)))
		}
		return errors.Join(err, h.Save())
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		h, err := types.OpenHash(t, k)
		return errors.Join(err, errorOf(h.DeleteAll(selected(all, gone))), h.Save())
	},
}, {
	"stream",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		s, err := types.OpenStream(t, k)
		if err != nil {
			return err
		}
		err = s.Create(0)
		for i, e := range all {
			err = errors.Join(err, s.Add(types.StreamID{Ms: uint64(i + 1)}, [][]byte{e, e}))
		}
		return errors.Join(err, s.Save())
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		s, err := types.OpenStream(t, k)
		if err != nil {
			return err
		}
		var ids []types.StreamID
		for i := range all {
			if gone(i) {
				ids = append(ids, types.StreamID{Ms: uint64(i + 1)})
			}
		}
		return errors.Join(errorOf(s.Delete(ids)), s.Save())
	},
}, {
	"JSON",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		var members [][]byte
		for _, e := range all {
			members = append(members, fmt.Appendf(nil, "%q:%[1]q", e))
		}
		v, parseErr := json.Parse(fmt.Appendf(nil, "{%s}", bytes.Join(members, []byte(","))))
		d, err := document.Open(t, k)
		return errors.Join(parseErr, err, d.Set(nil, v), d.Save())
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		d, err := document.Open(t, k)
		for _, e := range selected(all, gone) {
			err = errors.Join(err, d.Delete(json.Location{{Name: e}}))
		}
		return errors.Join(err, d.Save())
	},
}, {
	"suggestions",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		d, err := suggest.Open(t, k)
		for _, e := range all {
			err = errors.Join(err, errorOf(d.Add(suggest.Suggestion{String: e, Payload: e, Score: 1}, false)))
		}
		return errors.Join(err, d.Save())
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		d, err := suggest.Open(t, k)
		for _, e := range selected(all, gone) {
			err = errors.Join(err, errorOf(d.Delete(e)))
		}
		return errors.Join(err, d.Save())
	},
}, {
	"vector set",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		s, err := vectorset.Open(t, k)
		err = errors.Join(err, s.Create(vectorset.Config{Quantization: vectorset.Int8, Dim: 2, M: vectorset.DefaultM}))
		for i, e := range all {
			err = errors.Join(err, errorOf(s.Add(e, []float32{float32(i % 97), float32(i%89 + 1)}, fmt.Appendf(nil, `{"a":%q}`, e))))
		}
		return errors.Join(err, s.Save())
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		s, err := vectorset.Open(t, k)
		for _, e := range selected(all, gone) {
			err = errors.Join(err, errorOf(s.Remove(e)))
		}
		return errors.Join(err, s.Save())
	},
}, {
	"series labels",
	func(t *engine.Txn, k engine.Key, all [][]byte) error {
		s := series.New(t, k, series.Options{ChunkSize: 4096, Policy: series.Block}, nil)
		return errors.Join(s.SetLabels(all), s.Save())
	},
	func(t *engine.Txn, k engine.Key, all [][]byte, gone func(int) bool) error {
		s, err := series.Open(t, k, nil)
		if err != nil {
			return err
		}
		return errors.Join(s.SetLabels(selected(all, func(i int) bool { return !gone(i) })), s.Save())
	},
}}

func randomElements(n int) (all [][]byte) {
	for range n {
		all = append(all, []byte(erasetest.Marker()))
	}
	return all
}

// expectErased checks that a purge erases the markers, and does not change the value at k.
func (s *store) expectErased(k engine.Key, gone [][]byte) {
	s.t.Helper()
	var markers []string
	for _, e := range gone {
		markers = append(markers, string(e))
	}
	digest := s.digestOf(k)
	s.must(s.Flush(s.t.Context()))
	erasetest.Require(s.t, s.fs, "data", markers...)
	s.must(errorOf(s.Purge(s.t.Context(), nil)))
	erasetest.Forbid(s.t, s.fs, "data", markers...)
	s.expect(k, digest)
}

// TestPurgeTypes deletes a whole key, and the first, the last and some inner elements of another.
func TestPurgeTypes(t *testing.T) {
	t.Parallel()
	for _, c := range purgeCases {
		for _, n := range []int{4, 4200} {
			t.Run(fmt.Sprint(c.name, " of ", n), func(t *testing.T) {
				t.Parallel()
				s := newStore(t)
				k, deleted := s.Key("key"), s.Key(erasetest.Marker())
				all, others := randomElements(n), randomElements(min(n, 600))
				gone := func(i int) bool { return i%256 == 0 || i == n-1 }
				s.update(func(t *engine.Txn) error { return c.write(t, k, all) }, k)
				s.update(func(t *engine.Txn) error { return c.write(t, deleted, others) }, deleted)
				s.must(s.Flush(t.Context()))
				s.update(func(t *engine.Txn) error { return c.remove(t, k, all, gone) }, k)
				s.update(func(t *engine.Txn) error { return errorOf(t.Delete(deleted)) }, deleted)
				s.expectErased(k, append(slices.Concat(selected(all, gone), others), deleted.Name))
			})
		}
	}
}

// TestPurgeRankMarkers checks that a purge erases the removed members that start a group or a
// section of the order index, and that every rank is still right.
func TestPurgeRankMarkers(t *testing.T) {
	t.Parallel()
	const n, group = 12000, 2048
	s := openStore(t, 8<<20)
	k, all := s.Key("key"), randomElements(n)
	k.DB = s.DB(3)
	// The third group becomes empty. It is not merged, because its predecessor grows first.
	gone := func(i int) bool { return i%256 == 0 && i/group != 1 || i/group == 2 }
	extra := randomElements(1)
	s.update(func(t *engine.Txn) error { return addMembers(t, k, all, 0) }, k)
	s.update(func(t *engine.Txn) error { return addMembers(t, k, extra, group+1) }, k)
	s.update(func(t *engine.Txn) error { return removeMembers(t, k, all, gone) }, k)
	s.expectErased(k, selected(all, gone))

	// A split of the last group must not store the old start of a section.
	s.update(func(t *engine.Txn) error { return addMembers(t, k, randomElements(2*group), n) }, k)
	s.must(s.Flush(t.Context()))
	for _, e := range selected(all, func(i int) bool { return gone(i) && i >= 5*group }) {
		erasetest.Forbid(t, s.fs, "data", string(e))
	}
	s.must(s.View(func(tx *engine.Txn) error {
		z, err := types.OpenZSet(tx, k)
		var members [][]byte
		err = errors.Join(err, z.Walk(types.Span{}, false, 0, -1, func(e types.Scored) bool {
			members = append(members, bytes.Clone(e.Member))
			return true
		}))
		for want := 0; want < len(members) && err == nil; want += 7 {
			var rank int64
			if rank, _, _, err = z.Rank(members[want]); rank != int64(want) {
				t.Errorf("got rank %d, want %d", rank, want)
			}
		}
		return err
	}, k))
}
