package tablebuild

import (
	"cmp"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// Source reads the live keys of a store's slot, with logical database numbers. It skips dead ids
// and flushed databases, which are the only data that the store's workers can change concurrently.
type Source struct {
	db       *lsm.DB
	slot     uint16
	counters keys.Counters
	dbs      []uint8 // physical numbers of the databases that have keys
	logical  dbtable.Inverse
	liveIDs  []uint64 // bitmap, filled while the meta records are read

	iters []*pebble.Iterator
	err   error // ends a stream early, and is returned by close
}

// EmptySource returns a Source for a slot that has no keys.
func EmptySource(slot uint16) *Source {
	return &Source{slot: slot, counters: keys.Counters{NextID: 1}}
}

// NewSource returns a Source that reads a slot from db. All writes to the slot must have been
// drained to db. stored holds the slot's counters, and table is the store's database table.
func NewSource(db *lsm.DB, slot uint16, stored *keys.Counters, table *dbtable.Table) (*Source, error) {
	src := &Source{db: db, slot: slot, logical: table.Inverse(), liveIDs: make([]uint64, stored.NextID/64+1)}
	for _, d := range stored.DBs {
		if _, live := src.logical.Of(d.DB); live {
			src.dbs = append(src.dbs, d.DB)
		}
	}
	_, err := src.counters.Decode(src.logical.Counters(stored))
	return src, err
}

// byDatabase returns one stream of meta records or expiry entries per database. The streams are
// separate because renumbering the databases can change the order of their keys.
func (src *Source) byDatabase(kind keys.Kind) (streams []entryStream) {
	for _, physical := range src.dbs {
		db, _ := src.logical.Of(physical)
		next := src.scan(kind, func(p keys.Parsed) bool { return p.DB == physical })
		var renumbered []byte
		streams = append(streams, func() ([]byte, []byte) {
			key, value := next()
			if key == nil {
				return nil, nil
			}
			if kind == keys.KindMeta {
				src.markLive(value)
			}
			renumbered = append(renumbered[:0], key...)
			keys.SetDB(renumbered, db)
			return renumbered, value
		})
	}
	return streams
}

func (src *Source) markLive(record []byte) {
	var h keys.Header
	if _, err := h.Decode(record); err != nil {
		src.err = storeerr.CorruptRecord(src.slot, err)
		return
	}
	src.liveIDs[h.ID/64] |= 1 << (h.ID % 64)
}

// subKeys returns the sub-keys of the meta records that have been read.
func (src *Source) subKeys() []entryStream {
	if src.counters.NextID == 1 {
		return nil
	}
	return []entryStream{src.scan(keys.KindSub, func(p keys.Parsed) bool {
		return src.liveIDs[p.ID/64]&(1<<(p.ID%64)) != 0
	})}
}

func (src *Source) scan(kind keys.Kind, wanted func(keys.Parsed) bool) entryStream {
	it, err := src.db.NewIter(&pebble.IterOptions{
		LowerBound: keys.AppendKind(nil, src.slot, kind),
		UpperBound: keys.AppendKindEnd(nil, src.slot, kind),
	})
	if err != nil {
		src.err = storeerr.Wrap(err)
		return func() ([]byte, []byte) { return nil, nil }
	}
	src.iters = append(src.iters, it)
	started := false
	return func() ([]byte, []byte) {
		var ok bool
		if started {
			ok = it.Next()
		} else {
			ok, started = it.First(), true
		}
		for ; ok; ok = it.Next() {
			if p, _ := keys.Parse(it.Key()); !wanted(p) {
				continue
			}
			value, err := it.ValueAndErr()
			if err != nil {
				src.err = storeerr.Wrap(err)
				break
			}
			return it.Key(), value
		}
		return nil, nil
	}
}

// close returns the first error that has ended a stream.
func (src *Source) close() error {
	for _, it := range src.iters {
		src.err = cmp.Or(src.err, storeerr.Wrap(it.Close()))
	}
	return src.err
}
