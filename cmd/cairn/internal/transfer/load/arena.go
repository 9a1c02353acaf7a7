package load

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/rdb"
)

// valueArena builds loadValue commands. Files have many small values, so the commands share chunks
// of memory. A chunk is freed when the last command that refers to it is answered.
type valueArena struct {
	text strings.Builder
	args []string
}

const (
	chunkBytes     = 32 << 10       // bytes per chunk
	maxSharedBytes = chunkBytes / 8 // longer values are allocated separately, to limit waste
	chunkArgs      = 3 * 256        // arguments per chunk
)

func (v *valueArena) command(e *rdb.Entry) []string {
	n, text := e.BareLen(), &v.text
	switch {
	case n > maxSharedBytes:
		text = new(strings.Builder)
		text.Grow(n)
	case text.Cap()-text.Len() < n:
		text.Reset()
		text.Grow(chunkBytes)
	}
	from := text.Len()
	e.Bare(text) // fits, so the chunk is not reallocated
	args := append(v.args, loadValue, e.Key, text.String()[from:])
	if v.args = args[len(args):]; cap(v.args) < 3 {
		v.args = make([]string, 0, chunkArgs)
	}
	return slices.Clip(args)
}
