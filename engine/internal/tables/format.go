package tables

import (
	"cmp"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
)

// The formats of Pebble's files. They are pinned rather than taken from Pebble's defaults, for two
// reasons. First, Pebble upgrades a store irreversibly when it opens it, after which earlier
// releases could not read the store. Second, this package decodes blocks itself. See "Upgrade
// Pebble" in CONTRIBUTING.md.
const (
	formatVersion = pebble.FormatValueSeparation
	tableFormat   = sstable.TableFormatPebblev7
	blobFormat    = blob.FileFormatV1
	// keyBundle is the parameter of the key schema: the number of keys that share a prefix.
	keyBundle  = 16
	filterName = "fullfilter.rocksdb.BuiltinBloomFilter"
)

// SetFormat selects the formats that every Pebble instance and table writer must use. The comparer
// must already be set, unless it is the default.
func SetFormat(o *pebble.Options) {
	schema := colblk.DefaultKeySchema(cmp.Or(o.Comparer, pebble.DefaultComparer), keyBundle)
	o.FormatMajorVersion = formatVersion
	o.KeySchema, o.KeySchemas = schema.Name, sstable.MakeKeySchemas(&schema)
	o.Experimental.EnableColumnarBlocks = func() bool { return true }
}

// checkTableFormat returns an error unless this package can decode a table's blocks.
func checkTableFormat(format sstable.TableFormat, keySchema string, comparer *pebble.Comparer) error {
	if !format.BlockColumnar() || format > tableFormat {
		return fmt.Errorf("%w: table format %s", errFormat, format)
	}
	if keySchema != fmt.Sprintf("DefaultKeySchema(%s,%d)", comparer.Name, keyBundle) {
		return fmt.Errorf("%w: key schema %q", errFormat, keySchema)
	}
	return nil
}

// checkBlobFormat returns an error unless this package can decode a blob file's blocks. Pebble does
// not export these fields of the footer, which ends with: checksum type(1), format(1), file
// number(8), magic(8).
func checkBlobFormat(f io.ReaderAt, size int64) error {
	var b [2]byte
	if _, err := f.ReadAt(b[:], size-18); err != nil {
		return err
	}
	if block.ChecksumType(b[0]) != block.ChecksumTypeCRC32c || blob.FileFormat(b[1]) != blobFormat {
		return fmt.Errorf("%w: blob file format %d with checksum type %d", errFormat, b[1], b[0])
	}
	return nil
}
