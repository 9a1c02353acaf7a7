package tables

import (
	"bytes"
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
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
	for _, t := range slices.Concat(current.runs...) {
		if !seen[t.name] && !t.span.endsBefore(from) && (to == nil || bytes.Compare(t.span.smallest, to) < 0) {
			seen[t.name], files, total = true, append(files, t.versionFile), total+t.size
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

func (v Verifier) verify(f vfs.File) error { return VerifyTable(f, v.Reader) }

// VerifyTable verifies the checksums of a table's footer and blocks. Unlike Pebble's
// ValidateBlockChecksums, it includes value blocks, and does not decompress data.
func VerifyTable(f vfs.File, o sstable.ReaderOptions) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = panicError(p)
		}
	}()
	r, err := newTableReader(noCloseFile{f}, o)
	if err != nil {
		return err
	}
	defer r.Close()
	l, err := r.Layout() // verifies the index blocks
	if err != nil {
		return err
	}
	var blocks []block.Handle
	for i := range l.Data {
		blocks = append(blocks, l.Data[i].Handle)
	}
	for _, filter := range l.Filter {
		blocks = append(blocks, filter.Handle)
	}
	blocks = append(append(blocks, l.ValueBlock...), l.RangeDel, l.RangeKey, l.BlobReferenceIndex)
	var buf []byte
	for _, h := range blocks {
		if h.Length == 0 {
			continue
		}
		n := int(h.Length) + block.TrailerLen
		buf = slices.Grow(buf[:0], n)[:n]
		if _, err := f.ReadAt(buf, int64(h.Offset)); err != nil {
			return err
		}
		if err := block.ValidateChecksum(block.ChecksumTypeCRC32c, buf, h); err != nil {
			return err
		}
	}
	return nil
}
