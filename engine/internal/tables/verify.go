package tables

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/blocksum"
)

// Verifier verifies the checksum of every block of a database's tables. A scan of the keys does
// not: it reads no filters, skips deleted ranges, and trusts the block cache.
type Verifier struct {
	DB     *pebble.DB
	FS     vfs.FS
	Dir    string
	Reader sstable.ReaderOptions
	// Progress, if not nil, is called after each table with the completed and total bytes.
	Progress func(done, total int64)
}

// Run verifies the tables that overlap [from, to), where a nil bound is unlimited. It returns the
// errors of the tables that are corrupt or unreadable, by file name.
func (v Verifier) Run(ctx context.Context, from, to []byte) (failed map[string]error, err error) {
	current, err := currentVersion(v.DB)
	if err != nil {
		return nil, err
	}
	defer current.pin.Close()
	var files []versionFile
	var done, total int64
	seen := map[string]bool{} // virtual tables share a file
	for _, level := range current.levels {
		for _, describe := range level.all {
			t := describe()
			if !seen[t.name] && !t.span.endsBefore(from) && (to == nil || bytes.Compare(t.span.smallest, to) < 0) {
				seen[t.name], files, total = true, append(files, t.versionFile), total+t.size
			}
		}
	}
	failed = map[string]error{}
	for _, f := range files {
		if ctx.Err() != nil {
			return failed, context.Cause(ctx)
		}
		if err := withFile(v.FS, v.FS.PathJoin(v.Dir, f.name), v.verify); err != nil {
			failed[f.name] = err
		}
		if done += f.size; v.Progress != nil {
			v.Progress(done, total)
		}
	}
	return failed, nil
}

func (v Verifier) verify(f vfs.File) error {
	_, err := VerifyTable(f, v.Reader)
	return err
}

// KeyRange is an inclusive range of keys.
type KeyRange struct{ First, Last []byte }

// AllKeys includes every key of a store.
var AllKeys = KeyRange{Last: []byte{0xff, 0xff}}

// maxBadBlocks is the number of bad blocks after which a whole table counts as unreadable. A disk
// may take seconds to give up on each bad sector.
const maxBadBlocks = 16

// VerifyTable verifies the checksums of a table's footer and blocks. Unlike Pebble's
// ValidateBlockChecksums, it includes value blocks, and does not decompress data. With an error, it
// returns the keys whose reads may fail.
func VerifyTable(f vfs.File, o sstable.ReaderOptions) (lost []KeyRange, err error) {
	all := []KeyRange{AllKeys}
	defer func() {
		if p := recover(); p != nil {
			lost, err = all, panicError(p)
		}
	}()
	r, err := newTableReader(noCloseFile{f}, o)
	if err != nil {
		return all, err
	}
	defer r.Close()
	l, err := r.Layout() // verifies the index blocks
	if err != nil {
		return all, err
	}
	blocks := &blocksum.Reader{File: f}
	isBad := func(h block.Handle) bool {
		if h.Length == 0 {
			return false
		}
		cause := blocks.Check(h)
		err = cmp.Or(err, cause)
		return cause != nil
	}
	var bad []uint64
	for i := range l.Data {
		if isBad(l.Data[i].Handle) {
			if bad = append(bad, l.Data[i].Offset); len(bad) == maxBadBlocks {
				return all, err
			}
		}
	}
	// Reads can do without the filters and the index of blob references.
	for _, filter := range l.Filter {
		isBad(filter.Handle)
	}
	if slices.ContainsFunc(append(l.ValueBlock, l.RangeDel, l.RangeKey), isBad) {
		return all, err
	}
	if isBad(l.BlobReferenceIndex); len(bad) == 0 {
		return nil, err
	}
	var t tableMetadata
	if !l.Format.BlockColumnar() || t.loadIndex(f, l.Index, r.Comparer, new(Decoder)) != nil {
		return all, err
	}
	return t.index.keyRanges(bad), err
}

// keyRanges returns the keys for which a seek may read the blocks at the given offsets.
func (x *blockIndex) keyRanges(offsets []uint64) (ranges []KeyRange) {
	var first, separator []byte
	for g := range x.groups {
		for p, offset := x.group(g), x.groups[g].offset; len(p) > 0; {
			shared, unshared, length, rest := decodeEntry(p)
			if separator = append(separator[:shared], unshared...); slices.Contains(offsets, offset) {
				ranges = append(ranges, KeyRange{bytes.Clone(first), bytes.Clone(separator)})
			}
			// A seek past this block's last key reads the next block. The separator is that key, or
			// a prefix of it whose last byte was incremented.
			if first = append(first[:0], separator...); len(first) > 0 && first[len(first)-1] > 0 {
				first[len(first)-1]--
			}
			p, offset = rest, offset+length+block.TrailerLen
		}
	}
	return ranges
}
