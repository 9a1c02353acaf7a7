package durability

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"math/rand/v2"
	"path"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Part is a part of a node's files in which a bit can be flipped.
type Part string

// The first four parts are those of an SSTable.
const (
	Data     Part = "data"
	Index    Part = "index"
	Filter   Part = "filter"
	Footer   Part = "footer"
	Blob     Part = "blob"
	Manifest Part = "manifest"
	Log      Part = "log"
)

// files returns the directory and the name pattern of the files that have the part.
func (p Part) files() (dir, pattern string) {
	switch p {
	case Blob:
		return "store", "*.blob"
	case Manifest:
		return "store", "MANIFEST-*"
	case Log:
		return "log", "*.log"
	}
	return "store", "*.sst"
}

// quietLogger drops Pebble's informational messages.
type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}

// StoreOptions returns the options with which Pebble opens a node's store without the engine.
func StoreOptions() *pebble.Options {
	comparer := *pebble.DefaultComparer
	comparer.Name = "cairn.v2"
	schema := colblk.DefaultKeySchema(&comparer, 16)
	o := &pebble.Options{
		Comparer: &comparer, KeySchema: schema.Name, KeySchemas: sstable.MakeKeySchemas(&schema),
		FormatMajorVersion: pebble.FormatValueSeparation, DisableWAL: true, DisableAutomaticCompactions: true, ErrorIfNotExists: true,
		Logger: quietLogger{pebble.DefaultLogger},
	}
	o.EnsureDefaults()
	return o
}

// Flip is a flipped bit.
type Flip struct {
	// File is relative to the data directory, as in the reply of CAIRN.SCRUB STATUS.
	File string
	bit  uint64
	// damaged is the file's content after the flip. A full sync can reuse the file's name.
	damaged []byte
}

// String returns the position of the bit.
func (f Flip) String() string {
	return fmt.Sprintf("bit %d of byte %d of %s (%d bytes)", f.bit%8, f.bit/8, f.File, len(f.damaged))
}

// FlipBit flips a random bit of a part in a data directory. It chooses the current MANIFEST, the
// oldest log segment, or the largest SSTable or blob file. The node may be running, in which case
// FlipBit can fail because the file is incomplete or has just been deleted.
func FlipBit(fs vfs.FS, dir string, part Part, rng *rand.Rand) (Flip, error) {
	files, err := listFiles(fs, dir, part)
	if len(files) == 0 {
		return Flip{}, errors.Join(fmt.Errorf("no file has a %s part", part), err)
	}
	file := files[0]
	switch part {
	case Log:
	case Manifest:
		file = files[len(files)-1]
	default:
		var largest int64
		for _, name := range files {
			if info, err := fs.Stat(fs.PathJoin(dir, name)); err == nil && info.Size() > largest {
				file, largest = name, info.Size()
			}
		}
	}
	return flipIn(fs, dir, file, func(content []byte) (uint64, error) {
		extents, err := part.extents(content)
		if len(extents) == 0 {
			return 0, errors.Join(fmt.Errorf("%s has no %s part", file, part), err)
		}
		h := pick(rng, extents)
		return 8*h.Offset + rng.Uint64N(8*h.Length), nil
	})
}

// listFiles returns the sorted names of the files that have a part, relative to dir.
func listFiles(fs vfs.FS, dir string, part Part) (files []string, err error) {
	sub, pattern := part.files()
	names, err := fs.List(fs.PathJoin(dir, sub))
	for _, name := range names {
		if ok, _ := path.Match(pattern, name); ok {
			files = append(files, path.Join(sub, name))
		}
	}
	slices.Sort(files)
	return files, err
}

// extents returns the byte ranges of the part in a file.
func (p Part) extents(content []byte) (extents []block.Handle, err error) {
	switch p {
	case Blob, Manifest:
		return []block.Handle{{Length: uint64(len(content))}}, nil
	case Log:
		return logRecords(content), nil
	}
	readable, err := sstable.NewSimpleReadable(vfs.NewMemFile(content))
	if err != nil {
		return nil, err
	}
	r, err := sstable.NewReader(context.Background(), readable, StoreOptions().MakeReaderOptions())
	if err != nil {
		return nil, err
	}
	defer r.Close()
	layout, err := r.Layout()
	if err != nil {
		return nil, err
	}
	parts := map[Part][]block.Handle{Index: layout.Index, Footer: {layout.Footer}}
	for _, h := range layout.Data {
		parts[Data] = append(parts[Data], h.Handle)
	}
	for _, h := range layout.Filter {
		parts[Filter] = append(parts[Filter], h.Handle)
	}
	return parts[p], nil
}

// logRecords returns the records of a segment, whose layout is documented in engine/log.
func logRecords(segment []byte) (records []block.Handle) {
	const segmentHeader, recordHeader = 128, 40
	for at := uint64(segmentHeader); at+recordHeader <= uint64(len(segment)); {
		length := uint64(binary.LittleEndian.Uint32(segment[at+4:]))
		if length < recordHeader || at+length > uint64(len(segment)) {
			break
		}
		records = append(records, block.Handle{Offset: at, Length: length})
		at += length
	}
	return records
}

// flipIn flips the chosen bit of a file. An empty file counts as one that does not exist.
func flipIn(fs vfs.FS, dir, file string, choose func(content []byte) (bit uint64, err error)) (f Flip, err error) {
	f.File = file
	if f.damaged, err = readFile(fs, dir, f.File); err != nil {
		return f, err
	}
	if len(f.damaged) == 0 {
		return f, iofs.ErrNotExist
	}
	if f.bit, err = choose(f.damaged); err != nil {
		return f, err
	}
	f.damaged[f.bit/8] ^= 1 << (f.bit % 8)
	return f, f.write(fs, dir, f.damaged[f.bit/8])
}

// Persists reports whether the damaged file is still in the data directory.
func (f Flip) Persists(fs vfs.FS, dir string) bool {
	content, _ := readFile(fs, dir, f.File) // empty if the file is gone
	return bytes.HasPrefix(content, f.damaged[:f.bit/8+1])
}

// undo restores the bit, unless the file is gone.
func (f Flip) undo(fs vfs.FS, dir string) error {
	if content, _ := readFile(fs, dir, f.File); !bytes.HasPrefix(content, f.damaged) {
		return nil
	}
	return f.write(fs, dir, f.damaged[f.bit/8]^1<<(f.bit%8))
}

func readFile(fs vfs.FS, elems ...string) ([]byte, error) {
	file, err := fs.Open(fs.PathJoin(elems...))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}

// write writes in place, so that open files and hard links are affected, as by a failing disk.
func (f Flip) write(fs vfs.FS, dir string, b byte) error {
	file, err := fs.OpenReadWrite(fs.PathJoin(dir, f.File), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = file.WriteAt([]byte{b}, int64(f.bit/8))
	return errors.Join(err, file.Sync(), file.Close())
}
