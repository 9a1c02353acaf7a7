package lsm

import (
	"bytes"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

// comparer orders keys bytewise. Bloom filters hold full keys, even for elements, because most
// element lookups are misses. The name is stored in every file and must not change.
var comparer = func() *pebble.Comparer {
	c := *pebble.DefaultComparer
	c.Name = "cairn.v2"
	return &c
}()

// legacyComparer is used by stores that were created before collections were supported. Their Bloom
// filters hold the prefix given by keys.Split.
var legacyComparer = func() *pebble.Comparer {
	c := *pebble.DefaultComparer
	c.Name = "cairn.v1"
	c.Split = keys.Split
	c.ImmediateSuccessor = keys.ImmediateSuccessor
	c.ComparePointSuffixes = bytes.Compare
	return &c
}()

// comparerOf returns the comparer named in a store's OPTIONS file.
func comparerOf(fs vfs.FS, optionsFile string) (*pebble.Comparer, error) {
	if optionsFile == "" {
		return comparer, nil
	}
	f, err := fs.Open(optionsFile)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxOptionsBytes))
	if err == nil { // Pebble repeats this check, but does not name the file
		err = CorruptFileError(fs.PathBase(optionsFile), verifyOptions(bytes.NewReader(b)))
	}
	if bytes.Contains(b, []byte("comparer="+legacyComparer.Name+"\n")) {
		return legacyComparer, err
	}
	return comparer, err
}
