package recordcache

import (
	"bytes"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

const minRecordIndex = 64

func (sh *shard) clear() {
	sh.index = make([]uint64, minRecordIndex)
	sh.used = 0
	sh.pages = make([]page, 1, 8)
	sh.free, sh.queues, sh.ghosts = nil, [pageQueues]pageQueue{}, nil
	sh.bytes = 8 * minRecordIndex
	sh.updateView()
}

// A location is a page number, followed by offsetBits bits for the offset in units of 8 bytes. A
// shard can therefore address 32 GiB in pages of maxRecordPage.
const offsetBits = 13

func locate(page uint32, offset int) uint32 { return page<<offsetBits | uint32(offset>>3) }

func offsetOf(location uint32) int { return int(location&(1<<offsetBits-1)) << 3 }

func (sh *shard) at(location uint32) entry {
	return sh.pages[location>>offsetBits].buf[offsetOf(location):]
}

// find returns the entry of a key and its position in the index. If there is none, it returns nil
// and the position at which to insert it.
func (sh *shard) find(hash uint64, key []byte) (pos int, e entry) {
	mask, tag := len(sh.index)-1, uint32(hash)
	for pos = int(tag) & mask; ; pos = (pos + 1) & mask {
		v := sh.index[pos]
		if v == 0 {
			return pos, nil
		}
		if uint32(v>>32) == tag {
			if e := sh.at(uint32(v)); bytes.Equal(e.key(), key) {
				return pos, e
			}
		}
	}
}

// insert stores an entry for a key, replacing any existing one.
func (sh *shard) insert(hash uint64, key, rec []byte, round uint32, queue int) {
	size := entrySize(len(key), len(rec))
	location := sh.alloc(&sh.queues[queue], size)
	e := sh.at(location)
	e.setRound(round)
	e.setKeyWord(uint32(len(key)))
	e.setSize(size)
	copy(e[entryHeader:], key)
	e.setValue(rec)
	if 4*(sh.used+1) > 3*len(sh.index) {
		sh.growIndex()
	}
	pos, old := sh.find(hash, key) // alloc may have evicted it
	if e.kind() == keys.KindMeta {
		sh.slots[e.slot()].count(old != nil && old.present() && !sh.stale(old), rec != nil)
	}
	if old != nil {
		old.setValLen(entryDead)
	} else {
		sh.used++
	}
	sh.index[pos] = uint64(uint32(hash))<<32 | uint64(location)
}

func (sh *shard) growIndex() {
	old := sh.index
	sh.index = make([]uint64, 2*len(old))
	sh.bytes += 8 * int64(len(old))
	mask := len(sh.index) - 1
	for _, v := range old {
		if v == 0 {
			continue
		}
		pos := int(v>>32) & mask
		for sh.index[pos] != 0 {
			pos = (pos + 1) & mask
		}
		sh.index[pos] = v
	}
	sh.updateView()
}

// forget clears a position of the index, and shifts the following cells back to close the gap.
func (sh *shard) forget(pos int) {
	mask := len(sh.index) - 1
	for next := (pos + 1) & mask; sh.index[next] != 0; next = (next + 1) & mask {
		home := int(sh.index[next]>>32) & mask
		if (next-home)&mask >= (next-pos)&mask {
			sh.index[pos] = sh.index[next]
			pos = next
		}
	}
	sh.index[pos] = 0
	sh.used--
}

// noteEvicted records the eviction of an existing record.
func (sh *shard) noteEvicted(e entry) {
	if e.kind() != keys.KindSub {
		sh.slots[e.slot()].population.Add(evictedOne)
	}
}

func (sh *shard) unsaved(e entry) bool { return e.round() > sh.slots[e.slot()].savedUpTo.Load() }

// stale reports whether the entry's slot was dropped after the entry was created.
func (sh *shard) stale(e entry) bool {
	return sh.dropped.Load() && e.round() < sh.slots[e.slot()].floor.Load()
}

// positionOf returns the index position of the entry with this hash and location.
func (sh *shard) positionOf(hash uint64, location uint32) int {
	mask := len(sh.index) - 1
	pos := int(uint32(hash)) & mask
	for uint32(sh.index[pos]) != location {
		pos = (pos + 1) & mask
	}
	return pos
}

// appendUnsaved appends the unsaved records with this hash to dst, as ops.
func (sh *shard) appendUnsaved(dst []writeset.Op, a *arena.Arena, slot uint16, hash uint64) []writeset.Op {
	mask, tag := len(sh.index)-1, uint32(hash)
	for pos := int(tag) & mask; sh.index[pos] != 0; pos = (pos + 1) & mask {
		if uint32(sh.index[pos]>>32) != tag {
			continue
		}
		if e := sh.at(uint32(sh.index[pos])); e.slot() == slot && sh.unsaved(e) {
			dst = append(dst, e.write(a, hash))
		}
	}
	return dst
}

// write returns a copy of the record as an op.
func (e entry) write(a *arena.Arena, hash uint64) writeset.Op {
	o := writeset.Op{Kind: writeset.OpDelete, Slot: e.slot(), Meta: true, Hash: hash, Key: a.Copy(e.key())}
	if v := e.value(); v != nil {
		o.Kind, o.Val = writeset.OpSet, a.Copy(v)
	}
	return o
}
