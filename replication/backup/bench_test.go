package backup

import (
	"bytes"
	"fmt"
	"testing"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// BenchmarkArchive packs and encrypts a log of 100,000 SETs, committed in batches of ten. It
// reports the throughput in log bytes, and the ratio of stored bytes to log bytes.
func BenchmarkArchive(b *testing.B) {
	const writes, together = 100_000, 10
	s, err := engine.Open("data", engine.Options{FS: vfs.NewMem(), FreeSpaceReserve: 1})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	tx, value := s.NewTxn(), bytes.Repeat([]byte{'x'}, 128)
	for i := range writes {
		name := fmt.Appendf(nil, "key:%012d", i*7919%1_000_000)
		k := engine.Key{Slot: keys.Slot(name), DB: s.DB(0), Name: name}
		if !tx.TryLock(k.Slot, true) {
			b.Fatal("a slot is locked")
		}
		if err := types.SetString(tx, k, value, 0); err != nil {
			b.Fatal(err)
		}
		if i%together == together-1 {
			if err := tx.Commit(); err != nil {
				b.Fatal(err)
			}
		}
	}
	if _, err := s.Log().Flush(); err != nil {
		b.Fatal(err)
	}
	key, err := age.GenerateX25519Identity()
	if err != nil {
		b.Fatal(err)
	}
	sealer, err := repo.NewSealer([]string{key.Recipient().String()})
	if err != nil {
		b.Fatal(err)
	}
	from, end := s.Log().Start(), s.Log().End()
	a := &archiver{store: s}
	b.SetBytes(int64(end - from))
	b.ReportAllocs()
	for b.Loop() {
		for at := from; at < end; {
			p, err := a.pack(b.Context(), at, end, pieceBytes)
			if err != nil {
				b.Fatal(err)
			}
			at = p.To()
			_, object, err := p.Seal(sealer, newID(), newID(), 1)
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(len(object))/float64(end-from), "stored/log")
		}
	}
}
