package storefs

import (
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cairndb/cairn/engine/fsutil"
)

// Pebble takes a truncated or corrupt MANIFEST for an older one. Replaying the log normally makes
// up for that, but it cannot repeat a change that bypassed the log, such as a slot repair. The
// watermark records how long the MANIFEST was after the last such change:
//
//	MANIFEST-000012 4711 0a1b2c3d    name, bytes, and the CRC-32 of those two fields
//
// It is only a lower bound, and a later MANIFEST includes the change in its first record. It
// therefore stays valid while an earlier release, which ignores the file, uses the store.
const watermarkFile = "watermark"

func (m *Manifest) encode() []byte {
	b := fmt.Appendf(nil, "%s %d", m.Name, m.Synced)
	return fmt.Appendf(b, " %08x\n", crc32.ChecksumIEEE(b))
}

// raiseWatermark ignores errors, which would be fatal to Pebble. The previous one stays valid.
func (fs *FS) raiseWatermark(m *Manifest) {
	_ = fsutil.ReplaceFile(fs.FS, fs.PathJoin(fs.o.Dir, watermarkFile), m.encode())
}

// Watermark returns the MANIFEST that was last synced with Options.Unlogged, or the zero value.
func (fs *FS) Watermark() (m Manifest) {
	const maxBytes = 128
	f, err := fs.FS.Open(fs.PathJoin(fs.o.Dir, watermarkFile))
	if err != nil {
		return Manifest{}
	}
	defer f.Close()
	b, _ := io.ReadAll(io.LimitReader(f, maxBytes)) // a partial read fails the comparison
	if _, err := fmt.Sscan(string(b), &m.Name, &m.Synced); err != nil || string(m.encode()) != string(b) {
		return Manifest{}
	}
	return m
}
