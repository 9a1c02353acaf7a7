package bulk

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// sorter holds the records of a batch in memory. A plain SET does not depend on the previous value,
// so a key that only plain SETs write needs no store: its last SET is the result.
type sorter struct {
	now     int64 // unix milliseconds, for relative expiry times
	records []byte
	sets    []plainSet // in input order until sort
	next    int        // the first of sets that nextSlot has not consumed
	// shared is a bitmap, indexed by hash, of the keys that other commands access. A collision only
	// sends more SETs to the scratch store.
	shared   []uint64
	commands bool // there are records other than plain SETs

	strings []engine.InlineString
	args    [][]byte
	keys    []int
	recent  command.LookupCache
}

// plainSet locates a SET command in sorter.records.
type plainSet struct {
	order  uint64 // slot(2) hash(4) db(1), as in the key of a meta record
	offset uint32
}

func (p plainSet) slot() uint16 { return uint16(p.order >> 40) }
func (p plainSet) hash() uint32 { return uint32(p.order >> 8) }

const (
	// maxSortBytes keeps offsets within 32 bits.
	maxSortBytes = 1 << 30
	// sharedBits is the number of bits in sorter.shared per record.
	sharedBits = 32
)

// sortMemory returns the bytes that it takes to sort and write a batch.
func sortMemory(b batch) int64 {
	const (
		perRecord = 16 + sharedBits/8
		perString = 80 // an engine.InlineString and its position in the expiry index
	)
	return b.bytes + perRecord*b.records + perString*b.largestSlot
}

func (s *sorter) reset(b batch, now int64) {
	s.now, s.next, s.commands = now, 0, false
	s.records = emptied(s.records, b.bytes)
	s.sets = emptied(s.sets, b.records)
	s.strings = emptied(s.strings, b.largestSlot)
	words := b.records*sharedBits/64 + 1
	s.shared = emptied(s.shared, words)[:words]
	clear(s.shared)
}

// emptied returns an empty slice with capacity for n elements. A new one has some headroom, because
// batches have similar sizes.
func emptied[T any](s []T, n int64) []T {
	if int64(cap(s)) >= n {
		return s[:0]
	}
	return make([]T, 0, n+n/32)
}

func (s *sorter) sharedBit(hash uint32) (word *uint64, mask uint64) {
	return &s.shared[int(hash/64)%len(s.shared)], 1 << (hash % 64)
}

func (s *sorter) add(r record) (err error) {
	offset := uint32(len(s.records))
	s.records = append(s.records, r...)
	if str, ok := s.parseSet(r); ok {
		order := uint64(r.slot())<<40 | uint64(keys.Hash(str.Name))<<8 | uint64(str.DB)
		s.sets = append(s.sets, plainSet{order, offset})
		return nil
	}
	s.commands = true
	cmd, _ := s.recent.Lookup(load.CommandTable(), s.args)
	s.keys, err = cmd.KeysOf(s.keys[:0], s.args)
	for _, i := range s.keys {
		word, mask := s.sharedBit(keys.Hash(s.args[i]))
		*word |= mask
	}
	return err
}

// sort passes the records that need a store to execute, in input order, and sorts the others.
func (s *sorter) sort(execute func(record) error) error {
	if s.commands {
		if err := s.executeShared(execute); err != nil {
			return err
		}
	}
	slices.SortFunc(s.sets, func(a, b plainSet) int {
		if a.order != b.order {
			return cmp.Compare(a.order, b.order)
		}
		return cmp.Or(bytes.Compare(s.stringOf(a).Name, s.stringOf(b).Name), cmp.Compare(a.offset, b.offset))
	})
	return nil
}

func (s *sorter) executeShared(execute func(record) error) error {
	unvisited, kept := s.sets, s.sets[:0]
	for offset := 0; offset < len(s.records); {
		r := firstRecord(s.records[offset:])
		isSet := len(unvisited) > 0 && int(unvisited[0].offset) == offset
		offset += len(r)
		if isSet {
			set := unvisited[0]
			unvisited = unvisited[1:]
			if word, mask := s.sharedBit(set.hash()); *word&mask == 0 {
				kept = append(kept, set)
				continue
			}
		}
		if err := execute(r); err != nil {
			return err
		}
	}
	s.sets = kept
	return nil
}

// nextSlot returns the final strings of a slot, valid until the next call. Slots must ascend.
func (s *sorter) nextSlot(slot uint16) []engine.InlineString {
	strs := s.strings[:0]
	for ; s.next < len(s.sets) && s.sets[s.next].slot() == slot; s.next++ {
		str := s.stringOf(s.sets[s.next])
		if n := len(strs); n > 0 && s.sets[s.next-1].order == s.sets[s.next].order && bytes.Equal(strs[n-1].Name, str.Name) {
			strs = strs[:n-1]
		}
		strs = append(strs, str)
	}
	return strs
}

func (s *sorter) stringOf(set plainSet) engine.InlineString {
	str, _ := s.parseSet(firstRecord(s.records[set.offset:]))
	return str
}

// parseSet returns the result of a valid SET, SETEX or PSETEX of a short string that has no option
// other than an expiry. It leaves the arguments in s.args.
func (s *sorter) parseSet(r record) (str engine.InlineString, ok bool) {
	s.args = r.args(s.args)
	args := s.args
	switch {
	case len(args) == 3 && is(args[0], "SET"):
		str.Value, ok = args[2], true
	case len(args) == 4 && is(args[0], "SETEX"):
		str.Value = args[3]
		str.ExpireAt, ok = expiryTime(args[2], 1000, s.now)
	case len(args) == 4 && is(args[0], "PSETEX"):
		str.Value = args[3]
		str.ExpireAt, ok = expiryTime(args[2], 1, s.now)
	case len(args) == 5 && is(args[0], "SET"):
		str.Value = args[2]
		str.ExpireAt, ok = expiryOption(args[3], args[4], s.now)
	}
	if !ok || len(str.Value) > types.MaxInline {
		return str, false
	}
	str.Name, str.DB = args[1], r.db()
	return str, true
}

// is reports whether arg is word in any ASCII case. Requiring equal lengths rules out Unicode case
// folding.
func is(arg []byte, word string) bool {
	return len(arg) == len(word) && (string(arg) == word || bytes.EqualFold(arg, []byte(word)))
}

func expiryOption(option, arg []byte, now int64) (at int64, ok bool) {
	switch {
	case is(option, "PXAT"):
		return expiryTime(arg, 1, 0)
	case is(option, "EXAT"):
		return expiryTime(arg, 1000, 0)
	case is(option, "PX"):
		return expiryTime(arg, 1, now)
	case is(option, "EX"):
		return expiryTime(arg, 1000, now)
	}
	return 0, false
}

// expiryTime returns base + arg*unit, in milliseconds, if arg is positive and nothing overflows.
func expiryTime(arg []byte, unit, base int64) (at int64, ok bool) {
	n, ok := types.ParseInt(arg)
	return base + n*unit, ok && n > 0 && n <= (math.MaxInt64-base)/unit
}
