package types

import (
	"fmt"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// BenchmarkCopy copies collections of each type.
func BenchmarkCopy(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		for _, of := range []string{"list", "set", "hash", "zset"} {
			b.Run(fmt.Sprint(of, "/", n), func(b *testing.B) {
				r := newBenchRunner(b)
				tx, from, to := r.t, key("from"), key("to")
				tx.WriteInParts(engine.PartBytes)
				tx.Lock([]uint16{from.Slot, to.Slot}, true)
				fillCollection(b, tx, from, of, n)
				if err := tx.Commit(); err != nil {
					b.Fatal(err)
				}
				b.ResetTimer()
				for b.Loop() {
					tx.Lock([]uint16{from.Slot, to.Slot}, true)
					if _, err := Copy(tx, from, to); err != nil {
						b.Fatal(err)
					}
					if err := tx.Commit(); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/element")
			})
		}
	}
}

func fillCollection(tb testing.TB, tx *engine.Txn, k engine.Key, of string, n int) {
	tb.Helper()
	var err error
	switch of {
	case "list":
		var l List
		l, err = OpenList(tx, k)
		for i := 0; i < n && err == nil; i++ {
			err = l.Push(Right, fmt.Appendf(nil, "element:%d", i))
		}
	case "set":
		var s Set
		s, err = OpenSet(tx, k)
		for i := 0; i < n && err == nil; i++ {
			_, err = s.Add([][]byte{fmt.Appendf(nil, "element:%d", i)})
		}
	case "hash":
		var h Hash
		h, err = OpenHash(tx, k)
		for i := 0; i < n && err == nil; i++ {
			_, err = h.Set(fmt.Appendf(nil, "field:%d", i), []byte("value"), false)
		}
		if err == nil {
			err = h.Save()
		}
	case "zset":
		var z ZSet
		z, err = OpenZSet(tx, k)
		for i := 0; i < n && err == nil; i++ {
			_, err = z.Add(fmt.Appendf(nil, "element:%d", i), float64(i), 0)
		}
		if err == nil {
			err = z.Save()
		}
	}
	if err != nil {
		tb.Fatal(err)
	}
}
